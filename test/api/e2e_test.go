package api

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/google/uuid"
	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/test/harness"
)

const (
	stateSucceeded = heddlev1.State_STATE_SUCCEEDED
	stateFailed    = heddlev1.State_STATE_FAILED
	stateCancelled = heddlev1.State_STATE_CANCELLED
	stateSkipped   = heddlev1.State_STATE_SKIPPED

	onFailed = heddlev1.Outcome_OUTCOME_FAILED

	statusDone  = heddlev1.ReportStatus_REPORT_STATUS_DONE
	statusStale = heddlev1.ReportStatus_REPORT_STATUS_STALE
)

func ok(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport { return Succeed("") }

func withOptions(n *heddlev1.NodeSpec, o *heddlev1.JobOptions) *heddlev1.NodeSpec {
	n.GetJob().Options = o
	return n
}

func TestLoneJobs(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	c.Work(10, map[string]Handler{"echo": func(_ context.Context, l *heddlev1.Lease) *heddlev1.AttemptReport {
		return Succeed(string(l.GetArgs()))
	}})
	var subs []*heddlev1.Submission
	for i := range 50 {
		subs = append(subs, Lone("echo", fmt.Sprintf(`{"n":%d}`, i), nil))
	}
	for i, id := range c.Put(subs...) {
		res := c.Want(id, "", stateSucceeded)
		if want := fmt.Sprintf(`{"n":%d}`, i); string(res.GetResult()) != want {
			t.Errorf("result %s, want %s", res.GetResult(), want)
		}
	}
}

// A batch, a continuation on its success, a failure branch that is skipped.
func TestGraphWithContinuations(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	var sent, after atomic.Int32
	c.Work(4, map[string]Handler{
		"send": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
			sent.Add(1)
			return Succeed("")
		},
		"finish": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
			after.Store(sent.Load())
			return Succeed(`"ok"`)
		},
		"alarm": ok,
	})
	nodes := []*heddlev1.NodeSpec{Batch("mails")}
	for i := range 20 {
		nodes = append(nodes, In("mails", Job(fmt.Sprintf("m%d", i), "send")))
	}
	nodes = append(nodes, Job("done", "finish", After("mails")), Job("alarm", "alarm", After("mails", onFailed)), Job("last", "finish", After("done")))
	id := c.Put(Graph(nodes...))[0]
	c.Want(id, "", stateSucceeded)
	c.Want(id, "mails/m7", stateSucceeded)
	c.Want(id, "alarm", stateSkipped)
	if res := c.Want(id, "last", stateSucceeded); string(res.GetResult()) != `"ok"` {
		t.Errorf("result %s", res.GetResult())
	}
	if n := after.Load(); n != 20 {
		t.Errorf("the continuation saw %d of 20 mails sent (I4)", n)
	}
	wf, err := c.Get(t.Context(), connect.NewRequest(&heddlev1.GetRequest{WorkflowId: id}))
	if err != nil {
		t.Fatal(err)
	}
	if n := wf.Msg.GetWorkflow().GetJobs(); n.GetSucceeded() != 22 || n.GetSkipped() != 1 || n.GetTotal() != 23 {
		t.Errorf("counts %v", n)
	}
}

// Attempts are counted, delayed by the policy, and kept; used up, the job fails
// and its failure branch runs.
func TestRetries(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	var flaky atomic.Int32
	c.Work(4, map[string]Handler{
		"flaky": func(_ context.Context, l *heddlev1.Lease) *heddlev1.AttemptReport {
			if n := flaky.Add(1); n < 3 {
				return Fail(fmt.Sprintf("try %d", l.GetAttempt()))
			}
			return Succeed("")
		},
		"hopeless": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport { return Fail("never") },
		"mend":     ok,
	})
	id := c.Put(Graph(
		withOptions(Job("flaky", "flaky"), QuickRetries(5)),
		withOptions(Job("hopeless", "hopeless"), QuickRetries(2)),
		Job("mend", "mend", After("hopeless", onFailed)),
		Job("never", "mend", After("hopeless")),
	))[0]
	c.Want(id, "", stateFailed)
	c.Want(id, "flaky", stateSucceeded)
	c.Want(id, "mend", stateSucceeded)
	c.Want(id, "never", stateSkipped)
	job := c.JobOf(id, 1)
	kept := make(map[int32]string)
	for _, a := range job.GetAttempts() {
		kept[a.GetAttempt()] = a.GetHow() + " " + a.GetError()
	}
	if job.GetAttempt() != 3 || len(kept) != 2 || kept[1] != "failed try 1" || kept[2] != "failed try 2" {
		t.Errorf("job ended at attempt %d with attempts %v", job.GetAttempt(), job.GetAttempts())
	}
	if res := c.Await(id, "hopeless"); res.GetError() != "never" {
		t.Errorf("error %q, want the last attempt's", res.GetError())
	}
}

