package api

import (
	"context"
	"errors"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/uid"
)

// Operations applies a command to all jobs that match a filter. It records the caller in the
// context as the author. The id of an operation is a UUID, and so has the type of a workflow's id.
type Operations interface {
	// Count says how many jobs an operation would change.
	Count(ctx context.Context, req *heddlev1.OperationServiceCountRequest) (*heddlev1.OperationServiceCountResponse, error)
	// PlanDelete says what deleting a run would do. With wholeFlow, it covers all runs of its chain.
	PlanDelete(ctx context.Context, id uid.Workflow, wholeFlow bool) (model.Plan, error)
	Start(ctx context.Context, req *heddlev1.OperationServiceStartRequest) (*heddlev1.OperationServiceStartResponse, error)
	Get(ctx context.Context, id uid.Workflow) (*heddlev1.Operation, error)
	List(ctx context.Context, req *heddlev1.OperationServiceListRequest) (*heddlev1.OperationServiceListResponse, error)
	Stop(ctx context.Context, id uid.Workflow) error
}

// operationService implements the OperationService.
type operationService struct {
	operations Operations
	// workflows and jobs carry out the commands that Plan is asked about.
	workflows *workflowService
	jobs      *jobService
}

var _ heddlev1connect.OperationServiceHandler = (*operationService)(nil)

