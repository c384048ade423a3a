package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"connectrpc.com/connect"
	"github.com/google/uuid"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/internal/intake"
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

// mustAnnounceNotes reports whether the answer to a poll has to announce the notes of flows.
func (s *workerService) mustAnnounceNotes(leases []*heddlev1.Lease) bool {
	return slices.ContainsFunc(leases, (*heddlev1.Lease).GetFlow) && s.flows.KeepsNotes()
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

// Post puts a message into the mailbox of a flow, and waits for the reply if asked to.
func (s *workflowService) Post(ctx context.Context, req *connect.Request[heddlev1.PostRequest]) (*connect.Response[heddlev1.PostResponse], error) {
	p, err := s.convertPost(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	posted := s.commander.Post(ctx, p)
	if posted.Err != nil {
		return nil, posted.Err
	}
	res := &heddlev1.PostResponse{WorkflowId: posted.Run.String()}
	if p.Wait > 0 {
		intake.ReleaseMemory(ctx)
		res, err = s.awaitReply(ctx, &p, posted)
		if err != nil {
			return nil, err
		}
	}
	res.Posted, res.Started = posted.Stored, posted.Started
	if posted.Unheard && res.GetState() <= heddlev1.MessageState_MESSAGE_STATE_WAITING {
		s.addAwaitingChild(ctx, uid.Job{Workflow: posted.Run, Node: max(p.To.Node, 1)}, p.Signal, res)
	}
	return connect.NewResponse(res), nil
}

// addAwaitingChild adds the flow inside another that is waiting for a signal, if there is one.
func (s *workflowService) addAwaitingChild(ctx context.Context, outer uid.Job, signal string, res *heddlev1.PostResponse) {
	inner, err := s.pages.AwaitedAt(ctx, outer, signal)
	if err != nil { // the message is stored all the same
		s.errors.log.WarnContext(ctx, "cannot read which flow is waiting for a message", "workflow", outer.Workflow, "error", err)
	}
	res.AwaitedAt, res.AwaitedNode = inner.GetPath(), inner.GetNode()
}

// convertPost checks and converts a message.
func (s *workflowService) convertPost(ctx context.Context, m *heddlev1.PostRequest) (p model.Post, err error) {
	p = model.Post{Key: m.GetUnique(), Signal: m.GetSignal(), ID: m.GetId(), By: access.From(ctx).Name}
	p.Value, err = s.limits.Value(m.GetValue(), m.GetValueJson())
	if err != nil {
		return p, err
	}
	p.Wait, err = wire.Duration("wait", m.GetWait(), maxWait)
	if err != nil {
		return p, err
	}
	if err := errors.Join(wire.CheckKnownFields(m), wire.Text("signal", p.Signal), wire.Key("id", p.ID), wire.Key("unique", p.Key)); err != nil {
		return p, err
	}
	if p.ID == "" {
		p.ID = uuid.NewString()
	}
	inside := m.GetPath() != "" || m.GetNode() != 0
	switch start := m.GetStart(); {
	case start != nil && (m.GetWorkflowId() != "" || p.Key != "" || inside):
		return p, wire.Invalid("start", "is set, but so is workflow_id, unique, path or node; the unique key of start names the flow")
	case start != nil:
		p.Start, err = s.convertStart(start)
		p.Key = start.GetUnique()
		return p, wire.Within("start", err)
	case p.Key != "" && m.GetWorkflowId() != "":
		return p, wire.Invalid("unique", "%q is set, but so is workflow_id; set only one of them", p.Key)
	case p.Key != "" && !inside:
		return p, nil
	case p.Key != "":
		run, _, err := s.reader.Find(ctx, p.Key)
		if err != nil {
			return p, err
		}
		p.Key, m.WorkflowId = "", run.String()
	case m.GetWorkflowId() == "":
		return p, wire.Invalid("workflow_id", "is empty, and so are unique and start; set one of them")
	}
	id, node, err := s.resolveTarget(ctx, m)
	if errors.Is(err, model.ErrNotFound) {
		err = fmt.Errorf("%w; a child flow has a mailbox only once its parent has started it, so check the path, post again later, or post to the parent", err)
	}
	p.To = uid.Job{Workflow: id, Node: int32(node)}
	return p, err
}

// convertStart converts the flow that a message starts if its key is free.
func (s *workflowService) convertStart(m *heddlev1.Submission) (*model.Submission, error) {
	switch {
	case m.GetFlow() == nil:
		return nil, wire.Invalid("flow", "is not set; only a flow has a mailbox")
	case m.GetUnique() == "":
		return nil, wire.Invalid("unique", "is empty; the message goes to the run that holds this key")
	case m.GetOnConflict() > heddlev1.OnConflict_ON_CONFLICT_JOIN:
		return nil, wire.Invalid("on_conflict", "is %s, but the message goes to the run that holds the key; leave it out", m.GetOnConflict())
	}
	sub, err := s.limits.Submission(m)
	return &sub, err
}

// awaitReply reads what has become of a message, until that is final or the time is over.
func (s *workflowService) awaitReply(ctx context.Context, p *model.Post, posted model.Posted) (*heddlev1.PostResponse, error) {
	over := time.NewTimer(p.Wait)
	defer over.Stop()
	run := posted.Run
	sub := s.watcher.Subscribe(run)
	defer func() { sub.Stop() }()
	for last := false; ; {
		res, err := s.flows.MessageState(ctx, posted.Scope, p.Signal, p.ID)
		if err != nil || last || res.GetState() > heddlev1.MessageState_MESSAGE_STATE_RECEIVED {
			return res, err
		}
		if res.GetWorkflowId() != run.String() { // it has moved to the next run
			run, err = wire.WorkflowID("workflow_id", res.GetWorkflowId())
			if err != nil {
				return nil, err
			}
			sub.Stop()
			sub = s.watcher.Subscribe(run)
			continue
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-over.C:
			last = true
		case <-sub.Ended:
		case <-sub.Touched:
		case <-time.After(recheckInterval):
		}
	}
}

// Published returns the state that a flow has published.
func (s *workflowService) Published(ctx context.Context, req *connect.Request[heddlev1.PublishedRequest]) (*connect.Response[heddlev1.PublishedResponse], error) {
	m := req.Msg
	named := &heddlev1.PostRequest{WorkflowId: m.GetWorkflowId(), Path: m.GetPath()}
	if key := m.GetUnique(); key != "" {
		if err := wire.Text("unique", key); err != nil {
			return nil, err
		}
		if m.GetWorkflowId() != "" {
			return nil, wire.Invalid("unique", "%q is set, but so is workflow_id; set only one of them", key)
		}
		run, _, err := s.reader.Find(ctx, key)
		if err != nil {
			return nil, err
		}
		named.WorkflowId = run.String()
	}
	id, node, err := s.resolveTarget(ctx, named)
	if err == nil && node == dag.Root {
		id, err = s.flows.LastRun(ctx, id)
	}
	if err != nil {
		return nil, err
	}
	state, err := s.flows.Published(ctx, uid.Job{Workflow: id, Node: int32(node)})
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.PublishedResponse{WorkflowId: id.String(), Published: state != nil, State: state}), nil
}

// retryFromCall is Retry for a call of a flow. Steps, sleeps and the like have no node, so a path that leads
// to none may still name a call: after the path of its flow, if that has one.
func (s *workflowService) retryFromCall(ctx context.Context, m *heddlev1.RetryRequest) (jobs int, err error) {
	if err := wire.Key("from_call", m.GetFromCall()); err != nil {
		return 0, err
	}
	of, call := &heddlev1.RetryRequest{WorkflowId: m.GetWorkflowId(), Path: m.GetPath(), Node: m.GetNode()}, m.GetFromCall()
	if call == "" {
		of.Path, call = s.splitPath(ctx, m.GetWorkflowId(), m.GetPath())
	}
	id, node, err := s.resolveTarget(ctx, of)
	if err != nil {
		return 0, err
	}
	return s.commander.RetryFrom(ctx, id, node, model.Rewind{Call: call, Downstream: m.GetDownstream(), EvenOpen: m.GetFromCall() != ""})
}
