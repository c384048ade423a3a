package lead

import (
	"cmp"
	"context"
	"time"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/schedule"
	"github.com/heddle-io/heddle/engine/store"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/uid"
)

// dropLateRuns cancels the runs of schedules of which no job has begun within start_within,
// and returns when to look again. A new leader has taken all that were overdue for paused,
// so that no worker gets one first; that ends here.
func (w *Leader) dropLateRuns(ctx context.Context, reign model.Reign, now time.Time) (next time.Time, err error) {
	overdue, next, err := w.schedules.Overdue(ctx, now)
	var looked []uid.Workflow
	for _, o := range overdue {
		if failed := w.dropLate(ctx, o); failed != nil {
			err = cmp.Or(err, failed)
			continue
		}
		looked = append(looked, o.Run)
		pace.Progress(ctx)
	}
	if len(looked) == 0 {
		return next, err
	}
	w.pauses.Lock()
	defer w.pauses.Unlock()
	unpaused, failed := w.schedules.Looked(ctx, reign, looked)
	if failed != nil {
		return next, w.commandError(reign, failed)
	}
	for _, id := range unpaused {
		w.node.SetWorkflowPaused(id, false)
	}
	return next, err
}

func (w *Leader) dropLate(ctx context.Context, o schedule.Overdue) error {
	if o.Begun {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(access.WithNote(ctx, o.Reason)), commandTime)
	defer cancel()
	return w.tryCommand(ctx, o.Run, func(ctx context.Context, reign model.Reign, leased store.Leases) (model.Effects, error) {
		dropped, eff, err := w.store.DropLateRun(ctx, reign, o.Run, leased)
		if dropped {
			w.cfg.Fired(&schedule.Turned{Fates: map[heddlev1.Fate]int64{heddlev1.Fate_FATE_MISSED: 1}})
		}
		return eff, err
	})
}