// A retry never starts before its time.
func TestDelaysAreKept(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	type run struct {
		kind string
		at   time.Time
	}
	runs := make(chan run, 10)
	var snoozed atomic.Bool
	const delay = 700 * time.Millisecond
	after := durationpb.New(delay)
	c.Work(4, map[string]Handler{
		"again": func(_ context.Context, l *heddlev1.Lease) *heddlev1.AttemptReport {
			runs <- run{"again", time.Now()}
			if l.GetAttempt() == 1 {
				r := Fail("later")
				r.After = after
				return r
			}
			return Succeed("")
		},
		"snooze": func(_ context.Context, l *heddlev1.Lease) *heddlev1.AttemptReport {
			runs <- run{"snooze", time.Now()}
			if !snoozed.Swap(true) {
				return &heddlev1.AttemptReport{Ending: heddlev1.Ending_ENDING_SNOOZED, After: after}
			}
			return Succeed("")
		},
	})
	for _, kind := range []string{"again", "snooze"} {
		id := c.Put(Lone(kind, "", QuickRetries(3)))[0]
		c.Want(id, "", stateSucceeded)
		first, second := await.Receive(t, "the job runs", runs), await.Receive(t, "the job runs", runs)
		if d := second.at.Sub(first.at); d < delay {
			t.Errorf("%s ran again after %s, want at least %s", kind, d, delay)
		}
		want := map[string]int32{"again": 2, "snooze": 1}[kind]
		if n := c.JobOf(id, 1).GetAttempt(); n != want {
			t.Errorf("%s: %d attempts counted, want %d", kind, n, want)
		}
	}
}

// A handler's returned graph is committed with its success; AddNow at once and
// once per key; a refused one leaves the job running.
func TestGrowingGraphs(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	var w *Worker
	refused := make(chan string, 1)
	w = c.NewWorker(4, map[string]Handler{
		"plan": func(ctx context.Context, l *heddlev1.Lease) *heddlev1.AttemptReport {
			for range 2 {
				res, err := c.Append(ctx, connect.NewRequest(&heddlev1.AppendRequest{
					WorkflowId: uuid.UUID(l.GetWorkflowId()).String(), Key: "once",
					Graph: &heddlev1.Graph{Nodes: []*heddlev1.NodeSpec{Job("now", "leaf")}},
					Lease: &heddlev1.LeaseRef{WorkflowId: l.GetWorkflowId(), Node: l.GetNode(), Lease: l.GetLease(), Session: w.Session.Load()},
				}))
				if err != nil {
					return Fail(err.Error())
				}
				_ = res
			}
			bad := Succeed("")
			bad.Then = &heddlev1.Graph{Nodes: []*heddlev1.NodeSpec{Job("now", "leaf")}} // the name is taken
			if r := w.Report(w.Session.Load(), l, bad); r != nil {
				refused <- r.GetStatuses()[0].String()
			}
			r := Succeed("")
			r.Then = &heddlev1.Graph{
				Nodes: []*heddlev1.NodeSpec{Job("one", "leaf"), Job("two", "leaf")},
				Edges: []*heddlev1.Edge{{Parent: -1, Child: -2}},
			}
			return r
		},
		"leaf": ok,
	})
	w.Start()
	t.Cleanup(w.Die)
	id := c.Put(Graph(Job("plan", "plan")))[0]
	c.Want(id, "", stateSucceeded)
	for _, name := range []string{"plan", "now", "one", "two"} {
		c.Want(id, name, stateSucceeded)
	}
	if s := await.Receive(t, "the report is answered", refused); s != heddlev1.ReportStatus_REPORT_STATUS_INVALID.String() {
		t.Errorf("a graph with a taken name was answered %s", s)
	}
	wf, err := c.Get(t.Context(), connect.NewRequest(&heddlev1.GetRequest{WorkflowId: id}))
	if err != nil {
		t.Fatal(err)
	}
	if n := wf.Msg.GetWorkflow().GetJobs().GetTotal(); n != 4 {
		t.Errorf("%d jobs, want 4", n)
	}
}

func TestSubmitRepeats(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	var runs atomic.Int32
	c.Work(4, map[string]Handler{"k": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
		runs.Add(1)
		return Succeed("")
	}})
	for name, sub := range map[string]*heddlev1.Submission{"lone": Lone("k", "1", nil), "graph": Graph(Job("a", "k"))} {
		submit := func(s *heddlev1.Submission) *heddlev1.SubmitResult {
			res, err := c.Submit(t.Context(), connect.NewRequest(&heddlev1.SubmitRequest{Submissions: []*heddlev1.Submission{s}}))
			if err != nil {
				t.Fatal(err)
			}
			return res.Msg.GetResults()[0]
		}
		runs.Store(0)
		if r := submit(sub); !r.GetCreated() {
			t.Errorf("%s: first submit: %v", name, r)
		}
		c.Want(sub.GetId(), "", stateSucceeded)
		for _, repeat := range []bool{false, true} {
			sub.Repeat = repeat
			if r := submit(sub); r.GetCreated() || r.GetCode() != "" {
				t.Errorf("%s: repeated submit: %v", name, r)
			}
		}
		other := Lone("another", "2", nil)
		if name == "graph" {
			other = Graph(Job("b", "k"))
		}
		other.Id = sub.GetId()
		if r := submit(other); r.GetCode() != "already_exists" {
			t.Errorf("%s: another work under the same id: %v", name, r)
		}
		// A later job of the same queue has run: the repeats started nothing.
		c.Want(c.Put(Lone("k", "", nil))[0], "", stateSucceeded)
		if n := runs.Load(); n != 2 {
			t.Errorf("%s: %d runs, want one each", name, n)
		}
	}
}
