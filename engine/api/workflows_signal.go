package api

import (
	"context"
	"errors"
	"fmt"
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

var errSignalToFlow = fmt.Errorf("%w: a flow takes messages, not signals; use Post, or the command \"heddle post\"", model.ErrRefused)

// Signal ends a node that waits for a signal. The node succeeds with the value, or fails if the request rejects.
func (s *workflowService) Signal(ctx context.Context, req *connect.Request[heddlev1.SignalRequest]) (*connect.Response[heddlev1.SignalResponse], error) {
	m := req.Msg
	signal, err := s.convertSignal(m)
	if err != nil {
		return nil, err
	}
	id, node, err := s.resolveTarget(ctx, m)
	if err == nil && node == dag.Root {
		err = wire.Invalid("path", "is required unless the node field is set; to send a message to a flow, use Post instead")
	}
	if err != nil {
		return nil, s.explainSignalError(ctx, m, err)
	}
	target := uid.Job{Workflow: id, Node: int32(node)}
	if err := s.checkMayReject(ctx, target, signal); err != nil {
		return nil, err
	}
	result, err := s.commander.Signal(ctx, target, signal)
	if errors.Is(err, model.ErrRefused) {
		if job, readErr := s.reader.Job(ctx, target); readErr == nil && strings.HasPrefix(job.GetKind(), flow.Prefix) {
			return nil, errSignalToFlow
		}
	}
	return respond(&heddlev1.SignalResponse{State: result.State, Error: result.Error, NotTaken: result.NotTaken}, err)
}

// checkMayReject asks of a signal that rejects an approval the same rights as Decide does.
func (s *workflowService) checkMayReject(ctx context.Context, target uid.Job, signal model.Signal) error {
	caller := access.From(ctx)
	if signal.Reject == "" || !caller.IsRestricted() {
		return nil
	}
	job, err := s.reader.Job(ctx, target)
	if job.GetKind() != model.KindApproval {
		return err
	}
	if !caller.Role.Includes(access.Operator) {
		return fmt.Errorf("%w: rejecting an approval needs the role operator, but %s has the role %s", model.ErrDenied, caller.Name, caller.Role)
	}
	return s.reach.checkRuns(ctx, forOperators, target.Workflow)
}

func (s *workflowService) convertSignal(m *heddlev1.SignalRequest) (model.Signal, error) {
	value, err := s.limits.Value(m.GetValue(), m.GetValueJson())
	if err != nil {
		return model.Signal{}, err
	}
	if len(value) > 0 && m.GetReject() != "" {
		return model.Signal{}, wire.Invalid("reject", "cannot be combined with a value; set only one of them")
	}
	err = errors.Join(wire.Note("reject", m.GetReject()), wire.OptionalText("signal", m.GetSignal()))
	return model.Signal{Name: m.GetSignal(), Value: value, Reject: m.GetReject()}, err
}

// explainSignalError returns errSignalToFlow if a signal has found no node because the run is a
// flow. Otherwise it returns err.
func (s *workflowService) explainSignalError(ctx context.Context, m *heddlev1.SignalRequest, err error) error {
	id, idErr := wire.WorkflowID("workflow_id", m.GetWorkflowId())
	if idErr != nil {
		return err
	}
	namesNoNode := m.GetPath() == "" && m.GetNode() == 0
	if (namesNoNode || errors.Is(err, model.ErrNotFound)) && s.isTopLevelFlow(ctx, id) {
		return errSignalToFlow
	}
	return err
}
