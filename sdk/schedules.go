package heddle

import (
	"context"
	"errors"
	"iter"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/internal/cron"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// PutSchedule creates a schedule, or changes the one with this name. A program may
// call it at every start: as long as the schedule is what the program put last, edits
// that somebody has made on the admin page stay. A pause stays in any case. A change
// counts from now on. If one setting defeats another, the client logs a warning; see
// [Schedule.Warnings].
func (c *Client) PutSchedule(ctx context.Context, s Schedule) error {
	msg, err := s.encode(ctx, c.codecs)
	if err != nil {
		return err
	}
	if err := c.requireLevelOfWork(ctx, "put schedule "+s.Name, s.Work); err != nil {
		return err
	}
	res, err := callScheduleService(ctx, c, "put schedule "+s.Name, func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.ScheduleServicePutResponse], error) {
		return rpc.API(e).Schedules.Put(ctx, connect.NewRequest(&heddlev1.ScheduleServicePutRequest{Schedule: msg}))
	})
	for _, text := range res.GetSchedule().GetWarnings() {
		c.warnOfSchedule(s.Name, text)
	}
	return err
}

func (c *Client) warnOfSchedule(name, text string) {
	c.cfg.Logger.Warn("a schedule may not do what you expect", "schedule", name, "warning", text)
}

// ApplySchedules makes the schedules of an owner those given: it creates and changes
// them, as [Client.PutSchedule] does, and deletes those that the owner no longer
// lists. Either all of it happens or nothing. An owner is a name that you choose, such
// as that of the program.
//
// In a rolling deploy, a replica of the old release may delete what the new one has added.
// A schedule that is put again within 30 days has its pause, its runs and its fates again.
func (c *Client) ApplySchedules(ctx context.Context, owner string, schedules []Schedule) error {
	req := &heddlev1.ScheduleServiceApplyRequest{Owner: owner}
	for i := range schedules {
		msg, err := schedules[i].encode(ctx, c.codecs)
		if err != nil {
			return err
		}
		if err := c.requireLevelOfWork(ctx, "apply schedules of "+owner, schedules[i].Work); err != nil {
			return err
		}
		req.Schedules = append(req.Schedules, msg)
	}
	res, err := callScheduleService(ctx, c, "apply schedules of "+owner, func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.ScheduleServiceApplyResponse], error) {
		return rpc.API(e).Schedules.Apply(ctx, connect.NewRequest(req))
	})
	for _, w := range res.GetWarnings() {
		c.warnOfSchedule(w.GetName(), w.GetText())
	}
	if gone := res.GetDeleted(); len(gone) > 0 {
		c.cfg.Logger.Info("deleted schedules that their owner no longer lists", "owner", owner, "schedules", gone)
	}
	return err
}

// TriggerSchedule starts a run now, even if another one still goes on or the schedule
// is paused. It returns ErrRefused while a backfilled run holds the unique key of the work.
func (c *Client) TriggerSchedule(ctx context.Context, name string) (*Run, error) {
	id := uid.New()
	res, err := callScheduleService(ctx, c, "trigger schedule "+name, func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.ScheduleServiceTriggerResponse], error) {
		return rpc.API(e).Schedules.Trigger(ctx, connect.NewRequest(&heddlev1.ScheduleServiceTriggerRequest{Name: name, WorkflowId: id.String()}))
	})
	if err != nil {
		return nil, err
	}
	return c.Run(res.GetWorkflowId()), nil
}

// PauseSchedule lets the times of a schedule pass until [Client.ResumeSchedule].
// Runs that have started go on.
func (c *Client) PauseSchedule(ctx context.Context, name string) error {
	_, err := callScheduleService(ctx, c, "pause schedule "+name, func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.ScheduleServicePauseResponse], error) {
		return rpc.API(e).Schedules.Pause(ctx, connect.NewRequest(&heddlev1.ScheduleServicePauseRequest{Name: name}))
	})
	return err
}

