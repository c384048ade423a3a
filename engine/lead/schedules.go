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
	// scheduleRest is how long it sleeps at most: the clock may be set.
	scheduleRest = time.Minute
	// scheduleGap is between two looks if what is due is held by somebody who changes it.
	scheduleGap = 50 * time.Millisecond
	// scheduleRetry is the longest pause after a failure: the other schedules wait, too.
	scheduleRetry = 2 * time.Second
	// clockBack is how far the database's clock may go back unnoticed.
	clockBack = time.Minute
)

// schedules starts recurring work, and changes and shows its schedules.
type schedules struct{ w *Leader }

var _ api.Schedules = schedules{}

// awaited knows the runs for whose end a time of a schedule waits. It is a hint: who
// is forgotten is found at the next look.
type awaited struct {
	mu    sync.Mutex
	runs  map[uid.Workflow]int64
	ended map[int64]bool // schedules to look at
	wake  chan struct{}

	blocked logthrottle.Log // schedules about which the log has spoken
}

func newAwaited() *awaited {
	return &awaited{runs: map[uid.Workflow]int64{}, ended: map[int64]bool{}, wake: make(chan struct{}, 1)}
}

func (a *awaited) add(runs map[uid.Workflow]int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for run, s := range runs {
		a.runs[run] = s
	}
}

// end tells that workflows have ended.
func (a *awaited) end(ids []uid.Workflow) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.runs) == 0 {
		return
	}
	for _, id := range ids {
		if s, ok := a.runs[id]; ok {
			delete(a.runs, id)
			a.ended[s] = true
			pace.Wake(a.wake)
		}
	}
}

// take gives the schedules of which a run has ended.
func (a *awaited) take() []int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	ids := make([]int64, 0, len(a.ended))
	for id := range a.ended {
		ids = append(ids, id)
	}
	clear(a.ended)
	return ids
}

func (a *awaited) forget() {
	a.mu.Lock()
	defer a.mu.Unlock()
	clear(a.runs)
	clear(a.ended)
}

// now is the database's clock.
func (w *Leader) now() time.Time { return time.UnixMicro(w.cfg.Now()).UTC() }

// keepSchedules starts what is due, and sleeps until something is.
func (w *Leader) keepSchedules(ctx context.Context) {
	loop := w.begin(ctx, "schedules")
	loop.pause = pace.NewBackoff(firstPause, scheduleRetry)
	w.awaited.forget()
	l := &lookout{w: w, loop: loop, held: w.loop("start of a schedule that is due"), late: w.loop("drop of runs that are too late")}
	for {
		again, stop := loop.try(ctx, func() error { return l.look(ctx, w.now()) })
		if stop {
			return
		}
		if again {
			continue
		}
		if pause := l.next.Sub(w.now()); pause > 0 && !pace.Wait(ctx, w.awaited.wake, pause) {
			return
		}
	}
}

// lookout knows when the leader has to look at schedules again. What others change
// wakes it: only the leader changes schedules.
type lookout struct {
	w      *Leader
	loop   *loop
	held   *loop     // fails while a look leaves behind what is due
	late   *loop     // fails while a run that is too late cannot be dropped
	seen   time.Time // the clock at the last look; zero: there was none
	polled time.Time // at the last look at all times that wait
	waits  bool      // there are some
	next   time.Time
}

var errHeld = errors.New("another transaction has locked its row in the table schedules; end that transaction")

// look runs one turn, if something is due or may go on.
func (l *lookout) look(ctx context.Context, now time.Time) error {
	w := l.w
	ctx = pace.WithProgress(ctx, l.loop.progress)
	reign, leading := w.cfg.Reign()
	if !leading {
		return api.ErrNotLeader
	}
	if l.seen.IsZero() || now.Before(l.seen.Add(-clockBack)) {
		if err := w.commandError(reign, w.schedules.Refresh(ctx, reign, now)); err != nil {
			return err
		}
		l.polled = time.Time{}
	}
	l.seen = now
	nextLate := l.dropLate(ctx, reign, now) // first, so that no time is skipped for a run that is too late
	woken := w.awaited.take()
	if pause := now.Sub(l.polled); l.waits && pause >= schedulePoll || pause >= scheduleRest {
		waiting, err := w.schedules.Waiting(ctx)
		if err != nil {
			return err
		}
		l.polled, l.waits = now, len(waiting) > 0
		woken = append(woken, waiting...)
	}
	next, err := w.schedules.NextDue(ctx)
	if err != nil {
		return err
	}
	var held error
	if len(woken) > 0 || !next.After(now) {
		done, err := w.turned(reign, func() (*schedule.Turned, error) { return w.schedules.Turn(ctx, reign, now, woken) })
		if done != nil {
			w.cancelFor(ctx, done.Cancel)
			l.waits = l.waits || done.Waits
		}
		if err != nil {
			return err
		}
		if len(done.Submitted) > 0 {
			nextLate = l.dropLate(ctx, reign, now)
		}
		next = now
		if !done.More {
			next, err = w.schedules.NextDue(ctx)
			if err != nil {
				return err
			}
			if next.Before(now.Add(-time.Second)) {
				held = errHeld
			}
			if soonest := now.Add(scheduleGap); next.Before(soonest) {
				next = soonest
			}
		}
	}
	l.held.note(held)
	rest := scheduleRest
	if l.waits {
		rest = schedulePoll
	}
	l.next = slices.MinFunc([]time.Time{next, nextLate, now.Add(rest)}, time.Time.Compare)
	return nil
}

// dropLate drops the runs that are too late, and returns when to do so again. If it fails,
// other runs start all the same.
func (l *lookout) dropLate(ctx context.Context, reign model.Reign, now time.Time) time.Time {
	next, err := l.w.dropLateRuns(ctx, reign, now)
	if ctx.Err() == nil {
		l.late.note(err)
	}
	if err != nil {
		return now.Add(scheduleRetry)
	}
	return next
}

