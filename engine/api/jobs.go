package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/placeholder"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// jobService is the JobService.
type jobService struct {
	limits          wire.Limits
	reader          Reader
	pages           Pages
	backlogs        Backlogs
	scheduler       Scheduler
	commander       Commander
	waitingHandlers *waitingHandlers
}

var _ heddlev1connect.JobServiceHandler = (*jobService)(nil)

// Get shows one job.
func (s *jobService) Get(ctx context.Context, req *connect.Request[heddlev1.JobServiceGetRequest]) (*connect.Response[heddlev1.JobServiceGetResponse], error) {
	id, err := wire.JobID("id", req.Msg.GetId())
	if err != nil {
		return nil, err
	}
	j, err := s.reader.Job(ctx, id)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.JobServiceGetResponse{Job: j}), nil
}

// RunNow makes a scheduled or retryable job due.
func (s *jobService) RunNow(ctx context.Context, req *connect.Request[heddlev1.JobServiceRunNowRequest]) (*connect.Response[heddlev1.JobServiceRunNowResponse], error) {
	id, err := wire.JobID("id", req.Msg.GetId())
	if err != nil {
		return nil, err
	}
	if j, err := s.reader.Job(ctx, id); err == nil && (j.GetKind() == model.KindSignal || j.GetKind() == model.KindApproval) && !hasEnded(j.GetState()) {
		return nil, fmt.Errorf("%w: the node is not waiting for a time, but for somebody to end it; send its signal, approve it or reject it", model.ErrRefused)
	}
	if err := s.commander.RunNow(ctx, id); err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.JobServiceRunNowResponse{}), nil
}

// RetryWith retries a job with other arguments.
func (s *jobService) RetryWith(ctx context.Context, req *connect.Request[heddlev1.JobServiceRetryWithRequest]) (*connect.Response[heddlev1.JobServiceRetryWithResponse], error) {
	m := req.Msg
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
	ctx, err = withAuditNote(ctx, m)
	if err != nil {
		return nil, err
	}
	if j, err := s.reader.Job(ctx, id); err == nil && j.GetQueue() == "" {
		return nil, fmt.Errorf("%w: the node only waits, and has no arguments to change; retry it as it is", model.ErrRefused)
	}
	return respond(&heddlev1.JobServiceRetryWithResponse{}, s.commander.RetryWith(ctx, id, args, m.GetFresh()))
}

