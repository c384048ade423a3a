package lead

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/schedule"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/logthrottle"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// schedulePoll is how often the leader looks for times that wait and of which
	// nobody told that they may start.
	schedulePoll = 10 * time.Second
	// maxScheduleSleep is how long it sleeps at most: the clock may be set.
	maxScheduleSleep = time.Minute
	// lockedScheduleDelay is between two looks if what is due is held by somebody who changes it.
	lockedScheduleDelay = 50 * time.Millisecond
	// maxScheduleBackoff is the longest pause after a failure: the other schedules wait, too.
	maxScheduleBackoff = 2 * time.Second
	// clockBackTolerance is how far the database's clock may go back unnoticed.
	clockBackTolerance = time.Minute
)

// schedules starts recurring work, and changes and shows its schedules.
type schedules struct{ leader *Leader }

var _ api.Schedules = schedules{}

// awaitedRuns knows the runs for whose end a time of a schedule waits. It is a hint: who
// is forgotten is found at the next look.
type awaitedRuns struct {
	mu         sync.Mutex
	scheduleOf map[uid.Workflow]int64
	unblocked  map[int64]bool // schedules to look at
	wake       chan struct{}

	blockedLog logthrottle.Log // schedules about which the log has spoken
}

func newAwaitedRuns() *awaitedRuns {
	return &awaitedRuns{scheduleOf: map[uid.Workflow]int64{}, unblocked: map[int64]bool{}, wake: make(chan struct{}, 1)}
}

func (a *awaitedRuns) add(runs map[uid.Workflow]int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for run, s := range runs {
		a.scheduleOf[run] = s
	}
}

// noteEnded tells that workflows have ended.
func (a *awaitedRuns) noteEnded(ids []uid.Workflow) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.scheduleOf) == 0 {
		return
	}
	for _, id := range ids {
		if s, ok := a.scheduleOf[id]; ok {
			delete(a.scheduleOf, id)
			a.unblocked[s] = true
			pace.Wake(a.wake)
		}
	}
}

// takeUnblocked gives the schedules of which a run has ended.
func (a *awaitedRuns) takeUnblocked() []int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	ids := make([]int64, 0, len(a.unblocked))
	for id := range a.unblocked {
		ids = append(ids, id)
	}
	clear(a.unblocked)
	return ids
}

func (a *awaitedRuns) reset() {
	a.mu.Lock()
	defer a.mu.Unlock()
	clear(a.scheduleOf)
	clear(a.unblocked)
}

// now is the database's clock.
func (l *Leader) now() time.Time { return time.UnixMicro(l.cfg.Now()).UTC() }

// runSchedules starts what is due, and sleeps until something is.
func (l *Leader) runSchedules(ctx context.Context) {
	loop := l.newStaggeredLoop(ctx, "schedules")
	loop.backoff = pace.NewBackoff(firstPause, maxScheduleBackoff)
	l.awaitedRuns.reset()
	poller := &schedulePoller{leader: l, loop: loop, lockedLoop: l.newLoop("start of a schedule that is due"), lateRunsLoop: l.newLoop("drop of runs that are too late")}
	for {
		failed, stop := loop.try(ctx, func() error { return poller.poll(ctx, l.now()) })
		if stop {
			return
		}
		if failed {
			continue
		}
		if pause := poller.nextPoll.Sub(l.now()); pause > 0 && !pace.Wait(ctx, l.awaitedRuns.wake, pause) {
			return
		}
	}
}

// schedulePoller knows when the leader has to look at schedules again. What others change
// wakes it: only the leader changes schedules.
type schedulePoller struct {
	leader          *Leader
	loop            *loop
	lockedLoop      *loop     // fails while a look leaves behind what is due
	lateRunsLoop    *loop     // fails while a run that is too late cannot be dropped
	lastPoll        time.Time // the clock at the last look; zero: there was none
	lastWaitingRead time.Time // at the last look at all times that wait
	hasWaitingTimes bool      // there are some
	nextPoll        time.Time
}

var errScheduleLocked = errors.New("another transaction has locked its row in the table schedules; end that transaction")

