package api

import (
	"context"
	"errors"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	defaultWait = 30 * time.Second
	maxWait     = 10 * time.Minute
	// minWaitReadInterval is the shortest time between two reads for a caller that waits for a node.
	minWaitReadInterval = 50 * time.Millisecond
	// recheckInterval is how often a waiting caller reads the state again if no notification comes.
	recheckInterval = 10 * time.Second
)

// Wait returns when a workflow or one of its nodes has ended. After the timeout, it returns the
// current state instead.
func (s *workflowService) Wait(ctx context.Context, req *connect.Request[heddlev1.WaitRequest]) (*connect.Response[heddlev1.WaitResponse], error) {
	m := req.Msg
	id, err := wire.WorkflowID("workflow_id", m.GetWorkflowId())
	if err != nil {
		return nil, err
	}
	timeout, err := durationOrDefault("timeout", m.GetTimeout(), defaultWait, maxWait)
	if err != nil {
		return nil, err
	}
	caller, err := callingJob(m.GetLease())
	if err != nil {
		return nil, err
	}
	node := dag.Root
	isBatch := true
	if m.GetPath() != "" {
		if err := wire.Path("path", m.GetPath()); err != nil {
			return nil, err
		}
		node, isBatch, err = s.reader.Resolve(ctx, id, dag.Root, m.GetPath())
		if err != nil {
			return nil, err
		}
	}
	if caller != nil {
		if caller.Workflow == id {
			if err := s.checkHandlerMayWait(ctx, *caller, node, isBatch); err != nil {
				return nil, err
			}
		}
		remove := s.waitingHandlers.add(*caller, id)
		defer remove()
		if caller.Workflow == id {
			return respond(s.awaitInOwnRun(ctx, *caller, node, timeout))
		}
	}
	return respond(s.awaitLiveRun(ctx, id, node, timeout))
}

// awaitLiveRun is like awaitNode, but follows a chain. If the run is a flow that ends with Again, it
// goes on to wait for the live run.
func (s *workflowService) awaitLiveRun(ctx context.Context, id uid.Workflow, node dag.ID, timeout time.Duration) (*heddlev1.WaitResponse, error) {
	deadline := time.Now().Add(timeout)
	run := id
	for {
		res, err := s.awaitNode(ctx, run, node, time.Until(deadline))
		if errors.Is(err, model.ErrNotFound) && node == dag.Root {
			// Retention removes the oldest runs of a chain first, so a later one may still exist.
			if live, readErr := s.flows.LastRun(ctx, run); readErr == nil && live != run {
				run = live
				continue
			}
		}
		if err != nil {
			return nil, err
		}
		if run != id {
			res.ContinuedBy = run.String()
		}
		if _, continued := flow.ContinuedBy(res.GetResult()); !continued || node != dag.Root {
			return res, nil
		}
		live, err := s.flows.LastRun(ctx, run)
		if err != nil || live == run {
			return res, err
		}
		run = live
	}
}

// awaitNode reads the state of a node until it has ended or the timeout is over. For a whole
// workflow, it reads again when the workflow ends. For a node inside one, it reads after any change
// of the workflow, but at most once in minWaitReadInterval.
func (s *workflowService) awaitNode(ctx context.Context, id uid.Workflow, node dag.ID, timeout time.Duration) (*heddlev1.WaitResponse, error) {
	changes := s.watcher.Subscribe(id)
	defer changes.Stop()
	deadline := time.NewTimer(timeout)
	defer deadline.Stop()
	recheck := time.NewTicker(recheckInterval)
	defer recheck.Stop()
	throttle := time.NewTimer(0)
	defer throttle.Stop()
	touched := changes.Touched
	if node == dag.Root {
		touched = nil
	}
	timedOut := false
	for {
		res, err := s.reader.NodeState(ctx, id, node)
		if err != nil {
			return nil, err
		}
		if res.GetEnded() || timedOut {
			job := uid.Job{Workflow: id, Node: max(int32(node), 1)} // the root may stand for a lone job, which is node 1
			res.State = s.stateWithLease(job, res.GetState())
			return res, nil
		}
		throttle.Reset(minWaitReadInterval)
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-deadline.C:
			timedOut = true
		case <-changes.Ended:
		case <-recheck.C:
		case <-touched:
			select {
			case <-throttle.C:
			case <-changes.Ended:
			case <-deadline.C:
				timedOut = true
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
	}
}

// stateWithLease returns "running" for a job that has a lease, and otherwise the stored state.
func (s *workflowService) stateWithLease(job uid.Job, state heddlev1.State) heddlev1.State {
	if mayBeLeased(state) {
		if _, _, leased := s.scheduler.LeaseOf(job); leased {
			return heddlev1.State_STATE_RUNNING
		}
	}
	return state
}
