package sdk

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/thresholds"
	heddle "github.com/heddle-io/heddle/sdk"
)

// With thresholds.TinyWrites, the engine treats these batches like batches of many thousands.
const (
	nestedRegions, membersPerRegion = 3, 5
	nestedMembers                   = nestedRegions * membersPerRegion
)

func openWithTinyWrites(t *testing.T) *place {
	t.Helper()
	t.Parallel()
	return openWith(t, func(c *engine.Config) {
		thresholds.Override(c.Postgres, func(limits *thresholds.Set) { limits.Writes = thresholds.TinyWrites })
	})
}

func nestedBatchesOf(member heddle.Job) *heddle.Workflow {
	wf := heddle.NewWorkflow("nested")
	all := wf.Batch("regions")
	for number := range nestedRegions {
		region := all.Batch(fmt.Sprint("region-", number))
		for range membersPerRegion {
			region.Add(member)
		}
	}
	return wf
}

func TestNilMeansSuccessInLargeNestedBatches(t *testing.T) {
	p := openWithTinyWrites(t)
	kind := heddle.NewKind[heddle.None, heddle.None]("outlast")
	var started atomic.Int64
	p.work(heddle.WorkerConfig{Slots: nestedMembers}, func(w *heddle.Worker) {
		kind.Do(w, func(ctx context.Context, _ heddle.None) error {
			started.Add(1)
			<-ctx.Done()
			return nil
		})
	})
	for name, interrupt := range map[string]func(*heddle.Run, context.Context, ...string) error{
		"cancel": (*heddle.Run).Cancel, "forced cancel": (*heddle.Run).ForceCancel, "timeout": nil,
	} {
		started.Store(0)
		var options heddle.JobOptions
		if interrupt == nil {
			options.Timeout = 100 * time.Millisecond
		}
		run := p.submit(nestedBatchesOf(kind.Job(heddle.None{}, options)))
		p.until("all jobs have started", func() bool { return started.Load() >= nestedMembers })
		if interrupt != nil {
			p.ok(interrupt(run, p.ctx))
		}
		must(run.Wait(p.ctx))
		succeeded := p.jobs(heddle.JobFilter{WorkflowID: run.ID(), States: []heddle.State{heddle.StateSucceeded}})
		if len(succeeded) != nestedMembers || started.Load() != nestedMembers {
			t.Errorf("%s: %d jobs have succeeded in %d attempts, want %d", name, len(succeeded), started.Load(), nestedMembers)
		}
	}
}

func TestNoCompensationIsSkippedSilentlyInLargeNestedBatches(t *testing.T) {
	p := openWithTinyWrites(t)
	order := heddle.NewFlowKind[heddle.None, heddle.None]("order")
	var paid, refunded atomic.Int64
	count := func(f *heddle.Flow, name string, counter *atomic.Int64) error {
		return try(f, name, func(context.Context) error {
			counter.Add(1)
			return nil
		})
	}
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		order.Do(w, func(f *heddle.Flow, _ heddle.None) error {
			f.Undo(func() error { return count(f, "refund", &refunded) })
			if err := count(f, "pay", &paid); err != nil {
				return err
			}
			item.Receive(f)
			return nil
		})
	})
	submitAndPay := func() *heddle.Run {
		paid.Store(0)
		run := p.submit(nestedBatchesOf(order.Job(heddle.None{})))
		p.until("all flows have paid, and are waiting", func() bool {
			busy := heddle.JobFilter{WorkflowID: run.ID(), States: []heddle.State{heddle.StateAvailable, heddle.StateRunning}}
			return paid.Load() == nestedMembers && len(p.jobs(busy)) == 0
		})
		return run
	}

	cancelled := submitAndPay()
	p.ok(cancelled.Cancel(p.ctx))
	p.ends(cancelled, heddle.Cancelled)
	forced := submitAndPay()
	p.ok(forced.ForceCancel(p.ctx))
	p.ends(forced, heddle.Cancelled)

	if refunded.Load() != nestedMembers {
		t.Errorf("%d flows have refunded, want the %d of the ordinary cancellation", refunded.Load(), nestedMembers)
	}
	live := heddlev1connect.NewLiveServiceClient(http.DefaultClient, p.addr)
	p.until("the overview lists all flows of the forced cancellation", func() bool {
		look := must(live.Look(p.ctx, connect.NewRequest(&heddlev1.LiveServiceLookRequest{View: &heddlev1.View{Overview: true}})))
		for _, problem := range look.Msg.GetSight().GetOverview().GetProblems() {
			if problem.GetTitle() == `flow:order has the compensation status "undo skipped"` {
				return problem.GetCount().GetN() == nestedMembers
			}
		}
		return false
	})
}
