package api

import (
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect"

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
	post, err := s.convertPost(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	posted := s.commander.Post(ctx, post)
	if posted.Err != nil {
		return nil, posted.Err
	}
	auditChange(ctx, req.Msg, posted.Run)
	res := &heddlev1.PostResponse{WorkflowId: posted.Run.String()}
	if post.Wait > 0 {
		intake.ReleaseMemory(ctx)
		res, err = s.awaitReply(ctx, &post, posted)
		if err != nil {
			return nil, err
		}
	}
	res.Posted = posted.Stored
	res.Started = posted.Started
	isUnread := res.GetState() <= heddlev1.MessageState_MESSAGE_STATE_WAITING
	if posted.MayBeForChild && isUnread {
		s.addAwaitingChild(ctx, uid.Job{Workflow: posted.Run, Node: max(post.To.Node, 1)}, post.Signal, res)
	}
	return connect.NewResponse(res), nil
}

// addAwaitingChild helps a sender whose message has gone to a flow that is not waiting for its signal.
// If a child of that flow is waiting for it, the response names the child.
func (s *workflowService) addAwaitingChild(ctx context.Context, outer uid.Job, signal string, res *heddlev1.PostResponse) {
	inner, err := s.views.AwaitedAt(ctx, outer, signal)
	if err != nil { // the message is stored all the same
		s.errors.log.WarnContext(ctx, "cannot read which flow is waiting for a message", "workflow", outer.Workflow, "error", err)
	}
	res.AwaitedAt = inner.GetPath()
	res.AwaitedNode = inner.GetNode()
}

// convertPost checks and converts a message, and finds out which flow it is for.
func (s *workflowService) convertPost(ctx context.Context, m *heddlev1.PostRequest) (post model.Post, err error) {
	post, err = s.limits.Message(m)
	if err != nil {
		return post, err
	}
	post.By = access.From(ctx).Name
	post.Sender = restrictionOf(ctx)
	post.Wait, err = wire.Duration("wait", m.GetWait(), maxWait)
	if err != nil {
		return post, err
	}
	err = s.setRecipient(ctx, m, &post)
	return post, err
}

// setRecipient sets which flow gets a message. A request names it in one of three ways: by the id
// of its run, by its unique key, or by a submission that starts it if its key is free. With the
// first two, a path or a number may name a flow inside that run.
func (s *workflowService) setRecipient(ctx context.Context, m *heddlev1.PostRequest, post *model.Post) (err error) {
	namesInnerFlow := m.GetPath() != "" || m.GetNode() != 0
	switch start := m.GetStart(); {
	case start != nil && (m.GetWorkflowId() != "" || post.Key != "" || namesInnerFlow):
		return wire.Invalid("start", "cannot be combined with workflow_id, unique, path or node; omit those fields, because the unique key in start already identifies the flow")
	case start != nil:
		if err := scopedCallerOf(ctx, s.limits).confineSubmission(start); err != nil {
			return err
		}
		post.Start, err = s.limits.FlowToStart(start, post.Sender)
		post.Key = start.GetUnique()
		return wire.Within("start", err)
	case post.Key != "" && m.GetWorkflowId() != "":
		return wire.Invalid("unique", "%q cannot be combined with workflow_id; set only one of them", post.Key)
	case post.Key != "" && !namesInnerFlow:
		return nil // the store finds the run when it stores the message
	case post.Key != "":
		// A path can only be resolved in a known run, so the key is replaced by that run's id.
		run, _, err := s.reach.findRun(ctx, post.Key)
		if err != nil {
			return err
		}
		post.Key = ""
		m.WorkflowId = run.String()
	case m.GetWorkflowId() == "":
		return wire.Invalid("workflow_id", "is required unless the field \"unique\" or \"start\" is set")
	}
	id, node, err := s.resolveTargetInReach(ctx, forOperatorsAndSubmitters, m)
	if errors.Is(err, model.ErrNotFound) {
		err = fmt.Errorf("%w; a child flow has a mailbox only once its parent has started it, so check the path, post again later, or post to the parent", err)
	}
	post.To = uid.Job{Workflow: id, Node: int32(node)}
	return err
}

// Published returns the state that a flow has published.
func (s *workflowService) Published(ctx context.Context, req *connect.Request[heddlev1.PublishedRequest]) (*connect.Response[heddlev1.PublishedResponse], error) {
	m := req.Msg
	target := &heddlev1.PostRequest{WorkflowId: m.GetWorkflowId(), Path: m.GetPath()}
	if key := m.GetUnique(); key != "" {
		if err := wire.RequiredText("unique", key); err != nil {
			return nil, err
		}
		if m.GetWorkflowId() != "" {
			return nil, wire.Invalid("unique", "%q cannot be combined with workflow_id; set only one of them", key)
		}
		run, _, err := s.reach.findRun(ctx, key)
		if err != nil {
			return nil, err
		}
		target.WorkflowId = run.String()
	}
	id, node, err := s.resolveTargetInReach(ctx, forViewersAndSubmitters, target)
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
