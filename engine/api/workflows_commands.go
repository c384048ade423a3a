package api

import (
	"context"
	"errors"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Cancel cancels a node or a whole workflow.
func (s *workflowService) Cancel(ctx context.Context, req *connect.Request[heddlev1.CancelRequest]) (*connect.Response[heddlev1.CancelResponse], error) {
	ctx, err := withAuditNote(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	id, node, err := s.resolveTarget(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	if err := s.commander.Cancel(ctx, id, node, req.Msg.GetForce()); err != nil {
		return nil, err
	}
	if model.PlanOf(ctx) != nil {
		return connect.NewResponse(&heddlev1.CancelResponse{}), nil
	}
	res, err := s.reader.Stopping(ctx, id, node)
	if err != nil { // the cancel is stored all the same
		s.errors.log.WarnContext(ctx, "cannot read what a cancel has left to do", "workflow", id, "error", err)
		res = &heddlev1.CancelResponse{}
	}
	return connect.NewResponse(res), nil
}

// Dismiss declares a job succeeded, replaces an answer that a flow cannot read, or waives undo functions.
func (s *workflowService) Dismiss(ctx context.Context, req *connect.Request[heddlev1.DismissRequest]) (*connect.Response[heddlev1.DismissResponse], error) {
	m := req.Msg
	result, err := s.limits.Result(m.GetResult(), m.GetResultJson())
	if err != nil {
		return nil, err
	}
	if err := wire.Key("step", m.GetStep()); err != nil {
		return nil, err
	}
	ctx, err = withAuditNote(ctx, m)
	if err != nil {
		return nil, err
	}
	id, node, err := s.resolveTarget(ctx, m)
	switch {
	case errors.Is(err, model.ErrNotFound) && m.GetPath() != "" && m.GetStep() == "":
		if inner := s.dismissInsideFlow(ctx, m, result); !errors.Is(inner, model.ErrNotFound) {
			err = inner
		}
	case err != nil:
	case node == dag.Root && !s.isTopLevelFlow(ctx, id):
		err = errNoNode
	default:
		err = s.commander.Dismiss(ctx, id, node, m.GetStep(), result)
	}
	return respond(&heddlev1.DismissResponse{}, err)
}

// dismissInsideFlow dismisses what has no node with a name: a step, or a job of a Map.
func (s *workflowService) dismissInsideFlow(ctx context.Context, m *heddlev1.DismissRequest, result []byte) error {
	around, name := s.splitPath(ctx, m.GetWorkflowId(), m.GetPath())
	id, node, err := s.resolveTarget(ctx, &heddlev1.DismissRequest{WorkflowId: m.GetWorkflowId(), Path: around})
	if err != nil {
		return err
	}
	if name == "" {
		return model.ErrNotFound
	}
	return s.commander.Dismiss(ctx, id, node, name, result)
}

// DismissMark says that somebody has dealt with the mark of a flow.
func (s *workflowService) DismissMark(ctx context.Context, req *connect.Request[heddlev1.DismissMarkRequest]) (*connect.Response[heddlev1.DismissMarkResponse], error) {
	ctx, err := withAuditNote(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	id, node, err := s.resolveTarget(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	return respond(&heddlev1.DismissMarkResponse{}, s.commander.DismissMark(ctx, id, node))
}

// GiveUp ends the hold of a failed node.
func (s *workflowService) GiveUp(ctx context.Context, req *connect.Request[heddlev1.GiveUpRequest]) (*connect.Response[heddlev1.GiveUpResponse], error) {
	ctx, err := withAuditNote(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	id, node, err := s.resolveSingleNode(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	if err := s.commander.GiveUp(ctx, id, node); err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.GiveUpResponse{}), nil
}

// Seal closes an open batch, or an open workflow.
func (s *workflowService) Seal(ctx context.Context, req *connect.Request[heddlev1.SealRequest]) (*connect.Response[heddlev1.SealResponse], error) {
	id, node, err := s.resolveTarget(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	if err := s.commander.Seal(ctx, id, node); err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.SealResponse{}), nil
}

// Pause keeps a workflow from starting anything new.
func (s *workflowService) Pause(ctx context.Context, req *connect.Request[heddlev1.PauseRequest]) (*connect.Response[heddlev1.PauseResponse], error) {
	if err := s.setPaused(ctx, req.Msg.GetWorkflowId(), true); err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.PauseResponse{}), nil
}

// Resume ends a pause.
func (s *workflowService) Resume(ctx context.Context, req *connect.Request[heddlev1.ResumeRequest]) (*connect.Response[heddlev1.ResumeResponse], error) {
	if err := s.setPaused(ctx, req.Msg.GetWorkflowId(), false); err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.ResumeResponse{}), nil
}

func (s *workflowService) setPaused(ctx context.Context, text string, paused bool) error {
	id, err := wire.WorkflowID("workflow_id", text)
	if err != nil {
		return err
	}
	return s.commander.SetPaused(ctx, id, paused)
}

// Delete removes an ended workflow, or all runs of a flow.
func (s *workflowService) Delete(ctx context.Context, req *connect.Request[heddlev1.DeleteRequest]) (*connect.Response[heddlev1.DeleteResponse], error) {
	id, err := wire.WorkflowID("workflow_id", req.Msg.GetWorkflowId())
	if err != nil {
		return nil, err
	}
	if !req.Msg.GetWholeFlow() {
		return respond(&heddlev1.DeleteResponse{Runs: 1}, s.commander.Delete(ctx, id))
	}
	runs, err := s.commander.DeleteFlow(ctx, id)
	return respond(&heddlev1.DeleteResponse{Runs: int32(runs)}, err)
}
