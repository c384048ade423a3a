package lead

import (
	"cmp"
	"context"
	"time"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/schedule"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// dropLateRuns cancels the runs of schedules of which no job has begun within start_within, and returns when the
// next run will be overdue.
//
// A takeover tells the dispatcher that all overdue runs are paused, so that no worker gets one before this check.
// dropLateRuns lifts that pause.
func (l *Leader) dropLateRuns(ctx context.Context, reign model.Reign, now time.Time) (next time.Time, err error) {
	overdue, next, err := l.schedules.Overdue(ctx, now)
	var checked []uid.Workflow
	for _, o := range overdue {
		if stepErr := l.dropLateRun(ctx, o); stepErr != nil {
			err = cmp.Or(err, stepErr)
			continue
		}
		checked = append(checked, o.Run)
		pace.Progress(ctx)
	}
	if len(checked) == 0 {
		return next, err
	}
	l.pauseMu.Lock()
	defer l.pauseMu.Unlock()
	unpaused, stepErr := l.schedules.ForgetOverdue(ctx, reign, checked)
	if stepErr != nil {
		return next, l.commandError(reign, stepErr)
	}
	for _, id := range unpaused {
		l.node.SetWorkflowPaused(id, false)
	}
	return next, err
}

// dropLateRun cancels an overdue run and counts its time as missed, unless one of its jobs has begun.
func (l *Leader) dropLateRun(ctx context.Context, o schedule.Overdue) error {
	if o.Begun {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(access.WithNote(ctx, o.Reason)), commandTimeout)
	defer cancel()
	return l.runCommandOnce(ctx, o.Run, func(ctx context.Context, reign model.Reign, leased store.Leases) (model.Effects, error) {
		dropped, eff, err := l.store.DropLateRun(ctx, reign, o.Run, leased)
		if dropped {
			l.cfg.CountScheduleTimes(&schedule.TickResult{Fates: map[heddlev1.Fate]int64{heddlev1.Fate_FATE_MISSED: 1}})
		}
		return eff, err
	})
}
