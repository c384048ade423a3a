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
	// minWatchInterval is the shortest time between two states sent to a watcher, and
	// between two reads of one who waits for a node.
	minWatchInterval    = 250 * time.Millisecond
	minWaitReadInterval = 50 * time.Millisecond
	// recheckInterval is when a state is read again without news of a change.
	recheckInterval = 10 * time.Second
	// leaseCheckInterval is how often a watcher looks for jobs that have started, of
	// which no transaction tells.
	leaseCheckInterval = time.Second
)

// Wait answers when a node has ended, or with its present state.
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
	lease, err := callingJob(m.GetLease())
	if err != nil {
		return nil, err
	}
	node, isBatch := dag.Root, true
	if m.GetPath() != "" {
		if err := wire.Path("path", m.GetPath()); err != nil {
			return nil, err
		}
		node, isBatch, err = s.reader.Resolve(ctx, id, dag.Root, m.GetPath())
		if err != nil {
			return nil, err
		}
	}
	if lease != nil && lease.Workflow == id {
		if err := s.checkHandlerMayWait(ctx, *lease, node, isBatch); err != nil {
			return nil, err
		}
	}
	if lease != nil {
		defer s.waitingHandlers.add(*lease, id)()
	}
	res, err := s.awaitLiveRun(ctx, id, node, timeout)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(res), nil
}

// awaitLiveRun is await, but goes on with the runs that Again starts from a flow.
func (s *workflowService) awaitLiveRun(ctx context.Context, id uid.Workflow, node dag.ID, timeout time.Duration) (*heddlev1.WaitResponse, error) {
	end := time.Now().Add(timeout)
	for run := id; ; {
		res, err := s.awaitNode(ctx, run, node, time.Until(end))
		if errors.Is(err, model.ErrNotFound) && node == dag.Root { // retention removes the first run first
			if last, unread := s.flows.LastRun(ctx, run); unread == nil && last != run {
				run = last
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
		last, err := s.flows.LastRun(ctx, run)
		if err != nil || last == run {
			return res, err
		}
		run = last
	}
}

// awaitNode reads a node's state until it has ended or the time is over. Who waits
// for a workflow reads when it ends; who waits for a node in it reads after
// changes, but not more often than waitEvery.
func (s *workflowService) awaitNode(ctx context.Context, id uid.Workflow, node dag.ID, timeout time.Duration) (*heddlev1.WaitResponse, error) {
	sub := s.watcher.Subscribe(id)
	defer sub.Stop()
	over := time.NewTimer(timeout)
	defer over.Stop()
	again := time.NewTicker(recheckInterval)
	defer again.Stop()
	pause := time.NewTimer(0)
	defer pause.Stop()
	touched := sub.Touched
	if node == dag.Root {
		touched = nil
	}
	for last := false; ; {
		res, err := s.reader.NodeState(ctx, id, node)
		if err != nil {
			return nil, err
		}
		if res.GetEnded() || last {
			res.State = s.stateWithLease(uid.Job{Workflow: id, Node: max(int32(node), 1)}, res.GetState()) // 0 may be a lone job: 1
			return res, nil
		}
		pause.Reset(minWaitReadInterval)
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-over.C:
			last = true
		case <-sub.Ended:
		case <-again.C:
		case <-touched:
			select {
			case <-pause.C:
			case <-sub.Ended:
			case <-over.C:
				last = true
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
	}
}

// stateWithLease is a node's state, running if it is a leased job.
func (s *workflowService) stateWithLease(job uid.Job, state heddlev1.State) heddlev1.State {
	if mayBeLeased(state) {
		if _, _, leased := s.scheduler.LeaseOf(job); leased {
			return heddlev1.State_STATE_RUNNING
		}
	}
	return state
}
