package api

import (
	"context"
	"fmt"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// jobService implements the JobService.
type jobService struct {
	limits          wire.Limits
	reader          Reader
	views           Views
	backlogs        Backlogs
	scheduler       Scheduler
	commander       Commander
	schedules       Schedules
	campaigns       *campaigns
	waitingHandlers *waitingHandlers // shared with the workflowService, whose Wait fills it
}

var _ heddlev1connect.JobServiceHandler = (*jobService)(nil)

// Get returns one job.
func (s *jobService) Get(ctx context.Context, req *connect.Request[heddlev1.JobServiceGetRequest]) (*connect.Response[heddlev1.JobServiceGetResponse], error) {
	id, err := wire.JobID("id", req.Msg.GetId())
	if err != nil {
		return nil, err
	}
	job, err := s.reader.Job(ctx, id)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.JobServiceGetResponse{Job: job}), nil
}

// List returns a page of the jobs that match a filter.
func (s *jobService) List(ctx context.Context, req *connect.Request[heddlev1.JobServiceListRequest]) (*connect.Response[heddlev1.JobServiceListResponse], error) {
	m := req.Msg
	var err error
	m.PageSize, err = checkPageSize(m.GetPageSize())
	if err != nil {
		return nil, err
	}
	if err := checkStates(m.GetStates()); err != nil {
		return nil, err
	}
	if err := wire.OptionalText("kind", m.GetKind()); err != nil {
		return nil, err
	}
	if err := wire.OptionalText("queue", m.GetQueue()); err != nil {
		return nil, err
	}
	if m.GetWorkflowId() != "" {
		if _, err := wire.WorkflowID("workflow_id", m.GetWorkflowId()); err != nil {
			return nil, err
		}
	}
	if err := checkStates(m.GetFilter().GetStates()); err != nil {
		return nil, err
	}
	return respondFrom(ctx, req, s.reader.Jobs)
}

// Groups counts the jobs that match a filter by kind, queue, error or state.
func (s *jobService) Groups(ctx context.Context, req *connect.Request[heddlev1.JobServiceGroupsRequest]) (*connect.Response[heddlev1.JobServiceGroupsResponse], error) {
	if err := checkStates(req.Msg.GetFilter().GetStates()); err != nil {
		return nil, err
	}
	return respondFrom(ctx, req, s.views.JobGroups)
}

// timesTokenPrefix begins the page tokens of Keys once it has come to the times of schedules.
const timesTokenPrefix = "times/"

// Keys lists the idempotency keys of jobs and their steps. For a restore, the times of schedules follow on pages of their own.
func (s *jobService) Keys(ctx context.Context, req *connect.Request[heddlev1.JobServiceKeysRequest]) (*connect.Response[heddlev1.JobServiceKeysResponse], error) {
	if err := checkStates(req.Msg.GetFilter().GetStates()); err != nil {
		return nil, err
	}
	filter := req.Msg.GetFilter()
	token, isAtTimes := strings.CutPrefix(req.Msg.GetPageToken(), timesTokenPrefix)
	if isAtTimes {
		page, err := s.schedules.KeysOfTimes(ctx, filter, token)
		if page.GetNextPageToken() != "" {
			page.NextPageToken = timesTokenPrefix + page.GetNextPageToken()
		}
		return respond(page, err)
	}
	page, err := s.views.IdempotencyKeys(ctx, req.Msg)
	if err == nil && page.GetNextPageToken() == "" && filter.GetOpenAt() != nil {
		page.NextPageToken = timesTokenPrefix
	}
	return respond(page, err)
}

// Relatives returns the parents and the continuations of a node.
func (s *jobService) Relatives(ctx context.Context, req *connect.Request[heddlev1.JobServiceRelativesRequest]) (*connect.Response[heddlev1.JobServiceRelativesResponse], error) {
	id, err := wire.JobID("id", req.Msg.GetId())
	if err != nil {
		return nil, err
	}
	res, err := s.views.Relatives(ctx, id)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(res), nil
}

// RunNow makes a scheduled or retryable job due.
func (s *jobService) RunNow(ctx context.Context, req *connect.Request[heddlev1.JobServiceRunNowRequest]) (*connect.Response[heddlev1.JobServiceRunNowResponse], error) {
	return respond(s.runNow(ctx, s.commander, req.Msg))
}

func (s *jobService) runNow(ctx context.Context, commands Commands, m *heddlev1.JobServiceRunNowRequest) (*heddlev1.JobServiceRunNowResponse, error) {
	id, err := wire.JobID("id", m.GetId())
	if err != nil {
		return nil, err
	}
	// A wait is due when its time limit is over, so making it due would end it without its signal.
	job, err := s.reader.Job(ctx, id)
	if err == nil && job.GetTarget() != nil && !hasEnded(job.GetState()) {
		return nil, fmt.Errorf("%w: the node is waiting for another run, not for a scheduled time; to continue without that run, cancel this wait node and then dismiss it (count it as succeeded)", model.ErrRefused)
	}
	if err == nil && waitsForSignalOrDecision(job) {
		return nil, fmt.Errorf("%w: the node is waiting for a signal or an approval, not for a scheduled time; send its signal, approve it or reject it", model.ErrRefused)
	}
	return &heddlev1.JobServiceRunNowResponse{}, commands.RunNow(ctx, id)
}

func waitsForSignalOrDecision(job *heddlev1.Job) bool {
	return (job.GetKind() == model.KindSignal || job.GetKind() == model.KindApproval) && !hasEnded(job.GetState())
}

// RetryWith retries a job with other arguments.
func (s *jobService) RetryWith(ctx context.Context, req *connect.Request[heddlev1.JobServiceRetryWithRequest]) (*connect.Response[heddlev1.JobServiceRetryWithResponse], error) {
	return respond(s.retryWith(ctx, s.commander, req.Msg))
}

func (s *jobService) retryWith(ctx context.Context, commands Commands, m *heddlev1.JobServiceRetryWithRequest) (*heddlev1.JobServiceRetryWithResponse, error) {
	id, err := wire.JobID("id", m.GetId())
	if err != nil {
		return nil, err
	}
	args, err := s.limits.Args(m.GetArgs(), m.GetArgsJson())
	if err != nil {
		return nil, err
	}
	if len(args) == 0 {
		return nil, wire.Invalid("args_json", "is empty; give the new arguments, or use WorkflowService/Retry to keep the old ones")
	}
	requestID, err := requestIDOf(m)
	if err != nil {
		return nil, err
	}
	despite, err := despiteOf(m.GetDespite(), nil)
	if err != nil {
		return nil, err
	}
	ctx, err = withAuditNote(ctx, m)
	if err != nil {
		return nil, err
	}
	if job, err := s.reader.Job(ctx, id); err == nil && job.GetQueue() == "" { // only a wait has no queue
		return nil, fmt.Errorf("%w: the node is a wait (such as a signal wait or a timer), so it has no arguments to change; retry it without new arguments", model.ErrRefused)
	}
	warnings, err := s.campaigns.checkNewArgs(ctx, id, args)
	if err != nil {
		return nil, err
	}
	findings, err := commands.Retry(ctx, id.Workflow, model.Retry{Nodes: []dag.ID{dag.ID(id.Node)}, Args: args, Fresh: m.GetFresh(), Despite: despite, RequestID: requestID})
	return &heddlev1.JobServiceRetryWithResponse{Notes: findings.Notes(), RecipientWarnings: warnings, Duplicate: findings.IsDuplicate, Paused: findings.IsPaused}, err
}