// poll runs one turn, if something is due or may go on.
func (p *schedulePoller) poll(ctx context.Context, now time.Time) error {
	w := p.leader
	ctx = pace.WithProgress(ctx, p.loop.progress)
	reign, leading := w.cfg.Reign()
	if !leading {
		return api.ErrNotLeader
	}
	if p.lastPoll.IsZero() || now.Before(p.lastPoll.Add(-clockBackTolerance)) {
		if err := w.commandError(reign, w.schedules.Refresh(ctx, reign, now)); err != nil {
			return err
		}
		p.lastWaitingRead = time.Time{}
	}
	p.lastPoll = now
	nextLate := p.dropLateRuns(ctx, reign, now) // first, so that no time is skipped for a run that is too late
	woken := w.awaitedRuns.takeUnblocked()
	if pause := now.Sub(p.lastWaitingRead); p.hasWaitingTimes && pause >= schedulePoll || pause >= maxScheduleSleep {
		waiting, err := w.schedules.Waiting(ctx)
		if err != nil {
			return err
		}
		p.lastWaitingRead, p.hasWaitingTimes = now, len(waiting) > 0
		woken = append(woken, waiting...)
	}
	next, err := w.schedules.NextDue(ctx)
	if err != nil {
		return err
	}
	var held error
	if len(woken) > 0 || !next.After(now) {
		done, err := w.runScheduleTx(reign, func() (*schedule.Turned, error) { return w.schedules.Turn(ctx, reign, now, woken) })
		if done != nil {
			w.cancelReplacedRuns(ctx, done.Cancel)
			p.hasWaitingTimes = p.hasWaitingTimes || done.Waits
		}
		if err != nil {
			return err
		}
		if len(done.Submitted) > 0 {
			nextLate = p.dropLateRuns(ctx, reign, now)
		}
		next = now
		if !done.More {
			next, err = w.schedules.NextDue(ctx)
			if err != nil {
				return err
			}
			if next.Before(now.Add(-time.Second)) {
				held = errScheduleLocked
			}
			if soonest := now.Add(lockedScheduleDelay); next.Before(soonest) {
				next = soonest
			}
		}
	}
	p.lockedLoop.recordResult(held)
	rest := maxScheduleSleep
	if p.hasWaitingTimes {
		rest = schedulePoll
	}
	p.nextPoll = slices.MinFunc([]time.Time{next, nextLate, now.Add(rest)}, time.Time.Compare)
	return nil
}

// dropLateRuns drops the runs that are too late, and returns when to do so again. If it fails,
// other runs start all the same.
func (p *schedulePoller) dropLateRuns(ctx context.Context, reign model.Reign, now time.Time) time.Time {
	next, err := p.leader.dropLateRuns(ctx, reign, now)
	if ctx.Err() == nil {
		p.lateRunsLoop.recordResult(err)
	}
	if err != nil {
		return now.Add(maxScheduleBackoff)
	}
	return next
}

// runScheduleTx runs transactions about schedules, and hands on what they have started, also
// if some of them failed.
func (l *Leader) runScheduleTx(reign model.Reign, run func() (*schedule.Turned, error)) (*schedule.Turned, error) {
	mark := l.node.Begin()
	result, err := run()
	if result == nil {
		l.node.End(mark)
		return nil, l.commandError(reign, err)
	}
	l.awaitedRuns.add(result.Awaited) // before the runs can end
	l.cfg.Fired(result)
	l.afterSubmit(mark, result.Submitted)
	for name, why := range result.Aside {
		l.log.Error("a schedule cannot start runs; put it again or delete it", "schedule", name, "error", why)
	}
	for name, why := range result.Blocked {
		if l.awaitedRuns.blockedLog.News(name) {
			l.log.Warn("a schedule is blocked by a run that waits to retry", "schedule", name, "reason", why)
		}
	}
	return result, l.commandError(reign, err)
}

// cancelReplacedRuns cancels runs that stand in the way of a newer time. It waits for their
// end, and the tables say so: a run that is not cancelled now is at the next look.
func (l *Leader) cancelReplacedRuns(ctx context.Context, runs []uid.Workflow) {
	for _, id := range runs {
		if err := (commander{l}).Cancel(ctx, id, dag.Root, false); err != nil && ctx.Err() == nil {
			l.log.Warn("a run that a newer one of its schedule replaces was not cancelled", "workflow", id.String(), "error", err)
		}
		pace.Progress(ctx)
	}
}

// change runs a change of schedules on the leader.
func (s schedules) change(ctx context.Context, run func(ctx context.Context, reign model.Reign, now time.Time) (*schedule.Turned, error)) error {
	reign, leading := s.leader.cfg.Reign()
	if !leading {
		return api.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandTimeout)
	defer cancel()
	if err := s.leader.requireFeature(ctx, &s.leader.features.schedules); err != nil {
		return err
	}
	_, err := s.leader.runScheduleTx(reign, func() (*schedule.Turned, error) { return run(ctx, reign, s.leader.now()) })
	pace.Wake(s.leader.awaitedRuns.wake)
	return err
}

