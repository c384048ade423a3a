package api

import (
	"cmp"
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

// Cancel cancels a node or a whole workflow. The response says which flows have yet to undo their work, and which run starts next.
func (s *workflowService) Cancel(ctx context.Context, req *connect.Request[heddlev1.CancelRequest]) (*connect.Response[heddlev1.CancelResponse], error) {
	cancelled, err := s.cancel(ctx, s.commander, req.Msg)
	if err != nil {
		return nil, err
	}
	res, err := s.reader.Stopping(ctx, cancelled.id, cancelled.node)
	if err != nil { // the cancel is stored all the same
		s.errors.log.WarnContext(ctx, "cannot list the jobs that are still stopping after a cancellation", "workflow", cancelled.id, "error", err)
		res = &heddlev1.CancelResponse{}
	}
	res.Notes, res.TooLate, res.RunningJobs = cancelled.Queued.Notes(), cancelled.TooLate, int32(cancelled.RunningJobs)
	return connect.NewResponse(res), nil
}

// cancellation is a cancelled node, and what the cancel has done.
type cancellation struct {
	id   uid.Workflow
	node dag.ID
	model.Cancelled
}

func (s *workflowService) cancel(ctx context.Context, commands Commands, m *heddlev1.CancelRequest) (c cancellation, err error) {
	ctx, err = withAuditNote(ctx, m)
	if err != nil {
		return c, err
	}
	c.id, c.node, err = s.resolveCommandTarget(ctx, m)
	if err == nil && m.GetForce() {
		err = s.refuseForceOnKeeper(ctx, c.id)
	}
	if err == nil {
		c.Cancelled, err = commands.Cancel(ctx, c.id, c.node, m.GetForce())
	}
	return c, err
}

// refuseForceOnKeeper protects the holders of a lock. Force still ends a keeper that a plain cancel could not end.
func (s *workflowService) refuseForceOnKeeper(ctx context.Context, id uid.Workflow) error {
	if keepsLock, err := s.views.KeepsLock(ctx, id); !keepsLock {
		return err
	}
	return fmt.Errorf("%w: this run is the keeper of a lock, and a new keeper would grant the lock while it is still held; "+
		"cancel it without force, which waits for the holders", model.ErrRefused)
}

// Dismiss declares a job succeeded, replaces an answer that a flow cannot read, or waives undo functions.
func (s *workflowService) Dismiss(ctx context.Context, req *connect.Request[heddlev1.DismissRequest]) (*connect.Response[heddlev1.DismissResponse], error) {
	return respond(s.dismiss(ctx, s.commander, req.Msg))
}

func (s *workflowService) dismiss(ctx context.Context, commands Commands, m *heddlev1.DismissRequest) (*heddlev1.DismissResponse, error) {
	result, err := s.limits.Result(m.GetResult(), m.GetResultJson())
	if err != nil {
		return nil, err
	}
	if m.GetSkip() && (len(result) > 0 || m.GetStep() != "") {
		return nil, wire.Invalid("skip", "cannot be combined with a result or a step, because only a job can be skipped, and it then has no result; set only one of them")
	}
	despite, err := despiteOf(m.GetDespite(), m.GetLease())
	if err := cmp.Or(err, wire.OptionalText("step", m.GetStep())); err != nil {
		return nil, err
	}
	ctx, err = withAuditNote(ctx, m)
	if err != nil {
		return nil, err
	}
	id, node, err := s.resolveCommandTarget(ctx, m)
	if errors.Is(err, model.ErrNotFound) && m.GetPath() != "" && m.GetStep() == "" && !m.GetSkip() {
		// The path leads to no node, but it may name something inside a flow. If it does not, the
		// first error is the better one, since it names the whole path.
		insideErr := s.dismissInsideFlow(ctx, commands, m, model.Dismissal{Result: result, Despite: despite})
		if !errors.Is(insideErr, model.ErrNotFound) {
			return &heddlev1.DismissResponse{}, insideErr
		}
	}
	if err != nil {
		return nil, err
	}
	if node == dag.Root && !m.GetSkip() && !s.isTopLevelFlow(ctx, id) {
		return nil, errNoNode
	}
	findings, err := commands.Dismiss(ctx, id, model.Dismissal{Node: node, Inside: m.GetStep(), Result: result, Despite: despite, Skip: m.GetSkip()})
	return &heddlev1.DismissResponse{Notes: append(findings.BranchNotes(), findings.Continuations.Notes()...)}, err
}

// dismissInsideFlow dismisses something that has no named node of its own: a step of a flow, or a
// job of a Map. The end of the request's path names it.
func (s *workflowService) dismissInsideFlow(ctx context.Context, commands Commands, m *heddlev1.DismissRequest, dismissal model.Dismissal) error {
	nodePath, name := s.splitPath(ctx, m.GetWorkflowId(), m.GetPath())
	id, node, err := s.resolveTarget(ctx, &heddlev1.DismissRequest{WorkflowId: m.GetWorkflowId(), Path: nodePath})
	if err != nil {
		return err
	}
	if name == "" {
		return model.ErrNotFound
	}
	auditCallName(ctx, name)
	dismissal.Node, dismissal.Inside = node, name
	_, err = commands.Dismiss(ctx, id, dismissal)
	return err
}

// DismissMark records that somebody has dealt with the open mark of a flow.
func (s *workflowService) DismissMark(ctx context.Context, req *connect.Request[heddlev1.DismissMarkRequest]) (*connect.Response[heddlev1.DismissMarkResponse], error) {
	return respond(s.dismissMark(ctx, s.commander, req.Msg))
}

func (s *workflowService) dismissMark(ctx context.Context, commands Commands, m *heddlev1.DismissMarkRequest) (*heddlev1.DismissMarkResponse, error) {
	ctx, err := withAuditNote(ctx, m)
	if err != nil {
		return nil, err
	}
	id, node, err := s.resolveTarget(ctx, m)
	if err != nil {
		return nil, err
	}
	return &heddlev1.DismissMarkResponse{}, commands.DismissMark(ctx, id, node)
}

// GiveUp makes the failure of a node with HoldOnFailure final. Its continuations no longer wait for a retry.
func (s *workflowService) GiveUp(ctx context.Context, req *connect.Request[heddlev1.GiveUpRequest]) (*connect.Response[heddlev1.GiveUpResponse], error) {
	node, err := s.giveUp(ctx, s.commander, req.Msg)
	if err != nil {
		return nil, err
	}
	notes, err := s.notesAfterGiveUp(ctx, node)
	if err != nil { // the give-up is stored all the same
		s.errors.log.WarnContext(ctx, "cannot read the state of a run after a give-up", "workflow", node.Workflow, "error", err)
		notes = append(notes, "The command has taken effect, but the engine could not check whether the run is still on hold. Check the run.")
	}
	return connect.NewResponse(&heddlev1.GiveUpResponse{Notes: notes}), nil
}

func (s *workflowService) giveUp(ctx context.Context, commands Commands, m *heddlev1.GiveUpRequest) (uid.Job, error) {
	ctx, err := withAuditNote(ctx, m)
	if err != nil {
		return uid.Job{}, err
	}
	id, node, err := s.resolveTarget(ctx, m)
	if err != nil {
		return uid.Job{}, err
	}
	return uid.Job{Workflow: id, Node: int32(node)}, commands.GiveUp(ctx, id, node)
}

// notesAfterGiveUp says where a give-up has done less than its caller may expect.
func (s *workflowService) notesAfterGiveUp(ctx context.Context, node uid.Job) (notes []string, err error) {
	switch now, err := s.reader.NodeState(ctx, node.Workflow, dag.ID(node.Node)); {
	case err != nil:
		return nil, err
	case now.GetState() == heddlev1.State_STATE_SUCCEEDED:
		notes = append(notes, "It has succeeded, so no work was skipped.")
	case !hasEnded(now.GetState()):
		notes = append(notes, "It has not failed. Its hold was removed, so the work after it will not wait for a repair if it fails.")
	}
	isOnHold, err := s.views.RunsOnHold(ctx, []uid.Workflow{node.Workflow})
	if isOnHold[node.Workflow] {
		notes = append(notes, "The run is still on hold, and is still listed as a problem. To end the hold, retry or resolve (give up) the batch or job that is on hold.")
	}
	return notes, err
}

// Seal says that an open batch or workflow gets no more members, so that it can end.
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

// Pause keeps the jobs of a workflow from starting. Running jobs continue.
func (s *workflowService) Pause(ctx context.Context, req *connect.Request[heddlev1.PauseRequest]) (*connect.Response[heddlev1.PauseResponse], error) {
	if err := s.setPaused(ctx, req.Msg.GetWorkflowId(), true); err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.PauseResponse{}), nil
}

// Resume ends the pause of a workflow.
func (s *workflowService) Resume(ctx context.Context, req *connect.Request[heddlev1.ResumeRequest]) (*connect.Response[heddlev1.ResumeResponse], error) {
	if err := s.setPaused(ctx, req.Msg.GetWorkflowId(), false); err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.ResumeResponse{}), nil
}

func (s *workflowService) setPaused(ctx context.Context, workflowID string, paused bool) error {
	id, err := wire.WorkflowID("workflow_id", workflowID)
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