// turned runs transactions about schedules, and hands on what they have started, also
// if some of them failed.
func (w *Leader) turned(reign model.Reign, run func() (*schedule.Turned, error)) (*schedule.Turned, error) {
	mark := w.node.Begin()
	done, err := run()
	if done == nil {
		w.node.End(mark)
		return nil, w.commandError(reign, err)
	}
	w.awaited.add(done.Awaited) // before the runs can end
	w.cfg.Fired(done)
	w.submitted(mark, done.Submitted)
	for name, why := range done.Aside {
		w.log.Error("a schedule cannot start runs; put it again or delete it", "schedule", name, "error", why)
	}
	for name, why := range done.Blocked {
		if w.awaited.blocked.News(name) {
			w.log.Warn("a schedule is blocked by a run that waits to retry", "schedule", name, "reason", why)
		}
	}
	return done, w.commandError(reign, err)
}

// cancelFor cancels runs that stand in the way of a newer time. It waits for their
// end, and the tables say so: a run that is not cancelled now is at the next look.
func (w *Leader) cancelFor(ctx context.Context, runs []uid.Workflow) {
	for _, id := range runs {
		if err := (commander{w}).Cancel(ctx, id, dag.Root, false); err != nil && ctx.Err() == nil {
			w.log.Warn("a run that a newer one of its schedule replaces was not cancelled", "workflow", id.String(), "error", err)
		}
		pace.Progress(ctx)
	}
}

// change runs a change of schedules on the leader.
func (s schedules) change(ctx context.Context, run func(ctx context.Context, reign model.Reign, now time.Time) (*schedule.Turned, error)) error {
	reign, leading := s.w.cfg.Reign()
	if !leading {
		return api.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandTime)
	defer cancel()
	if err := s.w.uses(ctx, &s.w.features.schedules); err != nil {
		return err
	}
	_, err := s.w.turned(reign, func() (*schedule.Turned, error) { return run(ctx, reign, s.w.now()) })
	pace.Wake(s.w.awaited.wake)
	return err
}

// Put implements api.Schedules.
func (s schedules) Put(ctx context.Context, req *heddlev1.ScheduleServicePutRequest) (changed bool, view *heddlev1.ScheduleView, err error) {
	err = s.change(ctx, func(ctx context.Context, reign model.Reign, now time.Time) (done *schedule.Turned, err error) {
		if err := s.w.mayRecur(ctx, req.GetSchedule()); err != nil {
			return nil, err
		}
		changed, done, err = s.w.schedules.Put(ctx, reign, now, req)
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
		if err := s.w.mayRecur(ctx, req.GetSchedules()...); err != nil {
			return nil, err
		}
		applied, done, err := s.w.schedules.Apply(ctx, reign, now, req.GetOwner(), req.GetSchedules(), req.GetDryRun())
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
		run, done, err = s.w.schedules.Trigger(ctx, reign, now, name, id)
		return done, err
	})
	return run, err
}

// Pause implements api.Schedules.
func (s schedules) Pause(ctx context.Context, name, note string) error {
	return s.change(ctx, func(ctx context.Context, reign model.Reign, now time.Time) (*schedule.Turned, error) {
		return s.w.schedules.Pause(ctx, reign, now, name, note)
	})
}

// Resume implements api.Schedules.
func (s schedules) Resume(ctx context.Context, name string, catchUp bool) error {
	return s.change(ctx, func(ctx context.Context, reign model.Reign, now time.Time) (*schedule.Turned, error) {
		return s.w.schedules.Resume(ctx, reign, now, name, catchUp)
	})
}

// Delete implements api.Schedules.
func (s schedules) Delete(ctx context.Context, name string) error {
	return s.change(ctx, func(ctx context.Context, reign model.Reign, now time.Time) (*schedule.Turned, error) {
		return s.w.schedules.Delete(ctx, reign, now, name)
	})
}

// Backfill implements api.Schedules.
func (s schedules) Backfill(ctx context.Context, req *heddlev1.ScheduleServiceBackfillRequest) (times int, err error) {
	err = s.change(ctx, func(ctx context.Context, reign model.Reign, now time.Time) (done *schedule.Turned, err error) {
		times, done, err = s.w.schedules.Backfill(ctx, reign, now, req)
		return done, err
	})
	return times, err
}

// Get implements api.Schedules.
func (s schedules) Get(ctx context.Context, name string) (*heddlev1.ScheduleView, error) {
	return s.w.schedules.Get(ctx, s.w.now(), name)
}

// List implements api.Schedules.
func (s schedules) List(ctx context.Context, req *heddlev1.ScheduleServiceListRequest) (*heddlev1.ScheduleServiceListResponse, error) {
	return s.w.schedules.List(ctx, s.w.now(), req)
}

// Runs implements api.Schedules.
func (s schedules) Runs(ctx context.Context, req *heddlev1.ScheduleServiceRunsRequest) (*heddlev1.ScheduleServiceRunsResponse, error) {
	return s.w.schedules.Runs(ctx, req)
}

// Preview implements api.Schedules.
func (s schedules) Preview(req *heddlev1.ScheduleServicePreviewRequest) (*heddlev1.ScheduleServicePreviewResponse, error) {
	return s.w.schedules.Preview(s.w.now(), req)
}

// Calendar implements api.Schedules.
func (s schedules) Calendar(ctx context.Context, req *heddlev1.ScheduleServiceCalendarRequest) (*heddlev1.ScheduleServiceCalendarResponse, error) {
	return s.w.schedules.Calendar(ctx, s.w.now(), req)
}
