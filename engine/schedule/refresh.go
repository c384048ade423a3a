package schedule

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/schedule/recur"
)

// refreshPageSize is how many schedules Refresh reads with one query.
const refreshPageSize = 1000

// Refresh undoes the decisions about times that lie in the future, which exist after the clock was set back. Then it
// computes when each schedule is due, because this engine may have newer rules for time zones. The leader calls it
// after a takeover, and when the clock has gone back.
//
// now is the database's time. A decision is undone only if it also lies after engineTime, or a database whose clock is
// weeks behind would make the schedules forget those weeks, and catch up on them later.
func (k *Keeper) Refresh(ctx context.Context, reign model.Reign, now, engineTime time.Time) error {
	err := k.undoFutureDecisions(ctx, reign, slices.MaxFunc([]time.Time{now, engineTime}, time.Time.Compare))
	if err == nil {
		err = k.updateAllDueTimes(ctx, reign, now)
	}
	if err != nil {
		return fmt.Errorf("look at all schedules: %w", err)
	}
	return nil
}

// undoFutureDecisions resets the schedules that are decided beyond now. Times that have started a run keep their fate.
func (k *Keeper) undoFutureDecisions(ctx context.Context, reign model.Reign, now time.Time) error {
	return k.store.InFencedTx(ctx, reign, func(tx pgx.Tx) error {
		q := db.New(tx)
		ids, err := q.TakeBackSchedules(ctx, db.TakeBackSchedulesParams{Now: tables.TimeParam(now), LimitAt: tables.TimeParam(now.Add(recur.Grace))})
		if err != nil || len(ids) == 0 {
			return err
		}
		return q.ForgetFires(ctx, db.ForgetFiresParams{Ids: ids, Now: tables.TimeParam(now)})
	})
}

func (k *Keeper) updateAllDueTimes(ctx context.Context, reign model.Reign, now time.Time) error {
	var afterID int64
	for {
		rows, err := k.queries.SchedulesAfter(ctx, db.SchedulesAfterParams{After: afterID, MaxRows: refreshPageSize})
		if err != nil {
			return err
		}
		err = k.updateDueTimes(ctx, reign, now, rows)
		if err != nil || len(rows) < refreshPageSize {
			return err
		}
		afterID = rows[len(rows)-1].ID
		pace.Progress(ctx)
	}
}

// updateDueTimes corrects due_at in those rows where this engine computes another time.
func (k *Keeper) updateDueTimes(ctx context.Context, reign model.Reign, now time.Time, rows []db.SchedulesAfterRow) error {
	var params db.SetDueParams
	for _, r := range rows {
		schedule := scheduleRow{createdAt: r.CreatedAt.Time, decidedTo: r.DecidedTo.Time, name: r.Name, spec: r.Spec}
		due, err := schedule.nextDue()
		if err != nil {
			continue // the schedule's next tick reports the fault
		}
		isDueAlready := r.DueAt.Valid && !r.DueAt.Time.After(now)
		isUnchanged := r.DueAt.Valid == !due.IsZero() && r.DueAt.Time.Equal(tables.TimeParam(due).Time)
		if isDueAlready || isUnchanged {
			continue
		}
		params.Ids = append(params.Ids, r.ID)
		params.DecidedTos = append(params.DecidedTos, r.DecidedTo)
		params.DueAts = append(params.DueAts, timeOrInfinity(due))
	}
	if len(params.Ids) == 0 {
		return nil
	}
	return k.store.InFencedTx(ctx, reign, func(tx pgx.Tx) error { return db.New(tx).SetDue(ctx, params) })
}

// nextDue returns when the first undecided time is due, with its jitter. It returns zero if there is no further time.
func (r *scheduleRow) nextDue() (at time.Time, err error) {
	defer recoverAsError(&err)
	rules, err := r.parseRules()
	if err != nil {
		return at, err
	}
	return rules.Due(rules.Next(r.decidedTo)), nil
}

// Retain deletes the fates of times earlier than before, except the latest ones of each schedule. It also deletes the
// schedules that were removed more than removedRetention before that.
func (k *Keeper) Retain(ctx context.Context, before time.Time) error {
	err := errors.Join(
		k.queries.RetainFires(ctx, tables.TimeParam(before)),
		k.queries.RetainTimelyRuns(ctx),
		k.queries.ForgetRemovedSchedules(ctx, db.ForgetRemovedSchedulesParams{Before: tables.TimeParam(before.Add(-removedRetention))}),
	)
	if err != nil {
		return fmt.Errorf("remove fates of schedules: %w", err)
	}
	return nil
}
