package schedule

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxOverdueRuns is how many runs Overdue returns at most.
const maxOverdueRuns = 200

// Overdue is a run whose first job had to begin by now, according to its schedule's start_within.
type Overdue struct {
	Run uid.Workflow
	// Reason is the note for the cancel of the run, if it has not begun.
	Reason string
	// Begun is true if the tables show that a job has begun. If it is false, a job may still be leased.
	Begun bool
}

// Overdue returns the runs that had to begin by now, and the time by which the next run has to.
func (k *Keeper) Overdue(ctx context.Context, now time.Time) (runs []Overdue, next time.Time, err error) {
	rows, err := k.queries.TimelyRuns(ctx, db.TimelyRunsParams{Now: timeOrInfinity(now), MaxRows: maxOverdueRuns + 1})
	if err != nil {
		return nil, next, fmt.Errorf("find scheduled runs that have a start deadline: %w", err)
	}
	for _, r := range rows {
		if r.StartBy.Time.After(now) || len(runs) == maxOverdueRuns {
			return runs, r.StartBy.Time, nil
		}
		runs = append(runs, Overdue{Run: r.Run, Reason: r.Reason, Begun: r.Begun})
	}
	return runs, never, nil
}

// ForgetOverdue removes runs from timely_runs, after they have begun or were cancelled for being late. It returns those of
// them that are not paused.
func (k *Keeper) ForgetOverdue(ctx context.Context, reign model.Reign, runs []uid.Workflow) (unpaused []uid.Workflow, err error) {
	err = k.store.InFencedTx(ctx, reign, func(tx pgx.Tx) (err error) {
		unpaused, err = db.New(tx).ForgetTimelyRuns(ctx, runs)
		return err
	})
	return unpaused, err
}
