package schedule

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/recur"
	"github.com/heddle-io/heddle/internal/uid"
)

// change is a transaction that changes schedules. What is due of them is decided
// first, as they were, or it would never have a fate.
type change struct {
	*tick
	tx pgx.Tx
	q  *db.Queries
}

func (k *Keeper) runChange(ctx context.Context, reign model.Reign, now time.Time, do func(c *change) error) (*Turned, error) {
	t := &tick{keeper: k, now: now}
	err := k.store.Within(ctx, reign, func(tx pgx.Tx) error {
		return do(&change{tick: t, tx: tx, q: db.New(tx)})
	})
	if err != nil {
		return nil, err
	}
	return t.result(), nil
}

// decideUpToNow decides what the clock has reached of locked schedules, jitter or not.
func (c *change) decideUpToNow(ctx context.Context, rows []db.Schedule) error {
	var due []lockedSchedule
	for _, r := range rows {
		if !r.PausedAt.Valid {
			due = append(due, toLockedSchedule(&r))
		}
	}
	c.beforeChange = true
	return c.decide(ctx, c.tx, due)
}

func toLockedSchedule(r *db.Schedule) lockedSchedule {
	return lockedSchedule{id: r.ID, created: r.CreatedAt.Time, decidedTo: r.DecidedTo.Time, nodes: int(r.Nodes), name: r.Name, spec: r.Spec, work: r.Work, runs: r.Runs}
}

// lock finds and locks one schedule.
func (c *change) lock(ctx context.Context, name string) (*db.Schedule, error) {
	rows, err := c.q.LockSchedule(ctx, name)
	if err != nil {
		return nil, err
	}
	if len(rows) == 0 {
		return nil, notFoundError(name)
	}
	return &rows[0], nil
}

func notFoundError(name string) error { return fmt.Errorf("%w: schedule %q", model.ErrNotFound, name) }

// audit leaves an entry in the audit.
func (c *change) audit(ctx context.Context, action, name, note string) error {
	if note != "" {
		name += ": " + note
	}
	_, err := c.tx.Exec(ctx, db.AddAuditSQL, uid.Workflow{}, nil, action, name, access.From(ctx).Name)
	return err
}

// Delete removes a schedule and what is known of its times, for good. Its runs go on.
func (k *Keeper) Delete(ctx context.Context, reign model.Reign, now time.Time, name string) (*Turned, error) {
	return k.runChange(ctx, reign, now, func(c *change) error {
		row, err := c.lock(ctx, name)
		if errors.Is(err, model.ErrNotFound) {
			return c.forgetRemoved(ctx, name)
		}
		if err != nil {
			return err
		}
		if err := c.q.DeleteFires(ctx, []int64{row.ID}); err != nil {
			return err
		}
		if err := c.q.DeleteSchedules(ctx, []int64{row.ID}); err != nil {
			return err
		}
		return c.audit(ctx, "delete schedule", name, "")
	})
}

// Pause lets the times of a schedule pass, without a fate.
func (k *Keeper) Pause(ctx context.Context, reign model.Reign, now time.Time, name, note string) (*Turned, error) {
	return k.runChange(ctx, reign, now, func(c *change) error {
		row, err := c.lock(ctx, name)
		if err != nil || row.PausedAt.Valid {
			return err
		}
		if err := c.decideUpToNow(ctx, []db.Schedule{*row}); err != nil {
			return err
		}
		at := tables.TimeParam(now)
		if err := c.q.SetSchedulePaused(ctx, db.SetSchedulePausedParams{
			ID: row.ID, PausedAt: at, PausedBy: access.From(ctx).Name, PauseNote: note, DecidedTo: at,
		}); err != nil {
			return err
		}
		return c.audit(ctx, "pause schedule", name, note)
	})
}

// Resume goes on from now. With catchUp, the newest time of the pause starts, too.
func (k *Keeper) Resume(ctx context.Context, reign model.Reign, now time.Time, name string, catchUp bool) (*Turned, error) {
	return k.runChange(ctx, reign, now, func(c *change) error {
		row, err := c.lock(ctx, name)
		if err != nil || !row.PausedAt.Valid {
			return err
		}
		l := toLockedSchedule(row)
		rules, err := l.parseRules()
		if err != nil {
			return err
		}
		if passed := rules.Last(row.PausedAt.Time, now); catchUp && !passed.IsZero() {
			fills := db.FillFiresParams{Schedule: row.ID, FireAts: timestamps([]time.Time{passed}), Now: tables.TimeParam(now), Filled: int16(recur.ByClock)}
			if _, err := c.q.FillFires(ctx, fills); err != nil {
				return err
			}
		}
		at := tables.TimeParam(now)
		if err := c.q.SetSchedulePaused(ctx, db.SetSchedulePausedParams{ID: row.ID, DueAt: at, DecidedTo: at}); err != nil {
			return err
		}
		return c.audit(ctx, "resume schedule", name, "")
	})
}
