package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/test/harness"
)

// jsonWorker is a session whose requests are written by hand, as in docs/protocol.md. It sends no heartbeats.
type jsonWorker struct {
	user
	client  *enginetest.Client
	session string // the field, with its name
	polls   int
}

func newJSONWorker(t *testing.T, e *harness.Engine) *jsonWorker {
	t.Helper()
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	w := &jsonWorker{user: user{t, e, "ada"}, client: enginetest.Dial(t, e.Addr())}
	await.Until(t, "the engine grants a ttl of an hour", func() bool {
		opened := w.call("WorkerService/OpenSession", `{"worker": "w", "slots": 2000, "ttl": "3600s"}`)
		w.session = fmt.Sprintf(`"session": %q`, opened["session"])
		return opened["ttl"] == "3600s"
	})
	return w
}

// take polls for n jobs of a kind, and returns the fields that name their leases.
func (w *jsonWorker) take(kind string, n int) (leases []string) {
	w.t.Helper()
	for len(leases) < n {
		w.polls++
		answer := w.call("WorkerService/Poll", `{%s, "poll": %d, "maxJobs": %d, "queues": [{"queue": "default"}], "kinds": [%q], "wait": "60s"}`, w.session, w.polls, n-len(leases), kind)
		granted, _ := answer["leases"].([]any)
		if len(granted) == 0 || answer["revision"] != 3.0 {
			w.t.Fatalf("poll for %s: %v", kind, answer)
		}
		for _, lease := range granted {
			l := lease.(map[string]any)
			leases = append(leases, fmt.Sprintf(`"workflowId": %q, "node": %v, "lease": %q`, l["workflowId"], l["node"], l["lease"]))
		}
	}
	return leases
}

// startJob submits a job and takes it.
func (w *jsonWorker) startJob() (id, lease string) {
	w.t.Helper()
	kind := enginetest.NewID()
	return w.client.Put(enginetest.Lone(kind, "", nil))[0], w.take(kind, 1)[0]
}

// expect calls a method of workers, and fails unless the answer matches a pattern.
func (w *jsonWorker) expect(pattern, method, format string, args ...any) {
	w.t.Helper()
	if got, _ := json.Marshal(w.call("WorkerService/"+method, format, args...)); !regexp.MustCompile(pattern).Match(got) {
		w.t.Fatalf("%s: %.1000s, want %s", method, got, pattern)
	}
}

func (w *jsonWorker) report(pattern, lease, fields string) {
	w.t.Helper()
	w.expect(pattern, "Report", `{%s, "reports": [{%s, %s}]}`, w.session, lease, fields)
}

// playExample sends the request that a page of the manual prints for a method.
func (w *jsonWorker) playExample(pattern, page, method, lease string) {
	w.t.Helper()
	text, err := os.ReadFile("../../docs/" + page)
	example := regexp.MustCompile(`(?m)^` + method + ` +(\{.*(\n .*)*)`).FindSubmatch(text)
	if example == nil {
		w.t.Fatalf("%s has no example of %s: %v", page, method, err)
	}
	w.expect(pattern, method, "%s", strings.NewReplacer("SESSION", w.session, `"session": "7"`, w.session, "LEASE", lease).Replace(string(example[1])))
}

const endsWell = `"ending": "ENDING_SUCCEEDED"`

func TestWorkersThatSpeakJSON(t *testing.T) {
	t.Parallel()
	e, _ := harness.NewEngine(t, func(c *engine.Config) { c.ReportWait = time.Minute })
	for _, part := range []struct {
		name  string
		check func(*jsonWorker)
	}{
		{"results", checkResultsInJSON},
		{"pages", checkPagesOfResults},
		{"faulty reports", checkFaultyReports},
		{"faulty items", checkOtherFaultyItems},
		{"printed round", checkPrintedRound},
		{"any call", checkWaitForAnyCall},
		{"step delay", checkDelayOfFailedStep},
		{"repeated calls", checkRepeatedWritesOfRound},
		{"repeated steps", checkRepeatedWritesOfJob},
		{"read order", checkReadOrder},
		// This part reads a log, so it comes last. For some seconds after that, every response of Tell names its workflow as followed.
		{"logs", checkLogsInJSON},
	} {
		t.Run(part.name, func(t *testing.T) { part.check(newJSONWorker(t, e)) })
	}
}

