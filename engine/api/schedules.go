package api

import (
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/uid"
)

// Schedules reads and changes schedules. Only the leader makes changes, and it records the caller
// in the context as their author. The handlers below say what each method does.
type Schedules interface {
	Put(ctx context.Context, req *heddlev1.ScheduleServicePutRequest) (changed bool, view *heddlev1.ScheduleView, err error)
	Apply(ctx context.Context, req *heddlev1.ScheduleServiceApplyRequest) (*heddlev1.ScheduleServiceApplyResponse, error)
	// Trigger returns the run that does the work. That is id, unless the submission has joined an existing run.
	Trigger(ctx context.Context, name string, id uid.Workflow) (run uid.Workflow, err error)
	Pause(ctx context.Context, name, note string) error
	Resume(ctx context.Context, name string, catchUp bool) error
	Delete(ctx context.Context, name string) error
	Backfill(ctx context.Context, req *heddlev1.ScheduleServiceBackfillRequest) (times int, err error)
	StopBackfill(ctx context.Context, name string) (times int, err error)

	Get(ctx context.Context, name string) (*heddlev1.ScheduleView, error)
	List(ctx context.Context, req *heddlev1.ScheduleServiceListRequest) (*heddlev1.ScheduleServiceListResponse, error)
	Runs(ctx context.Context, req *heddlev1.ScheduleServiceRunsRequest) (*heddlev1.ScheduleServiceRunsResponse, error)
	// KeysOfTimes returns a page of the jobs that schedules would start for their times since filter.open_at that have no run.
	KeysOfTimes(ctx context.Context, filter *heddlev1.JobFilter, token string) (*heddlev1.JobServiceKeysResponse, error)
	Preview(req *heddlev1.ScheduleServicePreviewRequest) (*heddlev1.ScheduleServicePreviewResponse, error)
	Calendar(ctx context.Context, req *heddlev1.ScheduleServiceCalendarRequest) (*heddlev1.ScheduleServiceCalendarResponse, error)
}

// scheduleService checks the calls of the ScheduleService, and passes them to Schedules.
// Schedules keeps a caller with a scope to the stored schedules in that.
type scheduleService struct {
	schedules Schedules
	limits    wire.Limits
	reach     reachGuard
	views     Views
}

var _ heddlev1connect.ScheduleServiceHandler = (*scheduleService)(nil)

