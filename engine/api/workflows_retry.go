package api

import (
	"context"
	"errors"
	"slices"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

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
