package api

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/textcut"
	"github.com/heddle-io/heddle/internal/uid"
)

// Retry runs a job again, or what has failed or was cancelled in a batch or a workflow. It can also
// rewind a flow to one of its calls.
func (s *workflowService) Retry(ctx context.Context, req *connect.Request[heddlev1.RetryRequest]) (*connect.Response[heddlev1.RetryResponse], error) {
	repaired, err := s.retry(ctx, s.commander, req.Msg)
	return respond(&heddlev1.RetryResponse{
		Jobs: int32(repaired.Jobs), Notes: repaired.Notes(), Results: repaired.Results, Duplicate: repaired.IsDuplicate, Paused: repaired.IsPaused,
	}, err)
}

// These bound RerunRequest.other_nodes, RetryRequest.other_nodes and RetryRequest.except.
const (
	maxOtherNodes        = 10_000
	maxOtherRetriedNodes = 100_000
	maxExceptedJobs      = 10_000
)

// Rerun repeats a job or a batch that has run, with everything inside and after it.
func (s *workflowService) Rerun(ctx context.Context, req *connect.Request[heddlev1.RerunRequest]) (*connect.Response[heddlev1.RerunResponse], error) {
	return respond(s.rerun(ctx, s.commander, req.Msg))
}

func (s *workflowService) rerun(ctx context.Context, commands Commands, m *heddlev1.RerunRequest) (*heddlev1.RerunResponse, error) {
	args, err := s.limits.Args(m.GetArgs(), m.GetArgsJson())
	if err != nil {
		return nil, err
	}
	if err := checkOtherNodes(m.GetOtherNodes(), maxOtherNodes); err != nil {
		return nil, err
	}
	if len(m.GetOtherNodes()) > 0 && len(args) > 0 {
		return nil, wire.Invalid("other_nodes", "cannot be combined with new arguments; to change arguments, rerun a single job")
	}
	requestID, err := requestIDOf(m)
	if err != nil {
		return nil, err
	}
	ctx, err = withAuditNote(ctx, m)
	if err != nil {
		return nil, err
	}
	id, node, err := s.resolveCommandTarget(ctx, m)
	if err != nil {
		return nil, err
	}
	warnings, err := s.campaigns.checkNewArgs(ctx, uid.Job{Workflow: id, Node: int32(node)}, args)
	if err != nil {
		return nil, err
	}
	repaired, err := commands.Rerun(ctx, id, model.Rerun{
		Nodes: withOtherNodes(node, m.GetOtherNodes()), Args: args, Only: m.GetOnly(), Unstarted: m.GetUnstarted(), RequestID: requestID,
	})
	return &heddlev1.RerunResponse{
		Jobs: int32(repaired.Jobs), Notes: repaired.Notes(), RecipientWarnings: warnings, Duplicate: repaired.IsDuplicate, Paused: repaired.IsPaused,
	}, err
}

// requestIDOf returns the zero ID if the request has none.
func requestIDOf(m interface{ GetRequestId() string }) (uid.Workflow, error) {
	if m.GetRequestId() == "" {
		return uid.Workflow{}, nil
	}
	id, err := wire.WorkflowID("request_id", m.GetRequestId())
	if err != nil || id == (uid.Workflow{}) {
		return id, wire.Invalid("request_id", "%q is not a unique UUID; generate a new one for each request, or omit it", textcut.Excerpt(m.GetRequestId()))
	}
	return id, nil
}

func checkOtherNodes(others []int32, limit int) error {
	switch {
	case len(others) > limit:
		return wire.Invalid("other_nodes", "has %d nodes, but at most %d are allowed; name their batch instead", len(others), limit)
	case len(others) > 0 && slices.Min(others) < 1:
		return wire.Invalid("other_nodes", "has %d, but node numbers start at 1", slices.Min(others))
	}
	return nil
}

// withOtherNodes returns a node followed by some others, each once.
func withOtherNodes(first dag.ID, others []int32) []dag.ID {
	return append([]dag.ID{first}, slices.DeleteFunc(distinctNodes(others), func(id dag.ID) bool { return id == first })...)
}

func distinctNodes(numbers []int32) (nodes []dag.ID) {
	for _, number := range slices.Compact(slices.Sorted(slices.Values(numbers))) {
		nodes = append(nodes, dag.ID(number))
	}
	return nodes
}

