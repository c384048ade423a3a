package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/embedded"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/test/harness"
)

// byName lets callers say who they are: ada is an operator, and all others are workers.
func byName(c *engine.Config) {
	c.PublicURL, c.SessionTTL = "https://heddle.example.com", time.Hour
	c.Authorize = func(r *http.Request) (string, engine.Role, error) {
		if name := r.Header.Get("X-User"); name != "ada" {
			return name, engine.RoleWorker, nil
		}
		return "ada", engine.RoleOperator, nil
	}
}

// user makes calls by hand.
type user struct {
	t    *testing.T
	e    *harness.Engine
	name string
}

func (u user) call(method, format string, args ...any) map[string]any {
	u.t.Helper()
	return enginetest.CallJSON(u.t, u.e.URL(), method, fmt.Sprintf(format, args...), "X-User", u.name)
}

// gets fails unless the answer, as JSON, has a text.
func (u user) gets(want, method, format string, args ...any) {
	u.t.Helper()
	if got, _ := json.Marshal(u.call(method, format, args...)); !strings.Contains(string(got), want) {
		u.t.Errorf("%s of %s: %s, want %s", method, u.name, got, want)
	}
}

// hired is a job in the hands of a worker. It is the first node of a workflow with an approval.
type hired struct {
	workflow, session string
	lease             string // the fields that name it
}

// hire submits a workflow, and has the user take its job.
func (u user) hire(worker string) hired {
	u.t.Helper()
	h := hired{workflow: enginetest.NewID()}
	user{u.t, u.e, "ada"}.gets(`"created":true`, "WorkflowService/Submit", `{"submissions": [{"id": %q, "graph": {"nodes": [
		{"name": "mail", "job": {"kind": "k"}}, {"name": "ok", "wait": {"question": {"title": "Pay?"}}}]}}]}`, h.workflow)
	h.session = u.call("WorkerService/OpenSession", `{"worker": %q, "slots": 1, "process": "p"}`, worker)["session"].(string)
	l := u.call("WorkerService/Poll", pollOf, h.session)["leases"].([]any)[0].(map[string]any)
	h.lease = fmt.Sprintf(`"workflowId": %q, "node": 1, "lease": %q`, l["workflowId"], l["lease"])
	return h
}

const (
	pollOf   = `{"session": %q, "poll": 1, "maxJobs": 1, "queues": [{"queue": "default"}], "kinds": ["k"], "wait": "60s"}`
	reportOf = `{"session": %q, "reports": [{%s, "ending": "ENDING_SUCCEEDED"}]}`
	linkTo   = `{"workflowId": %q, "path": "ok", "by": "grace"}`
	newsOf   = `{"lease": {%s}, "attempt": 1, "progress": {"note": %q}}`
)

// may fails unless the user can, or cannot, do what handlers do without a lease.
func (u user) may(h hired, may bool) {
	u.t.Helper()
	var want any
	if !may {
		want = "permission_denied"
	}
	tell, link := u.call("WorkerService/Tell", `{"news": [`+newsOf+`]}`, h.lease, u.name), u.call("ApprovalService/Link", linkTo, h.workflow)
	if tell["code"] != want || link["code"] != want {
		u.t.Errorf("%s tells: %v; makes a link: %v; want the code %v", u.name, tell, link, want)
	}
}

