package api

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/test/harness"
)

// A running job is told to cancel within a second; success counts all the same.
func TestCancelRunning(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	running := make(chan string, 2)
	c.Work(4, map[string]Handler{
		"obey": func(ctx context.Context, l *heddlev1.Lease) *heddlev1.AttemptReport {
			running <- "obey"
			<-ctx.Done()
			return Fail("cancelled")
		},
		"finish": func(ctx context.Context, l *heddlev1.Lease) *heddlev1.AttemptReport {
			running <- "finish"
			<-ctx.Done()
			return Succeed(`1`)
		},
		"never": ok,
	})
	cancel := func() time.Duration {
		t.Helper()
		id := c.Put(Graph(Job("a", "obey"), Job("b", "finish"), Job("c", "never", After("a")), Job("d", "never", After("b"))))[0]
		<-running
		<-running
		begin := time.Now()
		if _, err := c.Cancel(t.Context(), connect.NewRequest(&heddlev1.CancelRequest{WorkflowId: id})); err != nil {
			t.Fatal(err)
		}
		c.Want(id, "", stateCancelled)
		took := time.Since(begin)
		c.Want(id, "a", stateCancelled)
		c.Want(id, "b", stateSucceeded)
		c.Want(id, "c", stateCancelled)
		c.Want(id, "d", stateCancelled)
		return took
	}
	// An engine that does not tell the worker delays every cancel. Other work on the machine delays only some.
	if d := min(cancel(), cancel(), cancel()); d > 5*time.Second {
		t.Errorf("running jobs ended %s after the cancel, want at once", d)
	}
}

// Nothing of a paused workflow, or queue, starts.
func TestPause(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	var started sync.Map
	c.Work(4, map[string]Handler{"k": func(_ context.Context, l *heddlev1.Lease) *heddlev1.AttemptReport {
		started.Store(l.GetName(), true)
		return Succeed("")
	}})
	ran := func(name string) bool { _, ok := started.Load(name); return ok }

	// The workflow's second job would start after the first one.
	gate := Graph(&heddlev1.NodeSpec{Name: "gate", Node: &heddlev1.NodeSpec_Batch{Batch: &heddlev1.BatchSpec{Open: true}}}, Job("held", "k", After("gate")))
	id := c.Put(gate)[0]
	if _, err := c.Pause(t.Context(), connect.NewRequest(&heddlev1.PauseRequest{WorkflowId: id})); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Seal(t.Context(), connect.NewRequest(&heddlev1.SealRequest{WorkflowId: id, Path: "gate"})); err != nil {
		t.Fatal(err)
	}
	c.Want(id, "gate", stateSucceeded)
	other := c.Put(Graph(Job("other", "k")))[0]
	c.Want(other, "", stateSucceeded)
	if ran("held") {
		t.Error("a job of a paused workflow ran")
	}
	if _, err := c.Resume(t.Context(), connect.NewRequest(&heddlev1.ResumeRequest{WorkflowId: id})); err != nil {
		t.Fatal(err)
	}
	c.Want(id, "", stateSucceeded)

	if _, err := c.Queues.Pause(t.Context(), connect.NewRequest(&heddlev1.QueueServicePauseRequest{Queue: "default"})); err != nil {
		t.Fatal(err)
	}
	id = c.Put(Graph(Job("queued", "k")))[0]
	res, err := c.Wait(t.Context(), connect.NewRequest(&heddlev1.WaitRequest{WorkflowId: id, Timeout: durationpb.New(1500 * time.Millisecond)}))
	if err != nil {
		t.Fatal(err)
	}
	if res.Msg.GetEnded() || ran("queued") {
		t.Error("a job of a paused queue ran")
	}
	if _, err := c.Queues.Resume(t.Context(), connect.NewRequest(&heddlev1.QueueServiceResumeRequest{Queue: "default"})); err != nil {
		t.Fatal(err)
	}
	c.Want(id, "", stateSucceeded)
}

// A batch too large for one transaction starts, and is skipped or cancelled,
// in chunks; it ends after its last member.
func TestCascades(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	const members = 4500
	graph := func(first string) *heddlev1.Submission {
		nodes := []*heddlev1.NodeSpec{Job("first", first), Batch("big", After("first")), Batch("other", After("first", onFailed))}
		for i := range members {
			batch := "big"
			if i%2 == 1 {
				batch = "other"
			}
			nodes = append(nodes, In(batch, Job(fmt.Sprintf("m%d", i), "member")))
		}
		nodes = append(nodes, Job("last", "member", After("big", heddlev1.Outcome_OUTCOME_SUCCEEDED, heddlev1.Outcome_OUTCOME_SKIPPED)))
		return Graph(nodes...)
	}
	var runs atomic.Int32
	c.Work(500, map[string]Handler{
		"good": ok,
		"bad": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
			return &heddlev1.AttemptReport{Ending: heddlev1.Ending_ENDING_FAILED_NO_RETRY, Error: "no"}
		},
		"member": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
			runs.Add(1)
			return Succeed("")
		},
	})
	id := c.Put(graph("good"))[0]
	c.Want(id, "", stateSucceeded)
	c.Want(id, "big", stateSucceeded)
	c.Want(id, "other", stateSkipped)
	if n := runs.Load(); n != members/2+1 {
		t.Errorf("%d members ran, want %d", n, members/2+1)
	}
	res, err := c.Get(t.Context(), connect.NewRequest(&heddlev1.GetRequest{WorkflowId: id}))
	if err != nil {
		t.Fatal(err)
	}
	if n := res.Msg.GetWorkflow().GetJobs(); n.GetSkipped() != members/2 || n.GetSucceeded() != members/2+2 {
		t.Errorf("counts %v", n)
	}
}

func TestRetryAndDismissByHand(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	var good atomic.Bool
	c.Work(4, map[string]Handler{
		"charge": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
			if good.Load() {
				return Succeed("")
			}
			return Fail("declined")
		},
		"ship": ok,
	})
	graph := func() *heddlev1.Submission {
		return Graph(withOptions(Job("charge", "charge"), QuickRetries(1)), Job("ship", "ship", After("charge")))
	}
	mended, dismissed := c.Put(graph())[0], c.Put(graph())[0]
	c.Want(mended, "", stateFailed)
	c.Want(dismissed, "", stateFailed)
	c.Want(mended, "ship", stateSkipped)
	good.Store(true)
	res, err := c.Retry(t.Context(), connect.NewRequest(&heddlev1.RetryRequest{WorkflowId: mended}))
	if err != nil {
		t.Fatal(err)
	}
	if res.Msg.GetJobs() != 1 {
		t.Errorf("%d jobs retried, want 1", res.Msg.GetJobs())
	}
	c.Want(mended, "", stateSucceeded)
	c.Want(mended, "ship", stateSucceeded)
	if n := c.JobOf(mended, 1).GetAttempt(); n != 2 {
		t.Errorf("attempt %d, want 2: numbers grow over all lives (T2)", n)
	}
	if _, err := c.Dismiss(t.Context(), connect.NewRequest(&heddlev1.DismissRequest{WorkflowId: dismissed, Path: "charge", Note: "paid in cash"})); err != nil {
		t.Fatal(err)
	}
	c.Want(dismissed, "", stateSucceeded)
}