// List pages through jobs.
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
	if err := wire.Key("kind", m.GetKind()); err != nil {
		return nil, err
	}
	if err := wire.Key("queue", m.GetQueue()); err != nil {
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

// Explain says why a job is not running: what the database knows, and for a
// job that is due what the dispatcher knows.
func (s *jobService) Explain(ctx context.Context, req *connect.Request[heddlev1.JobServiceExplainRequest]) (*connect.Response[heddlev1.JobServiceExplainResponse], error) {
	id, err := wire.JobID("id", req.Msg.GetId())
	if err != nil {
		return nil, err
	}
	res, err := s.explain(ctx, id, new(maxCallsExplained))
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(res), nil
}

// explain explains a job and, if that is a flow, as many of the calls that it waits for as the budget allows.
func (s *jobService) explain(ctx context.Context, id uid.Job, budget *int) (*heddlev1.JobServiceExplainResponse, error) {
	res, err := s.reader.Explain(ctx, id)
	if err != nil {
		return nil, err
	}
	if !mayBeLeased(res.GetState()) {
		return res, s.explainCalls(ctx, id, res, budget)
	}
	if _, worker, leased := s.scheduler.LeaseOf(id); leased {
		res.State = heddlev1.State_STATE_RUNNING
		res.Reasons = slices.DeleteFunc(res.Reasons, func(r *heddlev1.Reason) bool { return !isFlowProblem(r) })
		res.Reasons = append(res.Reasons, &heddlev1.Reason{Code: "running", Text: fmt.Sprintf("it is running on worker %q", worker)})
		if h, _, _ := s.scheduler.Holding(id); h.Overdue { // only the leader knows
			res.Reasons = append(res.Reasons, &heddlev1.Reason{Code: "overdue", Text: fmt.Sprintf(
				"it has overrun its time limit, but its handler has not returned, so it keeps its place; restart worker %q to end it", worker)})
		}
		return res, nil
	}
	if res.GetState() == heddlev1.State_STATE_AVAILABLE {
		if err := s.explainDueJob(ctx, id, res); err != nil {
			return nil, err
		}
	}
	return res, nil
}

// isFlowProblem reports whether a reason is about a stuck or marked flow. Those hold whether or not a round is running.
func isFlowProblem(r *heddlev1.Reason) bool {
	return r.GetCode() == "stuck" || r.GetCode() == "cancel waits" || r.GetCode() == "mark"
}

// explainDueJob adds what keeps a due job from being dispatched. Where nothing
// does, it is about to be.
func (s *jobService) explainDueJob(ctx context.Context, id uid.Job, res *heddlev1.JobServiceExplainResponse) error {
	add := func(code, format string, args ...any) {
		res.Reasons = append(res.Reasons, &heddlev1.Reason{Code: code, Text: fmt.Sprintf(format, args...)})
	}
	if !s.scheduler.Ready() {
		add("no leader", "no leader is handing out jobs right now")
		return nil
	}
	j, err := s.reader.Job(ctx, id)
	if err != nil {
		return err
	}
	full, err := s.scheduler.KeptBackBy(j)
	if err != nil && !errors.Is(err, ErrNotLeader) {
		return err
	}
	why := readClosingCauses(ctx, s.backlogs, anyClosed(full))
	for _, r := range full {
		add("limit", "%s", why.explainResource(r, time.Now()))
		if err := s.explainHolders(id, r, add); err != nil {
			return err
		}
	}
	if err := s.explainIsolation(id, j, add); err != nil {
		return err
	}
	switch served := s.scheduler.Serving(j.GetQueue(), j.GetKind()); {
	case !served.Queue:
		add("no worker for this queue", "no connected worker serves queue %q; start one that does", j.GetQueue())
		return nil
	case !served.Kind:
		add("no worker for this kind", "no connected worker handles kind %q in queue %q; %s", j.GetKind(), j.GetQueue(), s.adviceForUnhandledKind(j))
		return nil
	case slices.ContainsFunc(res.GetReasons(), func(r *heddlev1.Reason) bool { return !isFlowProblem(r) }): // paused, or kept back; workers are there
	case !served.Free:
		add("no free slot", "all workers that handle kind %q in queue %q are busy", j.GetKind(), j.GetQueue())
	default:
		add("dispatching", "it is due, and starts when its turn comes")
	}
	return s.explainAhead(ctx, id, add)
}

// explainIsolation says if a job waits to run alone, or if a worker is kept free for another one that does.
func (s *jobService) explainIsolation(id uid.Job, j *heddlev1.Job, add func(code, format string, args ...any)) error {
	isolation, err := s.scheduler.Isolation(id, j)
	if err != nil && !errors.Is(err, ErrNotLeader) {
		return err
	}
	const lost = "it has lost its worker %d times and may be the cause, so it runs alone"
	switch {
	case isolation.BesideLongIn > 0:
		add("runs alone", lost+"; it waits up to %v more for a worker that has no other job; start another worker to run it now",
			isolation.Losses, isolation.BesideLongIn.Round(time.Second))
	case isolation.Losses > 0:
		add("runs alone", lost+"; it starts when a worker has finished its other jobs, or has been given %v for that", isolation.Losses, dispatch.HoldBackTime)
	}
	for _, session := range isolation.HeldBack {
		add("worker held back", "worker %q is kept free for a job that has lost its worker twice or more and runs alone; that lasts at most %v for each such job",
			s.scheduler.Name(session), 2*dispatch.HoldBackTime)
	}
	return nil
}

// adviceForUnhandledKind says what to do about a job whose kind no worker handles. JSON makes it easy to mix up jobs and flows.
func (s *jobService) adviceForUnhandledKind(j *heddlev1.Job) string {
	name, isFlow := strings.CutPrefix(j.GetKind(), flow.Prefix)
	switch {
	case isFlow && s.scheduler.Serving(j.GetQueue(), name).Kind:
		return fmt.Sprintf(`workers have a job called %q, so cancel this run and submit it as "job", not as "flow"`, name)
	case !isFlow && s.scheduler.Serving(j.GetQueue(), flow.Prefix+name).Kind:
		return fmt.Sprintf(`workers have a flow called %q, so cancel this run and submit it as "flow", not as "job"`, name)
	case j.GetKind() == placeholder.RunKind:
		return "start the ready-made worker or heddle dev with --allow-run and the folder of the file"
	}
	return "start one that has a handler for it"
}

// maxJobsAhead is how many jobs are counted that come before one.
const maxJobsAhead = 1000

// explainAhead tells how many jobs come first whatever else becomes free. It gives no place
// in line: that depends on which jobs end first, and on the other keys.
func (s *jobService) explainAhead(ctx context.Context, id uid.Job, add func(code, format string, args ...any)) error {
	n, err := s.reader.Ahead(ctx, id, maxJobsAhead+1)
	switch {
	case n == 1:
		add("ahead", "1 job of the same kind, key and resources is ahead of it")
	case n > maxJobsAhead:
		add("ahead", "more than %d jobs of the same kind, key and resources are ahead of it", maxJobsAhead)
	case n > 1:
		add("ahead", "%d jobs of the same kind, key and resources are ahead of it", n)
	}
	return err
}
