package api

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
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

// durationOrDefault gives how long a call may take; unset: usual.
func durationOrDefault(field string, d *durationpb.Duration, usual, most time.Duration) (time.Duration, error) {
	v, err := wire.Duration(field, d, most)
	if v == 0 {
		v = usual
	}
	return v, err
}

// callingJob names the job of the handler that calls; nil: no handler does.
func callingJob(m *heddlev1.LeaseRef) (*uid.Job, error) {
	if m == nil {
		return nil, nil
	}
	job, err := wire.JobFromBytes(m.GetWorkflowId(), m.GetNode())
	if err != nil {
		return nil, wire.Within("lease", err)
	}
	return &job, nil
}

// checkHandlerMayWait refuses a handler that waits for what cannot end before it (W2): its
// own job, and the batches around it.
func (s *workflowService) checkHandlerMayWait(ctx context.Context, own uid.Job, node dag.ID, isBatch bool) error {
	refuse := func(what string) error {
		return fmt.Errorf("%w: job %s cannot wait for %s, which ends after it", model.ErrRefused, own, what)
	}
	if node == dag.Root {
		return refuse("its own workflow")
	}
	if node == dag.ID(own.Node) {
		return refuse("itself")
	}
	if !isBatch {
		return nil
	}
	j, err := s.reader.Job(ctx, own)
	if err != nil {
		return err
	}
	w, err := s.reader.Workflow(ctx, own.Workflow)
	if err != nil {
		return err
	}
	around := make(map[int32]int32, len(w.GetBatches()))
	for _, b := range w.GetBatches() {
		around[b.GetNode()] = b.GetParent()
	}
	for b := j.GetBatch(); b > 0; b = around[b] {
		if dag.ID(b) == node {
			return refuse("its own batch")
		}
	}
	return nil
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

// mayBeLeased reports whether a job in that state may be leased.
func mayBeLeased(s heddlev1.State) bool {
	return s == heddlev1.State_STATE_AVAILABLE || s == heddlev1.State_STATE_RETRYABLE || s == heddlev1.State_STATE_SCHEDULED
}

// hasEnded reports whether a node or workflow in that state has ended.
func hasEnded(s heddlev1.State) bool { return s >= heddlev1.State_STATE_SUCCEEDED }

// stateWithLease is a node's state, running if it is a leased job.
func (s *workflowService) stateWithLease(job uid.Job, state heddlev1.State) heddlev1.State {
	if mayBeLeased(state) {
		if _, _, leased := s.scheduler.LeaseOf(job); leased {
			return heddlev1.State_STATE_RUNNING
		}
	}
	return state
}

// leaseChecksum changes when the leases of a workflow do.
func (s *workflowService) leaseChecksum(id uid.Workflow) (sum uint64) {
	for _, l := range s.scheduler.Leased(id) {
		sum += l.ID*0x9e3779b97f4a7c15 ^ uint64(l.Job.Node)
	}
	return sum
}
