package api

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/logtest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/harness"
)

// serveWith runs a worker in the engine's process until the test ends.
func serveWith(t *testing.T, e *harness.Engine, slots int, handle func(*heddle.Worker)) {
	w := heddle.NewWorker(harness.InProcessClient(t, e), heddle.WorkerConfig{Slots: slots, StopTimeout: -1, Logger: e.Config.Logger})
	handle(w)
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- w.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// reasonOf waits until a lone job has a reason with a code, and returns its text.
func reasonOf(t *testing.T, c *heddle.Client, id, code string) (text string) {
	t.Helper()
	await.Until(t, "the reason "+code, func() bool {
		why, err := c.Run(id).Explain(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}
		i := slices.IndexFunc(why, func(r heddle.Reason) bool { return r.Code == code })
		if i >= 0 {
			text = why[i].Text
		}
		return i >= 0
	})
	return text
}

// A handler that ignores its timeout keeps its place at a limit, a key and a schedule. Without a place, its attempt fails.
func TestAHandlerThatOverrunsKeepsItsPlace(t *testing.T) {
	t.Parallel()
	e, _ := harness.NewEngine(t, nil)
	c := harness.InProcessClient(t, e)
	stuck := heddle.NewKind[string, heddle.None]("stuck", heddle.JobOptions{Timeout: time.Millisecond, Retry: &heddle.Retry{Attempts: 1}})
	begun, over := make(chan string, 10), make(chan struct{})
	serveWith(t, e, 10, func(w *heddle.Worker) {
		stuck.Do(w, func(_ context.Context, name string) error { begun <- name; <-over; return nil })
	})
	if err := c.PutLimit(t.Context(), heddle.Limit{Match: "ledger", Running: 1}); err != nil {
		t.Fatal(err)
	}
	ledger := heddle.JobOptions{Uses: []string{"ledger"}}
	placed := []string{submitted(t, c, stuck.Job("limit", ledger)), submitted(t, c, stuck.Job("key", heddle.JobOptions{Unique: "once"}))}
	trigger := func(name string, overlap heddle.Overlap) string {
		if err := c.PutSchedule(t.Context(), heddle.Schedule{Name: name, Cron: "0 0 29 2 *", Overlap: overlap, Work: stuck.Job(name)}); err != nil {
			t.Fatal(err)
		}
		run, err := c.TriggerSchedule(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		return run.ID()
	}
	placed = append(placed, trigger("skips", heddle.OverlapSkip))
	for range placed {
		await.Receive(t, "it begins", begun)
	}
	// These begin later, so the engine has decided about the others when they fail.
	free := []string{submitted(t, c, stuck.Job("free")), trigger("overlaps", heddle.OverlapAllow)}
	behind := submitted(t, c, stuck.Job("behind", ledger))
	for _, id := range free {
		if outcome, _ := c.Run(id).Wait(t.Context()); outcome != heddle.Failed {
			t.Errorf("a job without a place: %v", outcome)
		}
	}
	for _, id := range placed {
		reasonOf(t, c, id, "overdue")
	}
	if text := reasonOf(t, c, behind, "overdue"); !strings.Contains(text, placed[0]) || len(begun) != len(free) {
		t.Errorf("%d more have begun, and the one behind the limit says: %s", len(begun), text)
	}
	close(over)
	for _, id := range append(placed, behind) {
		succeeds(t, c, id)
	}
}

// The advice of Explain holds: the stop of its worker ends such an attempt, and is not taken for a deploy.
func TestAStopEndsAHandlerThatOverruns(t *testing.T) {
	t.Parallel()
	var log logtest.Log
	e, _ := harness.NewEngine(t, func(c *engine.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	c := harness.InProcessClient(t, e)
	stuck := heddle.NewKind[int, heddle.None]("stuck", heddle.JobOptions{Timeout: time.Millisecond, Retry: &heddle.Retry{Attempts: 1}})
	over := make(chan struct{})
	defer close(over)
	w := heddle.NewWorker(c, heddle.WorkerConfig{StopTimeout: -1, StopGrace: time.Millisecond, Logger: e.Config.Logger})
	stuck.Do(w, func(context.Context, int) error { <-over; return nil })
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	stopped := make(chan error, 1)
	go func() { stopped <- w.Run(ctx) }()
	id := submitted(t, c, stuck.Job(1, heddle.JobOptions{Unique: "once"}))
	await.Until(t, "the engine warns", func() bool { return strings.Contains(log.String(), "a handler exceeded") })
	stop()
	t.Log(await.Receive(t, "the handler stops", stopped))
	if _, err := stuck.ResultOf(t.Context(), c.Run(id), ""); err == nil || !strings.Contains(err.Error(), "overran its time limit") {
		t.Errorf("the job: %v", err)
	}
}

func TestParentsThatFillTheLimitOfTheirChildren(t *testing.T) {
	t.Parallel()
	e, _ := harness.NewEngine(t, nil)
	c := harness.InProcessClient(t, e)
	if err := c.PutLimit(t.Context(), heddle.Limit{Match: "queue/default", Running: 1}); err != nil {
		t.Fatal(err)
	}
	parent, child := heddle.NewKind[int, heddle.None]("parent"), make(chan string, 1)
	serveWith(t, e, 2, func(w *heddle.Worker) {
		echo.Handle(w, func(_ context.Context, n int) (int, error) { return n, nil })
		parent.Do(w, func(ctx context.Context, n int) error {
			run, err := c.Submit(ctx, echo.Job(n))
			if err == nil {
				child <- run.ID()
				_, err = run.Wait(ctx)
			}
			return err
		})
	})
	id := submitted(t, c, parent.Job(1))
	if text := reasonOf(t, c, await.Receive(t, "the child is submitted", child), "deadlock"); !strings.Contains(text, id) {
		t.Errorf("the child says: %s", text)
	}
	if err := c.PutLimit(t.Context(), heddle.Limit{Match: "queue/default", Running: 2}); err != nil {
		t.Fatal(err)
	}
	succeeds(t, c, id)
}

// The states in an answer add up to its totals, also while jobs start and end.
func TestCountsAddUpWhileJobsRun(t *testing.T) {
	t.Parallel()
	e, _ := harness.NewEngine(t, nil)
	c := harness.InProcessClient(t, e)

	serveWith(t, e, 4, func(w *heddle.Worker) {
		echo.Handle(w, func(_ context.Context, n int) (int, error) { return n, nil })
	})
	wf := heddle.NewWorkflow("counts")
	for range 40 {
		inner := wf.Batch("").Batch("inner")
		for range 10 {
			inner.Add(echo.Job(0))
		}
	}
	run := c.Run(submitted(t, c, wf))
	deadline := time.Now().Add(limit)
	for ended := false; !ended; { // It reads without a pause, to see as many states as it can.
		s, err := run.Get(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		all := []heddle.Counts{s.Jobs, s.Members}
		for _, b := range s.Batches {
			all = append(all, b.Members)
		}
		for _, n := range all {
			if n.Ended()+n.Blocked+n.Scheduled+n.Available+n.Running+n.Retryable != n.Total {
				t.Fatalf("they do not add up: %+v", n)
			}
		}
		ended = s.Outcome() != 0
		if !ended && time.Now().After(deadline) {
			t.Fatalf("the workflow has not ended within %v: %+v", limit, s.Jobs)
		}
	}
}