// Count says how many jobs an operation would change.
func (s *operationService) Count(ctx context.Context, req *connect.Request[heddlev1.OperationServiceCountRequest]) (*connect.Response[heddlev1.OperationServiceCountResponse], error) {
	if err := checkStates(req.Msg.GetSelection().GetFilter().GetStates()); err != nil {
		return nil, err
	}
	if _, err := wire.Node("cancelled_node", req.Msg.GetCancelledNode()); err != nil {
		return nil, err
	}
	if err := errors.Join(checkRetryFields(req.Msg), checkMove(ctx, req.Msg.GetAction(), req.Msg.GetMove())); err != nil {
		return nil, err
	}
	if err := wire.OptionalText("signal", req.Msg.GetSignal()); err != nil {
		return nil, err
	}
	res, err := s.operations.Count(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(res), nil
}

// maxTryFirst bounds try_first, the number of jobs that a retry tries before it retries the rest.
const maxTryFirst = 100

// Start stores an operation, which the leader then works through in the background.
func (s *operationService) Start(ctx context.Context, req *connect.Request[heddlev1.OperationServiceStartRequest]) (*connect.Response[heddlev1.OperationServiceStartResponse], error) {
	if err := checkStates(req.Msg.GetSelection().GetFilter().GetStates()); err != nil {
		return nil, err
	}
	if err := wire.Note("note", req.Msg.GetNote()); err != nil {
		return nil, err
	}
	if _, err := wire.WorkflowID("id", req.Msg.GetId()); err != nil {
		return nil, err
	}
	if err := wire.Between("try_first", req.Msg.GetTryFirst(), 0, maxTryFirst); err != nil {
		return nil, err
	}
	if req.Msg.GetTryFirst() > 0 && (req.Msg.GetAction() != heddlev1.Action_ACTION_RETRY || req.Msg.GetDownstream()) {
		return nil, wire.Invalid("try_first", "cannot be combined with downstream, because the downstream jobs would run twice; omit one of them")
	}
	if err := errors.Join(checkRetryFields(req.Msg), s.checkPostFields(req.Msg), checkMove(ctx, req.Msg.GetAction(), req.Msg.GetMove())); err != nil {
		return nil, err
	}
	return respond(s.operations.Start(ctx, req.Msg))
}

// retryFields are the options of a retry that Count and Start share.
type retryFields interface {
	GetAction() heddlev1.Action
	GetFromCall() string
	GetDownstream() bool
	GetRecommended() bool
	GetSkipInDoubt() bool
	GetIncludeOmitted() bool
	GetDespite() []string
	GetSkip() bool
	GetOnly() bool
	GetUnstarted() bool
	GetSelection() *heddlev1.Selection
}

// checkRetryFields checks that the options of a retry fit the action.
func checkRetryFields(m retryFields) error {
	if _, err := despiteOf(m.GetDespite(), nil); err != nil {
		return err
	}
	if err := checkStates(m.GetSelection().GetFoundInStates()); err != nil {
		return err
	}
	switch action, call := m.GetAction(), m.GetFromCall(); {
	case m.GetSkip() && action != heddlev1.Action_ACTION_DISMISS:
		return wire.Invalid("skip", "is set, but the action is %v; use ACTION_DISMISS, or omit it", action)
	case m.GetSkip() && m.GetIncludeOmitted():
		return wire.Invalid("skip", "cannot be combined with include_omitted, because a producer cannot be skipped; set only one of them")
	case (m.GetOnly() || m.GetUnstarted()) && action != heddlev1.Action_ACTION_RERUN:
		return wire.Invalid("only", "or unstarted is set, but the action is %v; use ACTION_RERUN, or omit them", action)
	case (m.GetIncludeOmitted() || len(m.GetDespite()) > 0) && (!model.IsRepair(action) || action == heddlev1.Action_ACTION_RERUN):
		return wire.Invalid("despite", "or include_omitted is set, but the action is %v; use them only for a retry or dismissal", action)
	case m.GetRecommended() && m.GetIncludeOmitted():
		return errRecommendedWithOmitted
	case (m.GetRecommended() || m.GetSkipInDoubt()) && action != heddlev1.Action_ACTION_RETRY:
		return wire.Invalid("recommended", "or skip_in_doubt is set, but the action is %v; use ACTION_RETRY, or omit them", action)
	case m.GetRecommended() && m.GetDownstream():
		return wire.Invalid("recommended", "cannot be combined with downstream; set only one of them")
	case action == heddlev1.Action_ACTION_RETRY_FROM:
		return wire.RequiredText("from_call", call)
	case call != "":
		return wire.Invalid("from_call", "is %q, but the action is %v; use ACTION_RETRY_FROM, or omit it", call, action)
	}
	return nil
}

// checkPostFields checks that a post has a valid signal and value, and that no other action has either.
func (s *operationService) checkPostFields(m *heddlev1.OperationServiceStartRequest) error {
	switch {
	case m.GetAction() == heddlev1.Action_ACTION_POST:
		_, err := s.workflows.limits.Value(nil, m.GetValueJson())
		return errors.Join(wire.RequiredText("signal", m.GetSignal()), wire.MessageHeaders(m.GetHeaders()), err)
	case len(m.GetHeaders()) > 0:
		return wire.Invalid("headers", "are set, but the action is %v; use ACTION_POST, or omit them", m.GetAction())
	case m.GetSignal() != "" || m.GetValueJson() != "":
		return wire.Invalid("signal", "or value_json is set, but the action is %v; use ACTION_POST, or omit them", m.GetAction())
	}
	return nil
}

// Get returns one operation, with how far it has come.
func (s *operationService) Get(ctx context.Context, req *connect.Request[heddlev1.OperationServiceGetRequest]) (*connect.Response[heddlev1.OperationServiceGetResponse], error) {
	id, err := wire.WorkflowID("id", req.Msg.GetId())
	if err != nil {
		return nil, err
	}
	op, err := s.operations.Get(ctx, id)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.OperationServiceGetResponse{Operation: op}), nil
}

// List returns a page of operations.
func (s *operationService) List(ctx context.Context, req *connect.Request[heddlev1.OperationServiceListRequest]) (*connect.Response[heddlev1.OperationServiceListResponse], error) {
	var err error
	req.Msg.PageSize, err = checkPageSize(req.Msg.GetPageSize())
	if err != nil {
		return nil, err
	}
	res, err := s.operations.List(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(res), nil
}

// Stop ends an operation after the group of jobs that it is working on. What it has done stays done.
func (s *operationService) Stop(ctx context.Context, req *connect.Request[heddlev1.OperationServiceStopRequest]) (*connect.Response[heddlev1.OperationServiceStopResponse], error) {
	id, err := wire.WorkflowID("id", req.Msg.GetId())
	if err != nil {
		return nil, err
	}
	if err := s.operations.Stop(ctx, id); err != nil {
		return nil, err
	}
	res := &heddlev1.OperationServiceStopResponse{}
	if op, err := s.operations.Get(ctx, id); err == nil && !op.GetStopRequested() { // the stop is stored even if this read fails
		res.TooLate = "it had already finished"
	}
	return connect.NewResponse(res), nil
}
