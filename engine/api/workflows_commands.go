package api

import (
	"context"
	"errors"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// nodeRequest are the requests that name a node of a workflow.
type nodeRequest interface {
	GetWorkflowId() string
	GetPath() string
	GetNode() int32
}

// resolveTarget finds what a command is about: by path, by number, or the whole
// workflow.
func (s *workflowService) resolveTarget(ctx context.Context, m nodeRequest) (uid.Workflow, dag.ID, error) {
	id, err := wire.WorkflowID("workflow_id", m.GetWorkflowId())
	if err != nil {
		return id, 0, err
	}
	node, err := wire.Node("node", m.GetNode())
	if err != nil || m.GetPath() == "" {
		return id, node, err
	}
	if node != dag.Root {
		return id, 0, wire.Invalid("node", "%d is set, but so is path, %q; set only one of them", node, m.GetPath())
	}
	if err := wire.Path("path", m.GetPath()); err != nil {
		return id, 0, err
	}
	node, _, err = s.reader.Resolve(ctx, id, dag.Root, m.GetPath())
	return id, node, err
}

var errNoNode = wire.Invalid("path", "is empty, and node is 0; set one of them")

// resolveSingleNode is target for commands that need a single node. That of a lone job is 1.
func (s *workflowService) resolveSingleNode(ctx context.Context, m nodeRequest) (uid.Workflow, dag.ID, error) {
	id, node, err := s.resolveTarget(ctx, m)
	if err == nil && node == dag.Root {
		err = errNoNode
	}
	return id, node, err
}

// withAuditNote has the note of a command go with its caller, down to the audit.
func withAuditNote(ctx context.Context, m interface{ GetNote() string }) (context.Context, error) {
	return access.WithNote(ctx, m.GetNote()), wire.Note("note", m.GetNote())
}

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

// Retry takes outcomes back.
func (s *workflowService) Retry(ctx context.Context, req *connect.Request[heddlev1.RetryRequest]) (*connect.Response[heddlev1.RetryResponse], error) {
	ctx, err := withAuditNote(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	m, jobs := req.Msg, 0
	id, node, err := s.resolveTarget(ctx, m)
	switch {
	case len(m.GetExcept()) > 0:
		if err == nil {
			jobs, err = s.retryExcept(ctx, id, node, m)
		}
	case m.GetFromCall() != "":
		jobs, err = s.retryFromCall(ctx, m)
	case errors.Is(err, model.ErrNotFound) && m.GetDownstream():
		if n, failed := s.retryFromCall(ctx, m); !errors.Is(failed, model.ErrNotFound) {
			jobs, err = n, failed
		}
	case err == nil:
		jobs, err = s.commander.Retry(ctx, id, node, m.GetDownstream(), m.GetFresh())
	}
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.RetryResponse{Jobs: int32(jobs)}), nil
}

// maxExceptedJobs bounds the jobs that a retry leaves out.
const maxExceptedJobs = 10_000

func (s *workflowService) retryExcept(ctx context.Context, id uid.Workflow, node dag.ID, m *heddlev1.RetryRequest) (jobs int, err error) {
	switch n := len(m.GetExcept()); {
	case m.GetDownstream() || m.GetFresh() || m.GetFromCall() != "":
		return 0, wire.Invalid("except", "is set, but so is downstream, fresh or from_call; set only one of them")
	case n > maxExceptedJobs:
		return 0, wire.Invalid("except", "has %d jobs, but at most %d are allowed", n, maxExceptedJobs)
	}
	var except []dag.ID
	for _, job := range slices.Compact(slices.Sorted(slices.Values(m.GetExcept()))) {
		except = append(except, dag.ID(job))
	}
	return s.commander.RetryExcept(ctx, id, node, except)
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

// splitPath splits a path after the last node that it leads through. The name of a step may contain slashes.
func (s *workflowService) splitPath(ctx context.Context, workflow, path string) (around, name string) {
	name = path
	for i := range path {
		if path[i] != '/' {
			continue
		}
		if _, _, err := s.resolveTarget(ctx, &heddlev1.RetryRequest{WorkflowId: workflow, Path: path[:i]}); err != nil {
			break
		}
		around, name = path[:i], path[i+1:]
	}
	return around, name
}

// isTopLevelFlow reports whether a run is a flow that was submitted alone.
func (s *workflowService) isTopLevelFlow(ctx context.Context, id uid.Workflow) bool {
	w, err := s.reader.Workflow(ctx, id)
	return err == nil && w.GetFlow()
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

// Signal ends a node that waits for one.
func (s *workflowService) Signal(ctx context.Context, req *connect.Request[heddlev1.SignalRequest]) (*connect.Response[heddlev1.SignalResponse], error) {
	m := req.Msg
	value, err := s.limits.Value(m.GetValue(), m.GetValueJson())
	if err == nil && len(value) > 0 && m.GetReject() != "" {
		err = wire.Invalid("reject", "is set, but so is the value; set only one of them")
	}
	if err == nil {
		err = errors.Join(wire.Note("reject", m.GetReject()), wire.Key("signal", m.GetSignal()))
	}
	if err != nil {
		return nil, err
	}
	id, node, err := s.resolveTarget(ctx, m)
	if err == nil && node == dag.Root {
		err = wire.Invalid("path", "is empty, and node is 0; set one of them, or use Post to send a message to a flow")
	}
	if err != nil {
		return nil, s.explainSignalError(ctx, m, err)
	}
	a, err := s.commander.Signal(ctx, uid.Job{Workflow: id, Node: int32(node)}, model.Signal{Name: m.GetSignal(), Value: value, Reject: m.GetReject()})
	if errors.Is(err, model.ErrRefused) {
		if j, unread := s.reader.Job(ctx, uid.Job{Workflow: id, Node: int32(node)}); unread == nil && strings.HasPrefix(j.GetKind(), flow.Prefix) {
			return nil, errSignalToFlow
		}
	}
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.SignalResponse{State: a.State, Error: a.Error, NotTaken: a.NotTaken}), nil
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