// Put implements api.Schedules.
func (s schedules) Put(ctx context.Context, req *heddlev1.ScheduleServicePutRequest) (changed bool, view *heddlev1.ScheduleView, err error) {
	err = s.change(ctx, func(ctx context.Context, reign model.Reign, now time.Time) (done *schedule.Turned, err error) {
		if err := s.leader.requireFeaturesOfSchedules(ctx, req.GetSchedule()); err != nil {
			return nil, err
		}
		changed, done, err = s.leader.schedules.Put(ctx, reign, now, req)
		return done, err
	})
	if err != nil {
		return false, nil, err
	}
	view, err = s.Get(ctx, req.GetSchedule().GetName())
	return changed, view, err
}

// Apply implements api.Schedules.
func (s schedules) Apply(ctx context.Context, req *heddlev1.ScheduleServiceApplyRequest) (out *heddlev1.ScheduleServiceApplyResponse, err error) {
	err = s.change(ctx, func(ctx context.Context, reign model.Reign, now time.Time) (*schedule.Turned, error) {
		if err := s.leader.requireFeaturesOfSchedules(ctx, req.GetSchedules()...); err != nil {
			return nil, err
		}
		applied, done, err := s.leader.schedules.Apply(ctx, reign, now, req.GetOwner(), req.GetSchedules(), req.GetDryRun())
		if err == nil {
			out = &heddlev1.ScheduleServiceApplyResponse{Created: applied.Created, Changed: applied.Changed, Deleted: applied.Deleted, Warnings: applied.Warnings}
		}
		return done, err
	})
	return out, err
}

// Trigger implements api.Schedules.
func (s schedules) Trigger(ctx context.Context, name string, id uid.Workflow) (run uid.Workflow, err error) {
	err = s.change(ctx, func(ctx context.Context, reign model.Reign, now time.Time) (done *schedule.Turned, err error) {
		run, done, err = s.leader.schedules.Trigger(ctx, reign, now, name, id)
		return done, err
	})
	return run, err
}

// Pause implements api.Schedules.
func (s schedules) Pause(ctx context.Context, name, note string) error {
	return s.change(ctx, func(ctx context.Context, reign model.Reign, now time.Time) (*schedule.Turned, error) {
		return s.leader.schedules.Pause(ctx, reign, now, name, note)
	})
}

// Resume implements api.Schedules.
func (s schedules) Resume(ctx context.Context, name string, catchUp bool) error {
	return s.change(ctx, func(ctx context.Context, reign model.Reign, now time.Time) (*schedule.Turned, error) {
		return s.leader.schedules.Resume(ctx, reign, now, name, catchUp)
	})
}

// Delete implements api.Schedules.
func (s schedules) Delete(ctx context.Context, name string) error {
	return s.change(ctx, func(ctx context.Context, reign model.Reign, now time.Time) (*schedule.Turned, error) {
		return s.leader.schedules.Delete(ctx, reign, now, name)
	})
}

// Backfill implements api.Schedules.
func (s schedules) Backfill(ctx context.Context, req *heddlev1.ScheduleServiceBackfillRequest) (times int, err error) {
	err = s.change(ctx, func(ctx context.Context, reign model.Reign, now time.Time) (done *schedule.Turned, err error) {
		times, done, err = s.leader.schedules.Backfill(ctx, reign, now, req)
		return done, err
	})
	return times, err
}

// Get implements api.Schedules.
func (s schedules) Get(ctx context.Context, name string) (*heddlev1.ScheduleView, error) {
	return s.leader.schedules.Get(ctx, s.leader.now(), name)
}

// List implements api.Schedules.
func (s schedules) List(ctx context.Context, req *heddlev1.ScheduleServiceListRequest) (*heddlev1.ScheduleServiceListResponse, error) {
	return s.leader.schedules.List(ctx, s.leader.now(), req)
}

// Runs implements api.Schedules.
func (s schedules) Runs(ctx context.Context, req *heddlev1.ScheduleServiceRunsRequest) (*heddlev1.ScheduleServiceRunsResponse, error) {
	return s.leader.schedules.Runs(ctx, req)
}

// Preview implements api.Schedules.
func (s schedules) Preview(req *heddlev1.ScheduleServicePreviewRequest) (*heddlev1.ScheduleServicePreviewResponse, error) {
	return s.leader.schedules.Preview(s.leader.now(), req)
}

// Calendar implements api.Schedules.
func (s schedules) Calendar(ctx context.Context, req *heddlev1.ScheduleServiceCalendarRequest) (*heddlev1.ScheduleServiceCalendarResponse, error) {
	return s.leader.schedules.Calendar(ctx, s.leader.now(), req)
}
