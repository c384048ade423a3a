package api

import (
	"context"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/uid"
)

// Watch sends a workflow's state now, after changes, and last after its end.
func (s *workflowService) Watch(ctx context.Context, req *connect.Request[heddlev1.WatchRequest], stream *connect.ServerStream[heddlev1.WatchResponse]) error {
	id, err := wire.WorkflowID("workflow_id", req.Msg.GetWorkflowId())
	if err != nil {
		return err
	}
	return s.watch(ctx, id, stream.Send)
}

// watch is Watch with any way to send.
func (s *workflowService) watch(ctx context.Context, id uid.Workflow, send func(*heddlev1.WatchResponse) error) error {
	sub := s.watcher.Subscribe(id)
	defer sub.Stop()
	again := time.NewTicker(recheckInterval)
	defer again.Stop()
	leases := time.NewTicker(leaseCheckInterval)
	defer leases.Stop()
	for {
		seen := s.leaseChecksum(id)
		w, err := s.reader.Workflow(ctx, id)
		if err != nil {
			return err
		}
		if err := send(&heddlev1.WatchResponse{Workflow: w}); err != nil {
			return err
		}
		if hasEnded(w.GetState()) {
			return nil
		}
		if err := pace.Sleep(ctx, minWatchInterval); err != nil {
			return err
		}
		for changed := false; !changed; {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-sub.Ended:
				changed = true
			case <-sub.Touched:
				changed = true
			case <-again.C:
				changed = true
			case <-leases.C:
				changed = s.leaseChecksum(id) != seen
			}
		}
	}
}

// leaseChecksum changes when the leases of a workflow do.
func (s *workflowService) leaseChecksum(id uid.Workflow) (sum uint64) {
	for _, l := range s.scheduler.Leased(id) {
		sum += l.ID*0x9e3779b97f4a7c15 ^ uint64(l.Job.Node)
	}
	return sum
}
