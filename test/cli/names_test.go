package cli

import (
	"context"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
)

func TestItemsCausesAndCancellationsAreNamed(t *testing.T) {
	t.Parallel()
	at, c := startEngine(t, func(*engine.Config) {})
	parse := func(ctx context.Context, l *heddlev1.Lease) *heddlev1.AttemptReport {
		return refuse(`column "`+string(l.GetArgs())+`" is missing`)(ctx, l)
	}
	c.Work(2, map[string]Handler{"good": accept, "parse": parse})
	want := func(line string, says ...string) said { return wantSaid(t, at, line, exitDone, says...) }

	nodes := []*heddlev1.NodeSpec{Batch("import")}
	for _, file := range []string{"a.csv", "b.csv"} {
		job := Job("", "parse", After("import/"+file+"/get"))
		job.GetJob().Args = []byte("vat-" + file)
		nodes = append(nodes, in("import", Batch(file)), in("import/"+file, Job("get", "good")), in("import/"+file, job))
	}
	etl := Graph(nodes...)
	etl.Name = "nightly-etl"
	id := c.Put(etl)[0]
	c.Want(id, "", heddlev1.State_STATE_FAILED)

	t.Run("commands name the item and show a real error", func(t *testing.T) {
		want("show "+id, id+"/7  import/b.csv", `parse: e.g. column "vat-`)
		want("show "+id+"/import", id+"/7  import/b.csv")
		want("show "+id+"/7", "import/b.csv")
		want("list "+id, id+"/7  import/b.csv")
		want("list "+id+" --by error", "column … is missing", `column "vat-`)
		want("status", `e.g. column "vat-`)
		want("list "+id+" -o csv", ",batch\n", ",import/b.csv\n")
		want("export "+id, "name,kind,heddle_status,heddle_attempts,heddle_error,heddle_doubt,heddle_job,heddle_list,heddle_batch\n", id+"/7,,import/b.csv\n")
	})

	t.Run("every view of a job has its batch path", func(t *testing.T) {
		ctx := t.Context()
		events := responseOf(c.Events(ctx, connect.NewRequest(&heddlev1.EventsRequest{WorkflowId: id, Node: new(int32(7))})))(t)
		relatives := responseOf(c.Jobs.Relatives(ctx, connect.NewRequest(&heddlev1.JobServiceRelativesRequest{Id: id + "/6"})))(t)
		path := responseOf(c.CriticalPath(ctx, connect.NewRequest(&heddlev1.CriticalPathRequest{WorkflowId: id})))(t)
		step := path.GetSteps()[slices.IndexFunc(path.GetSteps(), func(s *heddlev1.PathStep) bool { return s.GetKind() == "parse" })]
		members := responseOf(c.Members(ctx, connect.NewRequest(&heddlev1.MembersRequest{WorkflowId: id, Group: step.GetGroup()})))(t)
		for view, node := range map[string]interface {
			GetNode() int32
			GetBatchPath() string
		}{"events": events.GetEvents()[0], "relatives": relatives.GetAfter()[0], "critical path": step, "members": members.GetJobs()[0]} {
			if want := map[int32]string{4: "import/a.csv", 7: "import/b.csv"}[node.GetNode()]; want == "" || node.GetBatchPath() != want {
				t.Errorf("%s: node %d is in %q, want %q", view, node.GetNode(), node.GetBatchPath(), want)
			}
		}
	})

	cleanup := Job("release", "unserved", After("reserve", heddlev1.Outcome_OUTCOME_CANCELLED))
	cleanup.Cleanup = true
	order := Graph(Job("reserve", "unserved"), cleanup)
	order.Name, order.Unique = "Order checkout", "order-102"
	loneJob := Lone("unserved", "", nil)
	loneJob.Unique = "order-103"
	orderID := c.Put(order, loneJob)[0]

	t.Run("a search finds each run once, by a part of its name or key", func(t *testing.T) {
		for text, want := range map[string]string{"LY-e": "nightly-etl", "r-10": "Order checkout", "order": "Order checkout", "t": "Order checkout,nightly-etl", "%": ""} {
			var names []string
			for req, more := (&heddlev1.ListRequest{Search: text, PageSize: 1, WithCauses: true}), true; more; more = req.GetPageToken() != "" {
				page := responseOf(c.List(t.Context(), connect.NewRequest(req)))(t)
				for _, w := range page.GetWorkflows() {
					names = append(names, w.GetName())
					if hasCause := strings.Contains(w.GetError(), "vat"); hasCause != (w.GetId() == id) {
						t.Errorf("%s has the error %q", w.GetName(), w.GetError())
					}
				}
				req.PageToken = page.GetNextPageToken()
			}
			if got := strings.Join(names, ","); got != want {
				t.Errorf("the search for %q finds %q, want %q", text, got, want)
			}
		}
	})

	t.Run("a cancelled run is stopping until its cleanup has finished", func(t *testing.T) {
		want("cancel " + orderID + " -y")
		want("show "+orderID, "stopping")
		want("list --by workflow", "stopping")
		want("cancel " + orderID + " -y --force")
		c.Want(orderID, "", heddlev1.State_STATE_CANCELLED)
		if shown := want("show " + orderID); strings.Contains(shown.out, "stopping") {
			t.Errorf("the finished run is shown as:\n%s", shown.out)
		}
	})
}

