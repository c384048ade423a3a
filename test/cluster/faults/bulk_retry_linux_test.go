package faults

import (
	"context"
	"errors"
	"flag"
	"sync/atomic"
	"testing"

	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

var retriedRunsFlag = flag.Int("retried-runs", 200, "how many runs TestBulkRetrySurvivesTheLeader retries")

// Each run has a failed batch, a failed total after it, and a failed refund. One bulk retry with a trial selects all
// of these jobs. One leader is killed during the trial, and the next one while it retries the rest.
func TestBulkRetrySurvivesTheLeader(t *testing.T) {
	const members, total, refund, jobsPerRun = 32, 32, 33, 34
	runs, c := *retriedRunsFlag, startLargeCluster(t)
	kind := heddle.NewKind[[2]int, heddle.None]("stage")
	var isRepaired atomic.Bool
	var trialJobs atomic.Int32
	trialMayEnd := make(chan struct{})
	calls := make([][jobsPerRun]atomic.Int32, runs)
	c.startWorker(func(w *heddle.Worker) {
		kind.Do(w, func(ctx context.Context, job [2]int) error {
			if !isRepaired.Load() {
				return heddle.NoRetry(errors.New("the server is down"))
			}
			trialJobs.Add(1)
			select {
			case <-trialMayEnd:
			case <-ctx.Done():
				return ctx.Err()
			}
			for i := 0; job[1] == total && i < members; i++ {
				if calls[job[0]][i].Load() == 0 {
					t.Errorf("the total of run %d runs before member %d", job[0], i)
				}
			}
			calls[job[0]][job[1]].Add(1)
			return nil
		})
	})
	for run := range runs {
		wf := heddle.NewWorkflow("import")
		batch := wf.Batch("members", heddle.BatchOptions{Tolerance: heddle.Count(members - 1)})
		for i := range members {
			batch.Add(kind.Job([2]int{run, i}))
		}
		wf.Add(kind.Job([2]int{run, total})).After(batch.On(heddle.Finished))
		wf.Add(kind.Job([2]int{run, refund})).After(batch.On(heddle.Failed))
		_, err := c.client.Submit(t.Context(), wf)
		c.ok(err)
	}
	const countEnded = `SELECT count(*) FROM workflows WHERE state = 2 AND outcome = $1`
	await.Until(t, "all runs have failed", func() bool { return c.count(countEnded, int(heddle.Failed)) == runs })

	isRepaired.Store(true)
	const tryFirst = 3
	op, err := c.client.RetryJobs(t.Context(), heddle.JobFilter{Kind: "stage"}, heddle.RetryJobsOptions{TryFirst: tryFirst})
	c.ok(err)
	await.Until(t, "the trial runs", func() bool { return trialJobs.Load() == tryFirst })
	leader, err := c.AwaitLeader(t.Context(), nil)
	c.ok(err)
	leader.Process().Kill()
	next, err := c.AwaitLeader(t.Context(), leader)
	c.ok(err)
	c.ok(c.Start(leader))
	close(trialMayEnd)
	const countChanged = `SELECT changed FROM operations`
	await.Until(t, "a quarter of the jobs is retried", func() bool { return c.count(countChanged) > runs*jobsPerRun/4 })
	c.checkMemory(next)
	next.Process().Kill()
	t.Logf("the leader is killed after %d of %d jobs", c.count(countChanged), runs*jobsPerRun)

	status, err := op.Wait(t.Context())
	if err != nil || status.Changed != int64(runs*jobsPerRun) || status.PassedOver+status.Failed > 0 {
		t.Fatalf("the operation has ended as %+v: %v", status, err)
	}
	await.Until(t, "all runs have succeeded", func() bool { return c.count(countEnded, int(heddle.Succeeded)) == runs })
	for run := range calls {
		for job := range jobsPerRun {
			if n := calls[run][job].Load(); n > 1 || (n == 0) != (job == refund) {
				t.Fatalf("job %d of run %d has run %d times", job, run, n)
			}
		}
	}
	if n := c.count(`SELECT count(*) FROM batches WHERE life <> 1`); n > 0 {
		t.Errorf("%d batches were not reopened exactly once", n)
	}
}