var errRecommendedWithOmitted = wire.Invalid("recommended", "cannot be combined with include_omitted; set only one of them")

// maxDespite bounds the names in the field despite.
const maxDespite = 1000

// despiteOf checks the field despite of a request. lease is that of the calling handler, or nil.
func despiteOf(names []string, lease *heddlev1.LeaseRef) (model.Despite, error) {
	despite := model.Despite{Names: names}
	if len(names) > maxDespite {
		return despite, wire.Invalid("despite", "has %d names, but at most %d are allowed; name the jobs' kind or batch instead", len(names), maxDespite)
	}
	for _, name := range names {
		if err := wire.RequiredText("despite", name); err != nil {
			return despite, err
		}
	}
	caller, err := callingJob(lease)
	if caller != nil {
		despite.Caller = *caller
	}
	return despite, err
}

// checkRetry rejects the combinations of options that have no meaning.
func checkRetry(m *heddlev1.RetryRequest) error {
	startsOver := m.GetFresh() || m.GetFromCall() != ""
	switch excepted := len(m.GetExcept()); {
	case excepted > 0 && (m.GetDownstream() || startsOver):
		return wire.Invalid("except", "cannot be combined with downstream, fresh or from_call; set only one of them")
	case excepted > 0 && len(m.GetOtherNodes()) > 0:
		return wire.Invalid("except", "cannot be combined with other_nodes; set only one of them")
	case excepted > maxExceptedJobs:
		return wire.Invalid("except", "has %d jobs, but at most %d are allowed", excepted, maxExceptedJobs)
	case m.GetRecommended() && (m.GetDownstream() || startsOver || excepted > 0):
		return wire.Invalid("recommended", "cannot be combined with downstream, fresh, from_call or except; set only one of them")
	case m.GetRecommended() && m.GetIncludeOmitted():
		return errRecommendedWithOmitted
	case (m.GetSkipInDoubt() || m.GetSkipResolved()) && (startsOver || excepted > 0):
		return wire.Invalid("skip_in_doubt", "and skip_resolved cannot be combined with fresh, from_call or except; omit them")
	}
	return errors.Join(checkOtherNodes(m.GetOtherNodes(), maxOtherRetriedNodes), wire.OptionalText("from_call", m.GetFromCall()))
}

// retry translates a request to a model.Retry, and passes it to commands.
func (s *workflowService) retry(ctx context.Context, commands Commands, m *heddlev1.RetryRequest) (repaired model.Repaired, err error) {
	ctx, err = withAuditNote(ctx, m)
	if err := cmp.Or(err, checkRetry(m)); err != nil {
		return repaired, err
	}
	despite, err := despiteOf(m.GetDespite(), m.GetLease())
	if err != nil {
		return repaired, err
	}
	retry := model.Retry{
		Downstream: m.GetDownstream(), Fresh: m.GetFresh(), Cancel: distinctNodes(m.GetExcept()),
		Recommended: m.GetRecommended(), SkipInDoubt: m.GetSkipInDoubt(), SkipResolved: m.GetSkipResolved(),
		IncludeOmitted: m.GetIncludeOmitted(), Despite: despite,
	}
	retry.RequestID, err = requestIDOf(m)
	if err != nil {
		return repaired, err
	}
	if m.GetFromCall() != "" {
		retry.From = &model.Rewind{Call: m.GetFromCall(), EvenOpen: true}
	}
	id, node, targetErr := s.resolveCommandTarget(ctx, m)
	err = targetErr
	if errors.Is(targetErr, model.ErrNotFound) && retry.Downstream && retry.From == nil && len(m.GetOtherNodes()) == 0 {
		// The path leads to no node, but it may name a call without one, such as a step.
		path, call := s.splitPath(ctx, m.GetWorkflowId(), m.GetPath())
		retry.From = &model.Rewind{Call: call}
		id, node, err = s.resolveTarget(ctx, &heddlev1.RetryRequest{WorkflowId: m.GetWorkflowId(), Path: path, Node: m.GetNode()})
	}
	if err == nil {
		if retry.From != nil {
			auditCallName(ctx, retry.From.Call)
		}
		retry.Nodes = withOtherNodes(node, m.GetOtherNodes())
		repaired, err = commands.Retry(ctx, id, retry)
	}
	if targetErr != nil && errors.Is(err, model.ErrNotFound) {
		return repaired, targetErr
	}
	return repaired, err
}
