package api

import (
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Flows reads what flows have stored.
type Flows interface {
	// Read returns the state of a flow from a call on, to a round that goes on.
	Read(ctx context.Context, lease LeaseRef, from int32) (*heddlev1.FlowState, error)
	// KeepsNotes reports whether every engine that may lead stores the notes of flows.
	KeepsNotes() bool
	// Path returns that of a flow, to a round that goes on; nil: it has none.
	Path(ctx context.Context, lease LeaseRef) (*string, error)
	// Published returns the state of a flow, or nil. Node 0 is one that was submitted alone.
	Published(ctx context.Context, flow uid.Job) ([]byte, error)
	// MessageState says what has become of a message.
	MessageState(ctx context.Context, scope, signal, id string) (*heddlev1.PostResponse, error)
	// LastRun returns the last of the runs that Again has started from a run, or else that run.
	LastRun(ctx context.Context, id uid.Workflow) (uid.Workflow, error)
}

// ReadCalls shows a round what its flow has stored.
func (s *workerService) ReadCalls(ctx context.Context, req *connect.Request[heddlev1.ReadCallsRequest]) (*connect.Response[heddlev1.ReadCallsResponse], error) {
	m, res := req.Msg, &heddlev1.ReadCallsResponse{}
	lease, err := s.checkRoundLease(ctx, m.GetSession(), m.GetLease())
	switch {
	case err != nil:
	case m.GetPath():
		res.Path, err = s.flows.Path(ctx, lease)
	default:
		res.State, err = s.readFlowState(ctx, lease, m)
	}
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(res), nil
}

// readFlowState reads a page of a flow's state. A worker that does not know Since must not get a flow that has
// passed one: it would take the old branch after the new one.
func (s *workerService) readFlowState(ctx context.Context, lease LeaseRef, m *heddlev1.ReadCallsRequest) (*heddlev1.FlowState, error) {
	state, err := s.flows.Read(ctx, lease, m.GetFrom())
	if err != nil {
		return nil, err
	}
	for _, c := range state.GetCalls() {
		if c.GetType() == heddlev1.CallType_CALL_TYPE_SINCE && !m.GetKnowsSince() {
			return nil, fmt.Errorf("%w: the flow has passed %q, which this worker's SDK does not know; upgrade the worker", model.ErrRefused, c.GetName())
		}
	}
	state.MaxBody = int32(min(s.limits.MaxBody, 1<<30))
	state.KeepsNotes = s.flows.KeepsNotes()
	return state, nil
}

// StoreCalls stores what rounds have gathered. One at fault does not keep the others from it.
func (s *workerService) StoreCalls(ctx context.Context, req *connect.Request[heddlev1.StoreCallsRequest]) (*connect.Response[heddlev1.StoreCallsResponse], error) {
	m := req.Msg
	if err := checkSession(m.GetSession()); err != nil {
		return nil, err
	}
	if n := len(m.GetRounds()); n > maxItemsPerCall {
		return nil, wire.Invalid("rounds", "%d rounds are over the limit of %d", n, maxItemsPerCall)
	}
	answers := make([]*heddlev1.StoredRound, len(m.GetRounds()))
	var sound []model.Report
	var places []int
	for i, r := range m.GetRounds() {
		lease, err := s.checkRoundLease(ctx, m.GetSession(), r.GetLease())
		report := model.Report{Job: lease.Job, Lease: lease.ID, Ending: model.EndStored}
		if err == nil && r.GetRound() == nil {
			err = wire.Invalid("round", "is not set")
		}
		if err == nil {
			report.Round, err = s.limits.Round(r.GetRound())
		}
		switch {
		case errors.Is(err, ErrStaleLease):
			answers[i] = &heddlev1.StoredRound{Status: reportStatuses[model.Stale]}
		case err != nil:
			answers[i] = &heddlev1.StoredRound{Status: reportStatuses[model.Invalid], Reason: err.Error()}
		default:
			sound, places = append(sound, report), append(places, i)
		}
	}
	for k, r := range s.completer.Report(ctx, m.GetSession(), sound) {
		a := &heddlev1.StoredRound{Status: reportStatuses[r.Verdict], Reason: r.Reason}
		if r.Round != nil {
			a.Outdated, a.Nodes, a.Stopping, a.Paused = r.Round.MustStop, r.Round.Nodes, r.Round.Stopping, r.Round.Paused
		}
		answers[places[k]] = a
	}
	return connect.NewResponse(&heddlev1.StoreCallsResponse{Rounds: answers}), nil
}

// CancelCalls cancels calls for a round of their flow.
func (s *workerService) CancelCalls(ctx context.Context, req *connect.Request[heddlev1.CancelCallsRequest]) (*connect.Response[heddlev1.CancelCallsResponse], error) {
	lease, err := s.checkRoundLease(ctx, req.Msg.GetSession(), req.Msg.GetLease())
	if err != nil {
		return nil, err
	}
	if n := len(req.Msg.GetNodes()); n > maxLeasesPerCall {
		return nil, wire.Invalid("nodes", "%d nodes are over the limit of %d", n, maxLeasesPerCall)
	}
	var calls []dag.ID
	for _, node := range req.Msg.GetNodes() {
		calls = append(calls, dag.ID(node))
	}
	if err := s.commander.CancelCalls(ctx, lease, calls); err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.CancelCallsResponse{}), nil
}

// checkRoundLease names the lease of a round.
func (s *workerService) checkRoundLease(ctx context.Context, number uint64, held *heddlev1.HeldLease) (LeaseRef, error) {
	if err := checkSession(number); err != nil {
		return LeaseRef{}, err
	}
	job, err := wire.JobFromBytes(held.GetWorkflowId(), held.GetNode())
	if err != nil {
		return LeaseRef{}, wire.Within("lease", err)
	}
	if s.ownership.isForeignSession(ctx, number) {
		return LeaseRef{}, ErrStaleLease
	}
	return LeaseRef{Job: job, ID: held.GetLease(), Session: number}, nil
}
