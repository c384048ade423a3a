package lead

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/views"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// jobHolds keeps the dispatcher from granting some jobs, until release is called.
type jobHolds struct {
	mu       sync.Mutex
	releases []func()
	leased   map[uid.Workflow]store.Leases // the leases that existed before the holds
	err      error                         // not nil if a hold has failed
}

// holdJobs holds each lone job, and the whole workflow of each other job. It does so concurrently, because each hold
// waits for the entry of the Raft log that is being committed. Call release even if err is set.
func (l *Leader) holdJobs(ctx context.Context, jobs []model.OperationJob) *jobHolds {
	holds := &jobHolds{leased: make(map[uid.Workflow]store.Leases)}
	var wg sync.WaitGroup
	held := map[uid.Workflow]bool{}
	for _, j := range jobs {
		if held[j.ID.Workflow] {
			continue
		}
		held[j.ID.Workflow] = true
		wg.Go(func() {
			hold := func() (func(), []fsm.Lease, error) { return l.node.HoldWorkflow(ctx, j.ID.Workflow) }
			if j.Lone {
				hold = func() (func(), []fsm.Lease, error) { return l.node.HoldJob(ctx, j.ID) }
			}
			release, leases, err := hold()
			holds.mu.Lock()
			defer holds.mu.Unlock()
			holds.releases = append(holds.releases, release)
			holds.leased[j.ID.Workflow] = leases
			holds.err = errors.Join(holds.err, err)
		})
	}
	wg.Wait()
	return holds
}

func (h *jobHolds) release() {
	for _, release := range h.releases {
		release()
	}
}

// operationHolds has, by operation, the function that releases the runs which it holds from one page to the next.
// Only the goroutine of runOperations uses it.
type operationHolds map[uid.Workflow]func()

// keepOnly releases the runs of all other operations. An operation that is no longer active holds nothing.
func (h operationHolds) keepOnly(active []*views.RunningOperation) {
	for id, release := range h {
		if !slices.ContainsFunc(active, func(op *views.RunningOperation) bool { return op.ID == id }) {
			release()
			delete(h, id)
		}
	}
}

// holdBetweenPages holds the large runs of a page of a bulk cancellation or dismissal until the operation has moved on to
// other runs. Otherwise, workers would take the jobs that the next page cancels, or those that follow the
// failures which it dismisses.
func (l *Leader) holdBetweenPages(ctx context.Context, holds operationHolds, op *views.RunningOperation, page *model.OperationPage) error {
	action := op.Request.GetAction()
	if action != heddlev1.Action_ACTION_CANCEL && action != heddlev1.Action_ACTION_DISMISS {
		return nil
	}
	staysInOneRun := op.Request.GetSelection().GetFilter().GetWorkflowId() != ""
	if page.Last || len(page.Jobs) == 0 && staysInOneRun { // the present holds remain until the operation has finished
		return nil
	}
	var runs []uid.Workflow
	for _, job := range page.Jobs {
		if !job.Lone {
			runs = append(runs, job.ID.Workflow)
		}
	}
	var large []model.OperationJob
	if len(runs) > 0 {
		runs, err := l.views.RunsLargerThanPage(ctx, runs)
		if err != nil {
			return err
		}
		for _, run := range runs {
			large = append(large, model.OperationJob{ID: uid.Job{Workflow: run}})
		}
	}
	held := l.holdJobs(ctx, large)
	if release := holds[op.ID]; release != nil {
		release()
	}
	holds[op.ID] = held.release
	return held.err
}
