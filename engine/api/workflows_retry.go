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

// Retry runs a job again, or what has failed or was cancelled in a batch or a workflow. It can also
// rewind a flow to one of its calls.
func (s *workflowService) Retry(ctx context.Context, req *connect.Request[heddlev1.RetryRequest]) (*connect.Response[heddlev1.RetryResponse], error) {
	ctx, err := withAuditNote(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	var findings model.RetryFindings
	jobs, err := s.retry(model.WithRetryFindings(ctx, &findings), req.Msg)
	return respond(&heddlev1.RetryResponse{Jobs: int32(jobs), Notes: findings.Notes()}, err)
}

// maxOtherNodes bounds RerunRequest.other_nodes.
const maxOtherNodes = 10_000

// Rerun repeats a job or a batch that has run, with everything inside and after it.
func (s *workflowService) Rerun(ctx context.Context, req *connect.Request[heddlev1.RerunRequest]) (*connect.Response[heddlev1.RerunResponse], error) {
	m := req.Msg
	args, err := s.limits.Args(m.GetArgs(), m.GetArgsJson())
	if err != nil {
		return nil, err
	}
	switch others := m.GetOtherNodes(); {
	case len(others) > maxOtherNodes:
		return nil, wire.Invalid("other_nodes", "has %d nodes, but at most %d are allowed; name their batch instead", len(others), maxOtherNodes)
	case len(others) > 0 && slices.Min(others) < 1:
		return nil, wire.Invalid("other_nodes", "has %d, but node numbers start at 1", slices.Min(others))
	case len(others) > 0 && len(args) > 0:
		return nil, wire.Invalid("other_nodes", "cannot be combined with new arguments; to change arguments, rerun a single job")
	}
	ctx, err = withAuditNote(ctx, m)
	if err != nil {
		return nil, err
	}
	id, node, err := s.resolveTarget(ctx, m)
	if err != nil {
		return nil, err
	}
	nodes := []dag.ID{node}
	for _, other := range slices.Compact(slices.Sorted(slices.Values(m.GetOtherNodes()))) {
		if dag.ID(other) != node {
			nodes = append(nodes, dag.ID(other))
		}
	}
	var findings model.RetryFindings
	jobs, err := s.commander.Rerun(model.WithRetryFindings(ctx, &findings), id, nodes, args)
	return respond(&heddlev1.RerunResponse{Jobs: int32(jobs), Notes: findings.Notes()}, err)
}

// retry chooses the sort of retry that a request asks for, and returns how many jobs run again.
func (s *workflowService) retry(ctx context.Context, m *heddlev1.RetryRequest) (jobs int, err error) {
	id, node, targetErr := s.resolveTarget(ctx, m)
	switch {
	case len(m.GetExcept()) > 0:
		if targetErr != nil {
			return 0, targetErr
		}
		return s.retryExcept(ctx, id, node, m)
	case m.GetFromCall() != "":
		return s.retryFromCall(ctx, m)
	case errors.Is(targetErr, model.ErrNotFound) && m.GetDownstream():
		// The path leads to no node, but it may name a call without one, such as a step.
		jobs, err = s.retryFromCall(ctx, m)
		if errors.Is(err, model.ErrNotFound) {
			return 0, targetErr
		}
		return jobs, err
	case targetErr != nil:
		return 0, targetErr
	}
	return s.commander.Retry(ctx, id, node, m.GetDownstream(), m.GetFresh())
}

// maxExceptedJobs bounds the list of jobs that a retry must not run again.
const maxExceptedJobs = 10_000

// retryExcept retries a batch or a workflow without the jobs that the request lists.
func (s *workflowService) retryExcept(ctx context.Context, id uid.Workflow, node dag.ID, m *heddlev1.RetryRequest) (jobs int, err error) {
	switch n := len(m.GetExcept()); {
	case m.GetDownstream() || m.GetFresh() || m.GetFromCall() != "":
		return 0, wire.Invalid("except", "cannot be combined with downstream, fresh or from_call; set only one of them")
	case n > maxExceptedJobs:
		return 0, wire.Invalid("except", "has %d jobs, but at most %d are allowed", n, maxExceptedJobs)
	}
	var except []dag.ID
	for _, job := range slices.Compact(slices.Sorted(slices.Values(m.GetExcept()))) {
		except = append(except, dag.ID(job))
	}
	return s.commander.RetryExcept(ctx, id, node, except)
}

// retryFromCall makes a flow forget a call and all later ones, and run again. The request names the
// call in from_call, or at the end of its path. Only the first way also works for an open flow.
func (s *workflowService) retryFromCall(ctx context.Context, m *heddlev1.RetryRequest) (jobs int, err error) {
	if err := wire.OptionalText("from_call", m.GetFromCall()); err != nil {
		return 0, err
	}
	target := &heddlev1.RetryRequest{WorkflowId: m.GetWorkflowId(), Path: m.GetPath(), Node: m.GetNode()}
	call := m.GetFromCall()
	if call == "" {
		target.Path, call = s.splitPath(ctx, m.GetWorkflowId(), m.GetPath())
	}
	id, node, err := s.resolveTarget(ctx, target)
	if err != nil {
		return 0, err
	}
	auditCallName(ctx, call)
	return s.commander.RetryFrom(ctx, id, node, model.Rewind{Call: call, Downstream: m.GetDownstream(), EvenOpen: m.GetFromCall() != ""})
}
