package schedule

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/recur"
)

// refreshPageSize is how many schedules a statement of Refresh looks at.
const refreshPageSize = 1000

// Refresh is for a new leader, and for a clock that was set back. It computes anew
// when everything is due, as this engine's rules of time zones may be newer, and
// takes back what was decided of times to come.
func (k *Keeper) Refresh(ctx context.Context, reign model.Reign, now time.Time) error {
	err := k.store.Within(ctx, reign, func(tx pgx.Tx) error {
		q := db.New(tx)
		ids, err := q.TakeBackSchedules(ctx, db.TakeBackSchedulesParams{Now: tables.TimeParam(now), LimitAt: tables.TimeParam(now.Add(recur.Grace))})
		if err != nil || len(ids) == 0 {
			return err
		}
		return q.ForgetFires(ctx, db.ForgetFiresParams{Ids: ids, Now: tables.TimeParam(now)})
	})
	for after := int64(0); err == nil; {
		var rows []db.SchedulesAfterRow
		rows, err = k.queries.SchedulesAfter(ctx, db.SchedulesAfterParams{After: after, MaxRows: refreshPageSize})
		if err != nil {
			break
		}
		err = k.updateDueTimes(ctx, reign, now, rows)
		if err != nil || len(rows) < refreshPageSize {
			break
		}
		after = rows[len(rows)-1].ID
		pace.Progress(ctx)
	}
	if err != nil {
		return fmt.Errorf("look at all schedules: %w", err)
	}
	return nil
}

func (k *Keeper) updateDueTimes(ctx context.Context, reign model.Reign, now time.Time, rows []db.SchedulesAfterRow) error {
	var params db.SetDueParams
	for _, r := range rows {
		l := lockedSchedule{created: r.CreatedAt.Time, decidedTo: r.DecidedTo.Time, name: r.Name, spec: r.Spec}
		due, err := l.nextDue()
		if err != nil {
			continue // the next turn says so
		}
		if r.DueAt.Valid && !r.DueAt.Time.After(now) || r.DueAt.Valid == !due.IsZero() && r.DueAt.Time.Equal(tables.TimeParam(due).Time) {
			continue
		}
		params.Ids, params.DecidedTos, params.DueAts = append(params.Ids, r.ID), append(params.DecidedTos, r.DecidedTo), append(params.DueAts, timeOrInfinity(due))
	}
	if len(params.Ids) == 0 {
		return nil
	}
	return k.store.Within(ctx, reign, func(tx pgx.Tx) error { return db.New(tx).SetDue(ctx, params) })
}

// nextDue returns when the first time without a fate starts.
func (l *lockedSchedule) nextDue() (at time.Time, err error) {
	defer recoverAsError(&err)
	rules, err := l.parseRules()
	if err != nil {
		return at, err
	}
	return rules.Due(rules.Next(l.decidedTo)), nil
}

// Retain removes the fates of times before an instant, but for the last ones of each
// schedule, and schedules that were removed long before it.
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
