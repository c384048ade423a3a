package api

import (
	"context"
	"errors"
	"fmt"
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
