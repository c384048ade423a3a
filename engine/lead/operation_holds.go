package lead

import (
	"context"
	"errors"
	"sync"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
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
