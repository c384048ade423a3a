package api

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

var errSignalToFlow = fmt.Errorf("%w: a flow takes messages, not signals; use Post, or the command \"heddle post\"", model.ErrRefused)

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

// explainSignalError explains why a signal has found no node, if that is because its run is a flow.
func (s *workflowService) explainSignalError(ctx context.Context, m *heddlev1.SignalRequest, err error) error {
	id, invalid := wire.WorkflowID("workflow_id", m.GetWorkflowId())
	if invalid != nil || !errors.Is(err, model.ErrNotFound) && (m.GetPath() != "" || m.GetNode() != 0) {
		return err
	}
	if w, unread := s.reader.Workflow(ctx, id); unread == nil && w.GetFlow() {
		return errSignalToFlow
	}
	return err
}
