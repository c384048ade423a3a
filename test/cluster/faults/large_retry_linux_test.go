package faults

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

// A large batch is cancelled, retried and finished on three nodes. The leader is killed during the retry.
func TestLargeRetrySurvivesTheLeader(t *testing.T) {
	members, c := *membersFlag, startLargeCluster(t)
	kind := heddle.NewKind[int, heddle.None]("member")
	wf := heddle.NewWorkflow("import")
	batch := wf.Batch("members")
	batch.AddAll(func(yield func(heddle.Job) bool) {
		for i := 0; i < members && yield(kind.Job(i)); i++ {
		}
	})
	wf.Add(kind.Job(members, heddle.JobOptions{Name: "report"})).After(batch)
	run, err := c.client.Submit(t.Context(), wf)
	c.ok(err)
	c.ok(run.Cancel(t.Context()))
	_, err = run.Wait(t.Context())
	c.ok(err)

	leader, err := c.AwaitLeader(t.Context(), nil)
	c.ok(err)
	jobs, err := run.Retry(t.Context(), heddle.RetryOptions{})
	c.ok(err)
	if jobs != members+1 {
		t.Errorf("the retry counts %d jobs, want %d", jobs, members+1)
	}
	const countCancelled = `SELECT cancelled FROM batches WHERE workflow_id = $1`
	await.Until(t, "the retry has reached a quarter of the members", func() bool { return c.count(countCancelled, run.ID()) < members*3/4 })
	c.checkMemory(leader)
	leader.Process().Kill()
	t.Logf("the leader is killed with %d members left to reset", c.count(countCancelled, run.ID()))

	calls := make([]atomic.Int32, members+1)
	worker := heddle.NewWorker(c.client, heddle.WorkerConfig{Slots: 1000, StopTimeout: time.Millisecond, Logger: slog.New(slog.DiscardHandler)})
	kind.Do(worker, func(_ context.Context, i int) error { calls[i].Add(1); return nil })
	stopped := make(chan error, 1)
	go func() { stopped <- worker.Run(t.Context()) }()
	t.Cleanup(func() { <-stopped })
	if outcome, err := run.Wait(t.Context()); err != nil || outcome != heddle.Succeeded {
		t.Fatalf("the run has ended as %v: %v", outcome, err)
	}
	for i := range calls {
		if n := calls[i].Load(); n != 1 {
			t.Fatalf("member %d has run %d times", i, n)
		}
	}
	c.checkMemoryOfOthers(leader)
}
