package cli

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/internal/proxytest"
)

// losingProxy returns the URL of a proxy that passes all calls to an engine, but drops the connection instead of returning
// the response to the nth call of a method.
func losingProxy(t *testing.T, engineURL, method string, nth int32) string {
	engine := proxytest.New(engineURL)
	var calls atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, method) && calls.Add(1) == nth {
			engine.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		engine.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	return proxy.URL
}

func TestCommandsWithIDsSurviveALostResponse(t *testing.T) {
	t.Parallel()
	s := newRepairScene(t)
	flow, err := s.client.Submit(t.Context(), heddle.NewFlowKind[int, int]("order").Job(1))
	if err != nil {
		t.Fatal(err)
	}
	s.want(s.line("schedule set yearly --cron @yearly triggered"), exitDone)
	for _, c := range []struct{ method, command, listing, entry string }{
		{"WorkflowService/Submit", "submit submitted", "list kind:submitted -q", "\n"},
		{"ScheduleService/Trigger", "schedule trigger yearly", "list kind:triggered -q", "\n"},
		{"WorkflowService/Post", "post " + flow.ID() + " paid 987654321", "show " + flow.ID(), "987654321"},
		{"OperationService/Start", "post kind:flow:order paid 123456789 -y", "show " + flow.ID(), "123456789"},
	} {
		s.want(s.line("-e "+losingProxy(t, s.url, c.method, 1)+" "+c.command), exitDone, "the engine is responding again")
		if listed := s.line(c.listing).out; strings.Count(listed, c.entry) != 1 {
			t.Errorf("%q did not take effect exactly once:\n%s", c.command, listed)
		}
	}
}

func TestAnInterruptedListOfIDsSaysWhatRemains(t *testing.T) {
	t.Parallel()
	s := newRepairScene(t)
	works(t, s.worker)
	var ids []string
	for _, part := range s.parts(3) {
		wf := heddle.NewWorkflow("sum")
		wf.Add(part)
		ids = append(ids, s.runToEnd(wf))
	}
	got := s.line("-e " + losingProxy(t, s.url, "WorkflowService/Retry", 2) + " retry " + strings.Join(ids, " "))
	s.want(got, exitNoAnswer, ids[1]+" may or may not have been retried", "audit --run ", "with only these:\n"+ids[2]+"\n")
}