func checkResultsInJSON(w *jsonWorker) {
	large := strings.Repeat("1", 1<<20+1)
	for fields, want := range map[string]string{
		`"resultJson": "[1]", "replaceLargeResult": true`:           `[1]`,
		`"noResult": "it has a cycle"`:                              `{"heddle_no_result":"it has a cycle"}`,
		`"replaceLargeResult": true, "resultJson": "` + large + `"`: `{"heddle_no_result":"the result has 1048577 bytes, but at most 1048576 are allowed"}`,
	} {
		id, lease := w.startJob()
		w.report("did not succeed", lease, `"ending": "ENDING_FAILED", `+fields)
		w.report("DONE", lease, endsWell+", "+fields)
		w.gets(fmt.Sprintf(`"resultJson":%q`, want), "WorkflowService/ListResults", `{"workflowId": %q}`, id)
	}
	_, lease := w.startJob()
	w.report("over the limit", lease, endsWell+`, "resultJson": "`+large+`"`)
	w.report("is not JSON", lease, endsWell+`, "resultJson": "done"`)
	w.report("only one", lease, endsWell+`, "resultJson": "1", "noResult": "why"`)

	const marker = `"result":"eyJoZWRkbGVfbm9fcmVzdWx0` // base64
	w.playExample(`^\{"statuses":\["REPORT_STATUS_DONE"`, "protocol.md", "StoreSteps", lease)
	for range 2 {
		w.expect(marker, "StoreSteps", `{%s, "steps": [{"lease": {%s}, "step": {"name": "s", "result": %q}, "replaceLargeResult": true}]}`, w.session, lease, strings.Repeat("AAAA", 400_000))
	}
	w.expect(marker, "ReadSteps", `{%s, "lease": {%s}}`, w.session, lease)
}

func checkPagesOfResults(w *jsonWorker) {
	for _, c := range []struct {
		jobs, resultBytes, perReport int
		pages                        string
	}{{1001, 1, 1001, "[1000 1]"}, {4, 900_000, 1, "[3 1]"}} {
		var nodes []*heddlev1.NodeSpec
		for range c.jobs {
			nodes = append(nodes, enginetest.Job("", "paged"))
		}
		id := w.client.Put(enginetest.Graph(nodes...))[0]
		for range c.jobs / c.perReport {
			end := fmt.Sprintf(`, %s, "resultJson": %q}`, endsWell, strings.Repeat("1", c.resultBytes))
			w.expect("DONE", "Report", `{%s, "reports": [{%s]}`, w.session, strings.Join(w.take("paged", c.perReport), end+", {")+end)
		}
		w.client.Want(id, "", heddlev1.State_STATE_SUCCEEDED)
		var pages []int
		for after := any(0); after != nil && len(pages) < 5; {
			page := w.call("WorkflowService/ListResults", `{"workflowId": %q, "after": %v}`, id, after)
			if page["batch"] != true {
				w.t.Fatalf("a page is not that of a batch: %v", page["message"])
			}
			pages = append(pages, len(page["results"].([]any)))
			after = page["next"]
		}
		if fmt.Sprint(pages) != c.pages {
			w.t.Errorf("the pages have %v results, want %s", pages, c.pages)
		}
	}
}

