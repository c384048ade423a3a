package sdk

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
)

// A flow that waits holds no slot, so its children cannot starve. Each flow has one round for each wait, and one more.
func TestManyFlowsFinishOnOneSlot(t *testing.T) {
	p := openShared(t)
	n := rounds.OfThree(50, 200, 1000)
	parent := heddle.NewFlowKind[int, int]("parent")
	var played, children atomic.Int64
	p.work(heddle.WorkerConfig{Slots: 1}, func(w *heddle.Worker) {
		double.Handle(w, func(_ context.Context, n int) (int, error) { children.Add(1); return 2 * n, nil })
		parent.Handle(w, func(f *heddle.Flow, n int) (int, error) { played.Add(1); return double.Run(f, n) })
	})
	wf := heddle.NewWorkflow("parents")
	wf.Batch("all").AddAll(repeated(parent.Job(1), n, nil))
	if o, err := p.submit(wf).Wait(t.Context()); err != nil || o != heddle.Succeeded {
		t.Fatal(o, err)
	}
	if played.Load() != int64(2*n) || children.Load() != int64(n) {
		t.Errorf("%d flows have had %d rounds and %d children", n, played.Load(), children.Load())
	}
}

// Flows that wait are not due, so no dispatcher reads them, and nothing writes their rows or wakes them.
func TestWaitingFlowsCostOnlyRows(t *testing.T) {
	t.Parallel()
	p, db := openWithTables(t)
	n := rounds.OfThree(300, 3000, 10_000)
	waiter := heddle.NewFlowKind[heddle.None, heddle.None]("waiter")
	var played atomic.Int64
	p.work(heddle.WorkerConfig{Slots: 200}, func(w *heddle.Worker) {
		double.Handle(w, func(_ context.Context, n int) (int, error) { return 2 * n, nil })
		waiter.Do(w, func(f *heddle.Flow, _ heddle.None) error {
			played.Add(1)
			item.ReceiveWithin(f, 24*time.Hour)
			return nil
		})
	})
	count := func(sql string) (n int) {
		p.ok(db.QueryRow(p.ctx, sql).Scan(&n))
		return n
	}
	wf := heddle.NewWorkflow("waiters")
	wf.Batch("all").AddAll(repeated(waiter.Job(heddle.None{}), n, nil))
	run := p.submit(wf)
	p.until("the flows to park", func() bool {
		return played.Load() >= int64(n) && count(`SELECT count(*) FROM jobs WHERE state = 1`) == 0
	})
	const versions = `SELECT sum(xmin::text::int8) FROM jobs`
	before := count(versions)
	must(double.Call(p.ctx, p.c, 1, heddle.JobOptions{Delay: rounds.Of(time.Millisecond, 2*time.Second)}))
	rows := count(`SELECT (SELECT count(*) FROM jobs) + (SELECT count(*) FROM calls) + (SELECT count(*) FROM flows) + (SELECT count(*) FROM attempts)`)
	if count(versions) != before || played.Load() != int64(n) || rows != 2*n {
		t.Errorf("%d flows have had %d rounds and have %d rows; those were written: %v", n, played.Load(), rows, count(versions) != before)
	}
	p.until("the queue to be empty", func() bool {
		return !slices.ContainsFunc(must(p.c.Queues(p.ctx)), func(q heddle.QueueStatus) bool { return q.Available+q.Running > 0 })
	})
	p.ok(run.ForceCancel(p.ctx))
	p.ends(run, heddle.Cancelled)
}

// One call starts a batch of any size, in two rounds, and none of its jobs starts before all are stored.
func TestAFlowStartsAVeryLongSequence(t *testing.T) {
	rounds.Long(t)
	p := openShared(t)
	const n = 50_000
	campaign := heddle.NewFlowKind[heddle.None, int64]("campaign")
	var played, ran atomic.Int64
	p.work(heddle.WorkerConfig{Slots: 500}, func(w *heddle.Worker) {
		double.Handle(w, func(_ context.Context, n int) (int, error) { ran.Add(1); return 2 * n, nil })
		campaign.Handle(w, func(f *heddle.Flow, _ heddle.None) (int64, error) {
			played.Add(1)
			var early error
			all := f.Batch("all", func(_ context.Context, g *heddle.Group) {
				g.AddAll(repeated(double.Job(1), n, func() {
					if ran.Load() > 0 {
						early = fmt.Errorf("%d jobs have run before the last was added", ran.Load())
					}
				}))
			})
			if early != nil {
				return 0, early
			}
			counts, err := all.Get()
			return counts.Succeeded, err
		})
	})
	if got, err := campaign.Call(p.ctx, p.c, heddle.None{}); err != nil || got != n || ran.Load() != n || played.Load() != 2 {
		t.Errorf("%d jobs have succeeded and %d have run, in %d rounds: %v", got, ran.Load(), played.Load(), err)
	}
}