func TestShowListsFailedBatchesFirstIfItCannotListAll(t *testing.T) {
	t.Parallel()
	at, c := startEngine(t, func(*engine.Config) {})
	c.Work(2, map[string]Handler{"bad": refuse("no header")})
	var nodes []*heddlev1.NodeSpec
	for _, letter := range "abcdefghijklmnopqrstuvwxy" {
		nodes = append(nodes, Batch(string(letter)+".csv"))
	}
	id := c.Put(Graph(append(nodes, Batch("z.csv"), in("z.csv", Job("parse", "bad")))...))[0]
	c.Want(id, "", heddlev1.State_STATE_FAILED)
	wantSaid(t, at, "show "+id, exitDone, "\nz.csv  failed", "6 more batches")
}

func TestShowListsRunningBatchesBeforeThoseThatHaveSucceeded(t *testing.T) {
	t.Parallel()
	at, c := startEngine(t, func(*engine.Config) {})
	id := c.Put(Graph(append(spareBatches("users"), in("users", Batch("last")), in("users/last", Job("send", "idle")))...))[0]
	for _, target := range []string{id, id + "/users"} {
		wantSaid(t, at, "show "+target, exitDone, "\nusers/last  running")
	}
}

func TestARefusalNamesNodesByTheirPaths(t *testing.T) {
	t.Parallel()
	at, c := startEngine(t, func(*engine.Config) {})
	id := c.Put(Graph(Batch("users"), in("users", Job("ann", "idle")), in("users", Job("bob", "idle")), Job("report", "idle")))[0]
	wantSaid(t, at, "retry "+id+"/report", exitRefused, `job "report" has not finished`, `"heddle trigger" runs it now`)
	wantSaid(t, at, "rerun "+id+"/report --dry-run", exitDone, `job "report" has not`)
	wantSaid(t, at, "cancel "+id+"/users", exitDone)
	const reason = `is in batch "users", which was cancelled`
	wantSaid(t, at, "retry "+id+"/users/ann "+id+"/users/bob", exitRefused, `job "users/bob" `+reason)
	wantSaid(t, at, "dismiss "+id+" kind:idle --state cancelled --dry-run", exitDone, reason)
}

// responseOf returns a function that gives the message of a response, or fails the test.
func responseOf[T any](res *connect.Response[T], err error) func(*testing.T) *T {
	return func(t *testing.T) *T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return res.Msg
	}
}