func checkLogsInJSON(w *jsonWorker) {
	id, lease := w.startJob()
	w.playExample(`^\{\}$`, "protocol.md", "Tell", lease)
	const news = `{"lease": {%s}, "attempt": 1, "chunks": [{"first": 3, %s}]}`
	for chunk, want := range map[string]string{
		`"last": 3, "lines": "eyJsaW5lcyI6IFtdfQ=="`:   "as entries instead",
		`"last": 9, "entries": [{}]`:                   "end at line 3",
		`"entries": [{"atUs": "1700000000000000000"}]`: "send microseconds",
	} {
		w.expect("invalid_argument.*"+want, "Tell", `{"news": [`+news+`]}`, lease, chunk)
	}
	w.expect(`"reasons":\[\{"text":"news\[0\]: cannot be decoded`, "Tell", `{"news": [{"attempt": 1.5}, `+news+`]}`, lease, `"entries": [{"text": "caf\udce9"}]`)
	for _, want := range []string{`"at":"2`, `"level":"warn","node":1,"number":"2","text":"one is blurred"`, "\"3\",\"text\":\"caf\ufffd\""} {
		w.gets(want, "ProgressService/Logs", `{"workflowId": %q}`, id)
	}
}

func checkFaultyReports(w *jsonWorker) {
	for fields, status := range map[string]string{
		`"error": "caf\udce9"`:            "DONE",
		"\"error\": \"caf\xe9\"":          "DONE",
		`"errorCodes": ["caf\udce9"]`:     "INVALID",
		`"after": "0.30000000000000004s"`: "INVALID",
		`"ranUs": 1234.5`:                 "INVALID",
	} {
		id, faulty := w.startJob()
		_, sound := w.startJob()
		w.expect(status+`","REPORT_STATUS_DONE`, "Report", `{%s, "reports": [{%s, "ending": "ENDING_FAILED_NO_RETRY", %s}, {%s, %s}]}`, w.session, faulty, fields, sound, endsWell)
		if status == "DONE" {
			w.gets("caf\ufffd", "WorkflowService/ListResults", `{"workflowId": %q}`, id)
		}
	}
}

// checkOtherFaultyItems sends each method an item that is unreadable or invalid, and then a sound one.
func checkOtherFaultyItems(w *jsonWorker) {
	for faulty, why := range map[string]string{`{"misspelt": 1}`: "cannot be decoded.*misspelt", `{}`: "an id has 16"} {
		_, job := w.startJob()
		_, flow := w.startFlow("faulty", "{}")
		w.expect(why+`.*INVALID.*DONE`, "StoreSteps", `{%s, "steps": [%s, {"lease": {%s}, "step": {"name": "s"}}]}`, w.session, faulty, job)
		w.expect(why+`.*INVALID.*DONE`, "StoreCalls", `{%s, "rounds": [%s, {"lease": {%s}, "round": {}}]}`, w.session, faulty, flow)
		w.expect(`^\{"state"`, "ReadCalls", `{%s, "lease": {%s}, "knowsSince": true, "knowsErrorCodes": true, "others": [%s]}`, w.session, flow, faulty)
		w.gets(`},{"created":true`, "WorkflowService/Submit", `{"submissions": [%s, {"job": {"kind": "unserved"}}]}`, faulty)
		run, _, _ := strings.Cut(job, ",")
		w.gets(`{"ends":[{"place":1}]}`, "WorkflowService/WaitMany", `{"runs": [{%s}, %s]}`, run, faulty)

		// The faulty entry stands for the job, which must keep its lease.
		w.expect(why+`.*"ttl":"3600s"`, "Heartbeat", `{%s, "pollsClosed": %d, "held": [%s, {%s}]}`, w.session, w.polls, faulty, flow)
		w.report("DONE", job, endsWell)
	}
}

func TestTheNextLeaderKeepsTheTTLOfASession(t *testing.T) {
	t.Parallel()
	r := harness.NewCluster(t, nil, "a", "b", "c")
	r.Start("a", "b", "c")
	r.AwaitVoters("a", "b", "c")
	next := r.Follower()
	w := newJSONWorker(t, r.Engines[next])
	r.Transfer(next)
	var answer map[string]any
	await.Until(t, "the next leader answers a heartbeat", func() bool {
		answer = w.call("WorkerService/Heartbeat", `{%s}`, w.session)
		return answer["code"] == nil
	})
	if answer["ttl"] != "3600s" || answer["reopen"] != nil {
		t.Errorf("got %v, want the same session with a ttl of an hour", answer)
	}
}
