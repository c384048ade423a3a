package sim_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/heddle-io/heddle/cmd/internal/sim"
	"github.com/heddle-io/heddle/internal/test/await"
)

// jsonWorker speaks the protocol by hand, and does what the TypeScript package never would. That package's tests cover the rest.
type jsonWorker struct {
	t            *testing.T
	url, session string
	polls        int
}

const (
	runID = "01890a5d-ac96-774b-bcce-b302099a8057"
	kinds = `["greet", "flow:trip"]`
)

// start submits work and begins to wait for it. The channel gets the response of Wait.
func start(t *testing.T, work string) (*jsonWorker, <-chan string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		if err := sim.Serve(t.Context(), listener, time.Now(), time.Hour, slog.Default()); err != nil {
			t.Error(err)
		}
	})
	w := &jsonWorker{t: t, url: "http://" + listener.Addr().String()}
	w.post("/sim/release", `{"kinds": `+kinds+`}`)
	var opened struct{ Session string }
	w.decode(w.post("/heddle.v1.WorkerService/OpenSession", `{"worker": "w", "slots": 1}`), &opened)
	w.session = opened.Session
	w.want(w.post("/heddle.v1.WorkflowService/Submit", fmt.Sprintf(`{"submissions": [{"id": %q, %s}]}`, runID, work)), runID)
	end := make(chan string, 1)
	running.Go(func() { end <- w.post("/heddle.v1.WorkflowService/Wait", fmt.Sprintf(`{"workflowId": %q}`, runID)) })
	return w, end
}

// post returns the response, or the text of the error.
func (w *jsonWorker) post(path, body string) string {
	res, err := http.Post(w.url+path, "application/json", strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	return string(text)
}

func (w *jsonWorker) call(method, fields string, args ...any) string {
	return w.post("/heddle.v1.WorkerService/"+method, fmt.Sprintf(`{"session": %q, %s}`, w.session, fmt.Sprintf(fields, args...)))
}

func (w *jsonWorker) decode(response string, into any) {
	w.t.Helper()
	if err := json.Unmarshal([]byte(response), into); err != nil {
		w.t.Fatalf("%v: %s", err, response)
	}
}

func (w *jsonWorker) want(response string, parts ...string) {
	w.t.Helper()
	for _, part := range parts {
		if !strings.Contains(response, part) {
			w.t.Fatalf("the response lacks %q: %.500s", part, response)
		}
	}
}

// poll returns the three fields of the next lease, which must be that of a first attempt.
func (w *jsonWorker) poll() string {
	w.t.Helper()
	w.polls++
	var res struct{ Leases []map[string]any }
	w.decode(w.call("Poll", `"poll": %d, "maxJobs": 1, "kinds": %s, "wait": "60s"`, w.polls, kinds), &res)
	if len(res.Leases) != 1 || res.Leases[0]["attempt"] != 1.0 {
		w.t.Fatalf("got the leases %v, want one first attempt", res.Leases)
	}
	lease := res.Leases[0]
	return fmt.Sprintf(`"workflowId": %q, "node": %v, "lease": %q`, lease["workflowId"], lease["node"], lease["lease"])
}

func TestLostAndReleasedLeasesComeAgain(t *testing.T) {
	w, end := start(t, `"job": {"kind": "greet"}`)
	lost := w.poll()
	w.call("Heartbeat", `"pollsClosed": 1`)
	w.want(w.call("Report", `"reports": [{%s, "ending": "ENDING_SUCCEEDED"}]`, lost), "STALE")
	w.want(w.call("Report", `"reports": [{%s, "ending": "ENDING_RELEASED"}]`, w.poll()), "DONE")
	w.want(w.call("Report", `"reports": [{%s}, {%[1]s, "ending": "ENDING_SUCCEEDED", "resultJson": "123"}]`, w.poll()), "INVALID", "ending", "DONE")
	w.want(await.Receive(t, "it ends", end), "STATE_SUCCEEDED", base64.StdEncoding.EncodeToString([]byte("123")))
}

func TestLargeStepIsReplacedOnRequest(t *testing.T) {
	w, _ := start(t, `"job": {"kind": "greet"}`)
	step := fmt.Sprintf(`"lease": {%s}, "step": {"name": "large", "result": %q}`, w.poll(), strings.Repeat("A", 2<<20))
	w.want(w.call("StoreSteps", `"steps": [{%s}]`, step), "INVALID", "over the limit")
	w.want(w.call("StoreSteps", `"steps": [{%s, "replaceLargeResult": true}]`, step), "DONE", "earlier")
}

func TestRoundsAreChecked(t *testing.T) {
	w, _ := start(t, `"flow": {"kind": "trip"}`)
	lease := w.poll()
	store := func(writes int, call string) string {
		return w.call("StoreCalls", `"rounds": [{"lease": {%s}, "round": {"writes": %d, "calls": [{"type": "CALL_TYPE_STEP", "outcome": 1, %s}]}}]`, lease, writes, call)
	}
	w.want(store(0, `"name": "pay", "notes": {"readOrder": 7}`), "DONE")
	w.want(store(0, `"name": "late", "place": 1`), "outdated")
	for _, call := range []string{`"name": "other"`, `"name": "gap", "place": 5`, `"name": "", "place": 1`, `"name": "pay", "place": 1`} {
		w.want(call+store(1, call), "INVALID")
	}
	w.want(store(1, `"name": "pay", "notes": {}`), "DONE")
	w.want(w.call("ReadCalls", `"lease": {%s}`, lease), "readOrder", "simulated")
}

func TestSnoozeWinsOverTheDelayOfTheRetryPolicy(t *testing.T) {
	w, end := start(t, `"flow": {"kind": "trip"}`)
	const round = `{"calls": [{"name": "pay", "type": "CALL_TYPE_STEP", "tries": 1}]}`
	w.want(w.call("Report", `"reports": [{%s, "ending": "ENDING_SNOOZED", "after": "7200s", "stepTries": 1, "round": %s}]`, w.poll(), round), "DONE")
	await.Receive(t, "it ends", end)
	w.post("/sim/release", `{}`) // without a handler, a round that is due is an error
	w.want(w.post("/sim/advance", `{"millis": 7199000}`), "nowMillis")
	w.want(w.post("/sim/advance", `{"millis": 1000}`), "no handler")
}

func TestWrongControlCallsAreRefused(t *testing.T) {
	w, _ := start(t, `"job": {"kind": "greet"}`)
	for _, body := range []string{``, `{"seconds": 1}`, `{"millis": -1}`, `{"millis": 1e30}`} {
		w.want(w.post("/sim/advance", body), "invalid_argument")
	}
}

func TestJobsDoNotGetTheHeaderThatNamesTheirSubmitter(t *testing.T) {
	w, _ := start(t, `"job": {"kind": "greet"}, "headers": {"trace": "1", "heddle-submitted-by": "`+runID+`"}`)
	w.want(w.call("Poll", `"poll": 1, "maxJobs": 1, "kinds": %s, "wait": "60s"`, kinds), `"headers":{"trace":"1"}`)
}