// ResumeSchedule ends a pause. The times that have passed in it do not run.
func (c *Client) ResumeSchedule(ctx context.Context, name string) error {
	_, err := callScheduleService(ctx, c, "resume schedule "+name, func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.ScheduleServiceResumeResponse], error) {
		return rpc.API(e).Schedules.Resume(ctx, connect.NewRequest(&heddlev1.ScheduleServiceResumeRequest{Name: name}))
	})
	return err
}

// DeleteSchedule removes a schedule and the record of its times. Runs that have
// started go on.
func (c *Client) DeleteSchedule(ctx context.Context, name string) error {
	_, err := callScheduleService(ctx, c, "delete schedule "+name, repeatableRemoval(func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.ScheduleServiceDeleteResponse], error) {
		return rpc.API(e).Schedules.Delete(ctx, connect.NewRequest(&heddlev1.ScheduleServiceDeleteRequest{Name: name}))
	}))
	return err
}

// Backfill starts the times from `from` on and before `to` that did not run, and
// returns how many there are. OverlapQueue, or 0, starts them one after the other, and
// OverlapAllow beside each other. A time that has run is never repeated.
//
// After a change of Cron or Zone, a missing time may be the nearest to a run of the old
// expression, and would repeat its work. Backfill then returns ErrRefused, and the error
// lists the ranges that are safe. A backfill of a single time is never refused for this reason.
func (c *Client) Backfill(ctx context.Context, name string, from, to time.Time, overlap Overlap) (int, error) {
	req := &heddlev1.ScheduleServiceBackfillRequest{Name: name, From: timestamppb.New(from), To: timestamppb.New(to), Overlap: heddlev1.Overlap(overlap)}
	res, err := callScheduleService(ctx, c, "backfill schedule "+name, func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.ScheduleServiceBackfillResponse], error) {
		return rpc.API(e).Schedules.Backfill(ctx, connect.NewRequest(req))
	})
	return int(res.GetTimes()), err
}

// StopBackfill removes the times of [Client.Backfill] that have not started, and returns how
// many there were. They count as missed, and a later Backfill can start them. Runs that have started continue.
func (c *Client) StopBackfill(ctx context.Context, name string) (int, error) {
	res, err := callScheduleService(ctx, c, "stop the backfill of schedule "+name, func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.ScheduleServiceStopBackfillResponse], error) {
		res, err := rpc.API(e).Schedules.StopBackfill(ctx, connect.NewRequest(&heddlev1.ScheduleServiceStopBackfillRequest{Name: name}))
		if rpc.IsUnknownMethod(err) {
			err = connect.NewError(connect.CodeFailedPrecondition, errors.New("the engine cannot stop a backfill; pause the schedule, and upgrade the engine"))
		}
		return res, err
	})
	return int(res.GetTimes()), err
}

// ScheduleStatus is a snapshot of a schedule. Its times are in the schedule's zone.
type ScheduleStatus struct {
	Name, Cron, Zone, Owner string
	// Words say what Cron means, as in "every weekday at 02:30".
	Words  string
	Paused bool
	// PausedAt, PausedBy and PauseNote say when it was paused, by whom and why, as far
	// as that is known.
	PausedAt            time.Time
	PausedBy, PauseNote string
	// Next is the next time, or zero if there is none.
	Next time.Time
	// Fires are the latest times and what became of them, newest first, at most 20.
	Fires []Fire
	// Running are the ids of the runs that go on.
	Running []string
	// Blocked says why no run can start although none is at work: an earlier run waits
	// for the next attempt of a job. It is empty otherwise.
	Blocked string
}

// Fire is what became of a time of a schedule, or of several missed ones in a row.
type Fire struct {
	At   time.Time
	Fate Fate
	// Run is the id of the run that was started or joined.
	Run string
	// State is that of the run: StateRunning, StateSucceeded, StateFailed or
	// StateCancelled. It is empty if there is no run, or if it is no longer kept.
	State State
	// Reason says why a time did not start.
	Reason string
	// Times is how many times there are, of which At is the last.
	Times int
}

