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

// refreshPage is how many schedules a statement of Refresh looks at.
const refreshPage = 1000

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
		rows, err = k.read.SchedulesAfter(ctx, db.SchedulesAfterParams{After: after, MaxRows: refreshPage})
		if err != nil {
			break
		}
		err = k.setDue(ctx, reign, now, rows)
		if err != nil || len(rows) < refreshPage {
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

func (k *Keeper) setDue(ctx context.Context, reign model.Reign, now time.Time, rows []db.SchedulesAfterRow) error {
	var set db.SetDueParams
	for _, r := range rows {
		l := locked{created: r.CreatedAt.Time, decidedTo: r.DecidedTo.Time, name: r.Name, spec: r.Spec}
		due, err := l.due()
		if err != nil {
			continue // the next turn says so
		}
		if r.DueAt.Valid && !r.DueAt.Time.After(now) || r.DueAt.Valid == !due.IsZero() && r.DueAt.Time.Equal(tables.TimeParam(due).Time) {
			continue
		}
		set.Ids, set.DecidedTos, set.DueAts = append(set.Ids, r.ID), append(set.DecidedTos, r.DecidedTo), append(set.DueAts, orNever(due))
	}
	if len(set.Ids) == 0 {
		return nil
	}
	return k.store.Within(ctx, reign, func(tx pgx.Tx) error { return db.New(tx).SetDue(ctx, set) })
}

// due returns when the first time without a fate starts.
func (l *locked) due() (at time.Time, err error) {
	defer survive(&err)
	rules, err := l.rules()
	if err != nil {
		return at, err
	}
	return rules.Due(rules.Next(l.decidedTo)), nil
}

// Retain removes the fates of times before an instant, but for the last ones of each
// schedule, and schedules that were removed long before it.
func (k *Keeper) Retain(ctx context.Context, before time.Time) error {
	err := errors.Join(
		k.read.RetainFires(ctx, tables.TimeParam(before)),
		k.read.RetainTimelyRuns(ctx),
		k.read.ForgetRemovedSchedules(ctx, db.ForgetRemovedSchedulesParams{Before: tables.TimeParam(before.Add(-keepRemoved))}),
	)
	if err != nil {
		return fmt.Errorf("remove fates of schedules: %w", err)
	}
	return nil
}