// Put creates or changes a schedule.
func (s *scheduleService) Put(ctx context.Context, req *connect.Request[heddlev1.ScheduleServicePutRequest]) (*connect.Response[heddlev1.ScheduleServicePutResponse], error) {
	if req.Msg.GetSchedule() == nil {
		return nil, wire.Invalid("schedule", "is missing")
	}
	if err := scopedCallerOf(ctx, s.limits).confineSubmission(req.Msg.GetSchedule().GetWork()); err != nil {
		return nil, err
	}
	changed, view, err := s.schedules.Put(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	return respond(&heddlev1.ScheduleServicePutResponse{Changed: changed, Schedule: view}, s.completeFires(ctx, view.GetFires()))
}

// Apply creates, changes and deletes the schedules of an owner, so that they match those in the request.
func (s *scheduleService) Apply(ctx context.Context, req *connect.Request[heddlev1.ScheduleServiceApplyRequest]) (*connect.Response[heddlev1.ScheduleServiceApplyResponse], error) {
	for _, schedule := range req.Msg.GetSchedules() {
		if err := scopedCallerOf(ctx, s.limits).confineSubmission(schedule.GetWork()); err != nil {
			return nil, fmt.Errorf("schedule %.200q: %w", schedule.GetName(), err)
		}
	}
	return respond(s.schedules.Apply(ctx, req.Msg))
}

// Get returns one schedule.
func (s *scheduleService) Get(ctx context.Context, req *connect.Request[heddlev1.ScheduleServiceGetRequest]) (*connect.Response[heddlev1.ScheduleServiceGetResponse], error) {
	if err := wire.RequiredText("name", req.Msg.GetName()); err != nil {
		return nil, err
	}
	view, err := s.schedules.Get(ctx, req.Msg.GetName())
	if err != nil {
		return nil, err
	}
	return respond(&heddlev1.ScheduleServiceGetResponse{Schedule: view}, s.completeFires(ctx, view.GetFires()))
}

// List returns a page of schedules.
func (s *scheduleService) List(ctx context.Context, req *connect.Request[heddlev1.ScheduleServiceListRequest]) (*connect.Response[heddlev1.ScheduleServiceListResponse], error) {
	var err error
	req.Msg.PageSize, err = checkPageSize(req.Msg.GetPageSize())
	if err != nil {
		return nil, err
	}
	res, err := s.schedules.List(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	var fires []*heddlev1.Fire
	for _, view := range res.GetSchedules() {
		fires = append(fires, view.GetFires()...)
	}
	return respond(res, s.completeFires(ctx, fires))
}

// Runs returns a page of a schedule's past times, each with its fate and its run.
func (s *scheduleService) Runs(ctx context.Context, req *connect.Request[heddlev1.ScheduleServiceRunsRequest]) (*connect.Response[heddlev1.ScheduleServiceRunsResponse], error) {
	if err := wire.RequiredText("name", req.Msg.GetName()); err != nil {
		return nil, err
	}
	var err error
	req.Msg.PageSize, err = checkPageSize(req.Msg.GetPageSize())
	if err != nil {
		return nil, err
	}
	res, err := s.schedules.Runs(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	if err := s.completeFires(ctx, res.GetFires()); err != nil {
		return nil, err
	}
	return respond(res, s.showErrors(ctx, res.GetFires()))
}

// completeFires hides the runs that are out of the caller's reach, and says which of the others are on hold.
func (s *scheduleService) completeFires(ctx context.Context, fires []*heddlev1.Fire) error {
	if err := s.hideForeignRuns(ctx, fires); err != nil {
		return err
	}
	running, runs := firesInState(fires, heddlev1.State_STATE_RUNNING)
	if len(runs) == 0 {
		return nil
	}
	isOnHold, err := s.views.RunsOnHold(ctx, runs)
	for i, run := range runs {
		running[i].OnHold = isOnHold[run]
	}
	return err
}

// firesInState returns the fires whose runs have a state, and those runs.
func firesInState(fires []*heddlev1.Fire, state heddlev1.State) (found []*heddlev1.Fire, runs []uid.Workflow) {
	for _, fire := range fires {
		if run, err := wire.WorkflowID("workflow_id", fire.GetWorkflowId()); err == nil && fire.GetState() == state {
			found, runs = append(found, fire), append(runs, run)
		}
	}
	return found, runs
}

// showErrors sets the errors of the failed runs that the caller may read.
func (s *scheduleService) showErrors(ctx context.Context, fires []*heddlev1.Fire) error {
	failed, runs := firesInState(fires, heddlev1.State_STATE_FAILED)
	const maxRuns = 50 // see Fire.error
	runs = runs[:min(len(runs), maxRuns)]
	if len(runs) == 0 {
		return nil
	}
	refusals, err := s.reach.refusalsOfRuns(ctx, forViewers, runs)
	if err != nil {
		return err
	}
	errorOf, err := s.views.ErrorsOfRuns(ctx, runs)
	for i, run := range runs {
		if refusals[i] == nil {
			failed[i].Error = errorOf[run]
		}
	}
	return err
}

// hideForeignRuns removes the runs that times have joined by a unique key, if they are out of the caller's reach.
// A restricted caller does not learn either which run has made a time fail by holding its key.
func (s *scheduleService) hideForeignRuns(ctx context.Context, fires []*heddlev1.Fire) error {
	if restrictionOf(ctx) == nil {
		return nil
	}
	var joined []*heddlev1.Fire
	var runs []uid.Workflow
	for _, fire := range fires {
		fire.Reason = errtext.WithoutKeyHolder(fire.GetReason())
		if run, err := wire.WorkflowID("workflow_id", fire.GetWorkflowId()); err == nil && fire.GetFate() == heddlev1.Fate_FATE_JOINED {
			joined = append(joined, fire)
			runs = append(runs, run)
		}
	}
	refusals, err := s.reach.refusalsOfRuns(ctx, forViewers, runs)
	for i := range refusals {
		joined[i].WorkflowId = ""
		joined[i].State = heddlev1.State_STATE_UNSPECIFIED
	}
	return err
}

// Preview returns the next times at which a schedule would start runs. It stores nothing.
func (s *scheduleService) Preview(_ context.Context, req *connect.Request[heddlev1.ScheduleServicePreviewRequest]) (*connect.Response[heddlev1.ScheduleServicePreviewResponse], error) {
	if req.Msg.GetTimes() == 0 {
		req.Msg.Times = 10
	}
	if err := wire.Between("times", req.Msg.GetTimes(), 1, 100); err != nil {
		return nil, err
	}
	return respond(s.schedules.Preview(req.Msg))
}

// Calendar returns the times of all schedules in a period, by default the next week.
func (s *scheduleService) Calendar(ctx context.Context, req *connect.Request[heddlev1.ScheduleServiceCalendarRequest]) (*connect.Response[heddlev1.ScheduleServiceCalendarResponse], error) {
	return respond(s.schedules.Calendar(ctx, req.Msg))
}

// Trigger starts a run of a schedule now, even beside another run or during a pause.
func (s *scheduleService) Trigger(ctx context.Context, req *connect.Request[heddlev1.ScheduleServiceTriggerRequest]) (*connect.Response[heddlev1.ScheduleServiceTriggerResponse], error) {
	if err := wire.RequiredText("name", req.Msg.GetName()); err != nil {
		return nil, err
	}
	id, err := wire.NewID("workflow_id", req.Msg.GetWorkflowId())
	if err != nil {
		return nil, err
	}
	by := restrictionOf(ctx)
	isForeign, err := s.reach.foreignIDs(ctx, by, &heddlev1.Submission{Id: id.String()})
	if err != nil {
		return nil, err
	}
	if isForeign[id] {
		return nil, by.DenyRun(id)
	}
	run, err := s.schedules.Trigger(ctx, req.Msg.GetName(), id)
	if by != nil && errors.Is(err, model.ErrKeyTaken) { // the error names the holder, which may be out of the caller's reach
		return nil, fmt.Errorf("%w: another run holds the unique key of schedule %q; trigger it again when that run has finished", model.ErrKeyTaken, req.Msg.GetName())
	}
	if err != nil {
		return nil, err
	}
	if run != id {
		refusals, err := s.reach.refusalsOfRuns(ctx, forViewers, []uid.Workflow{run})
		if len(refusals) > 0 {
			err = by.Deny(fmt.Sprintf("the run that holds the unique key of schedule %q", req.Msg.GetName()))
		}
		if err != nil {
			return nil, err
		}
	}
	return connect.NewResponse(&heddlev1.ScheduleServiceTriggerResponse{WorkflowId: run.String(), Joined: run != id}), nil
}

// Pause keeps a schedule from starting runs until it is resumed.
func (s *scheduleService) Pause(ctx context.Context, req *connect.Request[heddlev1.ScheduleServicePauseRequest]) (*connect.Response[heddlev1.ScheduleServicePauseResponse], error) {
	if err := wire.RequiredText("name", req.Msg.GetName()); err != nil {
		return nil, err
	}
	if err := wire.Note("note", req.Msg.GetNote()); err != nil {
		return nil, err
	}
	return respond(&heddlev1.ScheduleServicePauseResponse{}, s.schedules.Pause(ctx, req.Msg.GetName(), req.Msg.GetNote()))
}

// Resume ends the pause of a schedule.
func (s *scheduleService) Resume(ctx context.Context, req *connect.Request[heddlev1.ScheduleServiceResumeRequest]) (*connect.Response[heddlev1.ScheduleServiceResumeResponse], error) {
	if err := wire.RequiredText("name", req.Msg.GetName()); err != nil {
		return nil, err
	}
	return respond(&heddlev1.ScheduleServiceResumeResponse{}, s.schedules.Resume(ctx, req.Msg.GetName(), req.Msg.GetCatchUp()))
}

// Delete removes a schedule.
func (s *scheduleService) Delete(ctx context.Context, req *connect.Request[heddlev1.ScheduleServiceDeleteRequest]) (*connect.Response[heddlev1.ScheduleServiceDeleteResponse], error) {
	if err := wire.RequiredText("name", req.Msg.GetName()); err != nil {
		return nil, err
	}
	return respond(&heddlev1.ScheduleServiceDeleteResponse{}, s.schedules.Delete(ctx, req.Msg.GetName()))
}

// Backfill starts runs for past times of a schedule that have none.
func (s *scheduleService) Backfill(ctx context.Context, req *connect.Request[heddlev1.ScheduleServiceBackfillRequest]) (*connect.Response[heddlev1.ScheduleServiceBackfillResponse], error) {
	if err := wire.RequiredText("name", req.Msg.GetName()); err != nil {
		return nil, err
	}
	times, err := s.schedules.Backfill(ctx, req.Msg)
	return respond(&heddlev1.ScheduleServiceBackfillResponse{Times: int32(times)}, err)
}

// StopBackfill removes the backfilled times of a schedule that have not started.
func (s *scheduleService) StopBackfill(ctx context.Context, req *connect.Request[heddlev1.ScheduleServiceStopBackfillRequest]) (*connect.Response[heddlev1.ScheduleServiceStopBackfillResponse], error) {
	if err := wire.RequiredText("name", req.Msg.GetName()); err != nil {
		return nil, err
	}
	times, err := s.schedules.StopBackfill(ctx, req.Msg.GetName())
	return respond(&heddlev1.ScheduleServiceStopBackfillResponse{Times: int32(times)}, err)
}
