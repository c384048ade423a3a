package lead

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/views"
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

const (
	// maxHeldRuns limits how many runs one bulk retry holds. Beyond that, it releases the runs of its oldest pages.
	maxHeldRuns = 2000
	// maxHoldDuringErrors is how long the runs stay held while operations keep failing, which they may do indefinitely.
	maxHoldDuringErrors = time.Minute
)

// retryHolds keeps the dispatcher from starting the jobs of a run while a bulk retry may still reach more of its failures.
// Otherwise, the jobs of one page could finish before the next page is retried. Their batch would then finish too early,
// and start its continuations or its failure branch.
//
// It has the holds of each operation, oldest page first, and belongs to the goroutine of runOperations.
type retryHolds map[uid.Workflow][]*jobHolds

// holdRuns adds the graphs of a page's jobs to the runs that an operation holds.
func (l *Leader) holdRuns(ctx context.Context, holds retryHolds, operation uid.Workflow, jobs []model.OperationJob) error {
	pages := holds[operation]
	held := map[uid.Workflow]bool{}
	for i, page := range slices.Backward(pages) {
		if len(held)+len(page.leased) > maxHeldRuns {
			releasePages(pages[:i+1])
			holds[operation] = pages[i+1:]
			break
		}
		for run := range page.leased {
			held[run] = true
		}
	}
	jobs = slices.DeleteFunc(slices.Clone(jobs), func(j model.OperationJob) bool { return j.Lone || held[j.ID.Workflow] })
	if len(jobs) == 0 {
		return nil
	}
	page := l.holdJobs(ctx, jobs)
	if page.err != nil {
		page.release()
		return page.err
	}
	holds[operation] = append(holds[operation], page)
	return nil
}

// releaseExcept releases the runs of all but the active operations. An operation that waits for its jobs is not active.
func (h retryHolds) releaseExcept(active []*views.RunningOperation) {
	for id, pages := range h {
		if !slices.ContainsFunc(active, func(op *views.RunningOperation) bool { return op.ID == id }) {
			releasePages(pages)
			delete(h, id)
		}
	}
}

func releasePages(pages []*jobHolds) {
	for _, page := range pages {
		page.release()
	}
}