// A worker's token acts on its own sessions, and in the workflows of its jobs.
func TestWorkersAreKeptToTheirWork(t *testing.T) {
	t.Parallel()
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	e, _ := harness.NewEngine(t, byName)
	ada, mailer, other := user{t, e, "ada"}, user{t, e, "mailer"}, user{t, e, "other"}
	h, its := mailer.hire("w"), other.hire("w")

	other.gets("not_found", "WorkerService/Poll", pollOf, h.session)
	other.gets(`"reopen":true`, "WorkerService/Heartbeat", `{"session": %q, "pollsClosed": 1}`, h.session)
	other.gets("STALE", "WorkerService/Report", reportOf, h.session, h.lease)
	other.gets("STALE", "WorkerService/StoreSteps", `{"session": %q, "steps": [{"lease": {%s}, "step": {"name": "s"}}]}`, h.session, h.lease)
	other.gets("aborted", "WorkerService/ReadResults", `{"session": %q, "reads": [{"lease": {%s}, "path": "a"}]}`, h.session, h.lease)
	other.gets("aborted", "WorkerService/ReadSteps", `{"session": %q, "leases": [{%s}]}`, h.session, h.lease)
	other.gets("aborted", "WorkerService/ReadSteps", `{"session": %q, "lease": {%s}}`, h.session, h.lease)
	other.gets("aborted", "WorkflowService/Append", `{"workflowId": %q, "key": "a", "lease": {%s, "session": %q}, "graph": {"nodes": [{"job": {"kind": "x"}}]}}`, h.workflow, h.lease, h.session)
	other.gets("{}", "WorkerService/CloseSession", `{"session": %q}`, h.session)
	mailer.may(h, true)
	other.may(h, false)

	other.gets(`"reasons":[{"text":"permission_denied`, "WorkerService/Tell", `{"news": [`+newsOf+`, `+newsOf+`]}`, h.lease, "forged", its.lease, "its own")
	ada.gets(`"note":"mailer"`, "ProgressService/Get", `{"workflowId": %q, "path": "mail"}`, h.workflow)
	mailer.gets("followed", "WorkerService/Tell", `{}`)
	other.gets("{}", "WorkerService/Tell", `{}`)
	ada.gets(`"note":"its own"`, "ProgressService/Get", `{"workflowId": %q, "path": "mail"}`, its.workflow)
	ada.gets(`"process":"p"`, "SessionService/List", `{}`)

	mailer.gets("DONE", "WorkerService/Report", reportOf, h.session, h.lease)
	mailer.may(h, true)
	other.may(h, false)

	url := mailer.call("ApprovalService/Link", linkTo, h.workflow)["url"].(string)
	link := url[strings.LastIndexByte(url, '/')+1:]
	other.gets(`"by":"grace"`, "ApprovalService/Open", `{"link": %q}`, link)
	other.gets("SUCCEEDED", "ApprovalService/Answer", `{"link": %q}`, link)
	ada.gets(`"author":"grace, through mailer"`, "WorkflowService/Events", `{"workflowId": %q}`, h.workflow)
}

// A new leader knows whose the work is, and so does whoever asks it through a follower.
func TestOwnersOutlastTheLeader(t *testing.T) {
	t.Parallel()
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	for name, start := range map[string]func(*testing.T) (follower *harness.Engine, change func()){
		"replicas": func(t *testing.T) (*harness.Engine, func()) {
			c := harness.ReplicaConfig(t, enginetest.Database(t))
			c.Listen = "127.0.0.1:0"
			byName(&c)
			first := harness.StartEngine(t, c)
			await.Until(t, "the first one leads", first.IsDispatching)
			user{t, first, "other"}.hire("keeps the leader")
			second := harness.StartEngine(t, c)
			return second, func() {
				embedded.Stop(t, first)
				await.Until(t, "the second one leads", second.IsDispatching)
			}
		},
		"cluster": func(t *testing.T) (*harness.Engine, func()) {
			r := harness.NewCluster(t, func(c *engine.Config) { byName(c); c.ClusterSecret = "sixteen bytes or more" }, "a", "b", "c")
			r.Start("a", "b", "c")
			leader, next := r.Engines[r.Leader()], r.Follower()
			return leader, func() {
				await.Until(t, "another one leads", func() bool {
					ctx, cancel := context.WithTimeout(t.Context(), limit)
					defer cancel()
					_, _ = leader.ClusterService().Transfer(ctx, connect.NewRequest(&heddlev1.ClusterServiceTransferRequest{To: next})) // refused until it votes
					return r.Engines[next].IsDispatching()
				})
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e, change := start(t)
			mailer, other, nameless := user{t, e, "mailer"}, user{t, e, "other"}, user{t, e, ""}
			// The session of a caller without a name is logged as earlier releases log all.
			running, ended, old := mailer.hire("w"), mailer.hire("x"), nameless.hire("old")
			mailer.gets("DONE", "WorkerService/Report", reportOf, ended.session, ended.lease)
			mailer.may(running, true)
			other.may(running, false)

			change()
			other.gets("unavailable", "ApprovalService/Link", linkTo, old.workflow)
			mailer.gets(`"ttl"`, "WorkerService/Heartbeat", `{"session": %q, "held": [{%s}]}`, old.session, old.lease)
			for _, h := range []hired{running, ended, old} {
				other.gets(`"reopen":true`, "WorkerService/Heartbeat", `{"session": %q}`, h.session)
				other.may(h, false)
				mailer.may(h, true)
			}

			// The name of a worker proves nothing.
			other.hire("x")
			other.may(ended, false)
			mailer.gets("{}", "WorkerService/CloseSession", `{"session": %q}`, ended.session)
			other.may(ended, false)
		})
	}
}
