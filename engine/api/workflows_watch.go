package api

import (
	"context"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// minWatchInterval is the shortest time between two messages of Watch.
	minWatchInterval = 250 * time.Millisecond
	// leaseCheckInterval is how often Watch checks whether jobs have started. A start is no
	// transaction, so the Watcher does not announce it.
	leaseCheckInterval = time.Second
)

// Watch streams the state of a workflow: at once, after each change, and a last time after its end.
func (s *workflowService) Watch(ctx context.Context, req *connect.Request[heddlev1.WatchRequest], stream *connect.ServerStream[heddlev1.WatchResponse]) error {
	id, err := wire.WorkflowID("workflow_id", req.Msg.GetWorkflowId())
	if err != nil {
		return err
	}
	return s.watch(ctx, id, stream.Send)
}

// watch is Watch without Connect's stream, so that tests can call it.
func (s *workflowService) watch(ctx context.Context, id uid.Workflow, send func(*heddlev1.WatchResponse) error) error {
	changes := s.watcher.Subscribe(id)
	defer changes.Stop()
	recheck := time.NewTicker(recheckInterval)
	defer recheck.Stop()
	leaseCheck := time.NewTicker(leaseCheckInterval)
	defer leaseCheck.Stop()
	for {
		leasesAtRead := s.leaseChecksum(id)
		workflow, err := s.reader.Workflow(ctx, id)
		if err != nil {
			return err
		}
		if err := send(&heddlev1.WatchResponse{Workflow: workflow}); err != nil {
			return err
		}
		if hasEnded(workflow.GetState()) {
			return nil
		}
		if err := pace.Sleep(ctx, minWatchInterval); err != nil {
			return err
		}
		for changed := false; !changed; {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-changes.Ended:
				changed = true
			case <-changes.Touched:
				changed = true
			case <-recheck.C:
				changed = true
			case <-leaseCheck.C:
				changed = s.leaseChecksum(id) != leasesAtRead
			}
		}
	}
}

// leaseChecksum returns a hash of the leases of a workflow that does not depend on their order.
func (s *workflowService) leaseChecksum(id uid.Workflow) (sum uint64) {
	for _, l := range s.scheduler.Leased(id) {
		sum += l.ID*0x9e3779b97f4a7c15 ^ uint64(l.Job.Node)
	}
	return sum
}