// Fate is what became of a time of a schedule.
type Fate string

// The fates.
const (
	FateStarted Fate = "started"
	// FateWaiting: it starts when an earlier run ends.
	FateWaiting Fate = "waiting"
	// FateSkipped: an earlier run was still going.
	FateSkipped Fate = "skipped"
	// FateJoined: another run held its unique key.
	FateJoined Fate = "joined"
	// FateMissed: no engine was running, it could only start too late, or the schedule
	// was removed.
	FateMissed Fate = "missed"
	// FateFailed: the run could not be created. If it was, and then failed, Fire.State
	// says so.
	FateFailed Fate = "failed"
)

var fates = map[heddlev1.Fate]Fate{
	heddlev1.Fate_FATE_STARTED: FateStarted, heddlev1.Fate_FATE_WAITING: FateWaiting, heddlev1.Fate_FATE_SKIPPED: FateSkipped,
	heddlev1.Fate_FATE_JOINED: FateJoined, heddlev1.Fate_FATE_MISSED: FateMissed, heddlev1.Fate_FATE_FAILED: FateFailed,
}

// Schedules iterates over all schedules by name. An error ends the iteration.
func (c *Client) Schedules(ctx context.Context) iter.Seq2[*ScheduleStatus, error] {
	return func(yield func(*ScheduleStatus, error) bool) {
		req := &heddlev1.ScheduleServiceListRequest{}
		for {
			res, err := callScheduleService(ctx, c, "list schedules", func(ctx context.Context, e *rpc.Engine) (*connect.Response[heddlev1.ScheduleServiceListResponse], error) {
				return rpc.API(e).Schedules.List(ctx, connect.NewRequest(req))
			})
			if err != nil {
				yield(nil, err)
				return
			}
			for _, v := range res.GetSchedules() {
				if !yield(scheduleStatus(v), nil) {
					return
				}
			}
			req.PageToken = res.GetNextPageToken()
			if req.PageToken == "" {
				return
			}
		}
	}
}

func scheduleStatus(v *heddlev1.ScheduleView) *ScheduleStatus {
	s := v.GetSchedule()
	zone, err := cron.Zone(s.GetZone())
	if err != nil { // this machine does not know the zone
		zone = time.UTC
	}
	out := &ScheduleStatus{
		Name: s.GetName(), Cron: s.GetCron(), Zone: s.GetZone(), Owner: v.GetOwner(), Words: v.GetWords(), Running: v.GetRunning(),
		Paused: v.GetPausedAt() != nil, PausedBy: v.GetPausedBy(), PauseNote: v.GetPauseNote(), Blocked: v.GetBlocked(),
	}
	if out.Paused {
		out.PausedAt = v.GetPausedAt().AsTime().In(zone)
	}
	if len(v.GetNext()) > 0 {
		out.Next = timeOf(v.GetNext()[0].GetAt()).In(zone)
	}
	for _, f := range v.GetFires() {
		out.Fires = append(out.Fires, Fire{
			At: timeOf(f.GetAt()).In(zone), Fate: fates[f.GetFate()], Run: f.GetWorkflowId(), State: stateOf(f.GetState()),
			Reason: f.GetReason(), Times: int(f.GetTimes()),
		})
	}
	return out
}

// callScheduleService calls the ScheduleService. All of its methods may be repeated.
func callScheduleService[T any](ctx context.Context, c *Client, what string, do func(context.Context, *rpc.Engine) (*connect.Response[T], error)) (*T, error) {
	return call(ctx, c, what, rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*T, error) {
		msg, err := messageOf(do(ctx, e))
		if rpc.IsUnknownMethod(err) {
			err = connect.NewError(connect.CodeFailedPrecondition, errors.New("the engine does not support schedules; upgrade it"))
		}
		return msg, err
	})
}
