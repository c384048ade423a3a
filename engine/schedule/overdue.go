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

// Overdue is a run that should have begun by now.
type Overdue struct {
	Run    uid.Workflow
	Reason string
	// Begun says that the tables show that it has. Otherwise only the leases can tell.
	Begun bool
}

// Overdue returns runs whose time to begin is over, and when that of the next one is.
func (k *Keeper) Overdue(ctx context.Context, now time.Time) (runs []Overdue, next time.Time, err error) {
	rows, err := k.queries.TimelyRuns(ctx, db.TimelyRunsParams{Now: timeOrInfinity(now), MaxRows: maxOverdueRuns + 1})
	if err != nil {
		return nil, next, fmt.Errorf("runs that must begin in time: %w", err)
	}
	for _, r := range rows {
		if r.StartBy.Time.After(now) || len(runs) == maxOverdueRuns {
			return runs, r.StartBy.Time, nil
		}
		runs = append(runs, Overdue{Run: r.Run, Reason: r.Reason, Begun: r.Begun})
	}
	return runs, never, nil
}

// Looked notes that these runs have begun or were dropped. It returns those that nobody
// has paused.
func (k *Keeper) Looked(ctx context.Context, reign model.Reign, runs []uid.Workflow) (unpaused []uid.Workflow, err error) {
	err = k.store.Within(ctx, reign, func(tx pgx.Tx) (err error) {
		unpaused, err = db.New(tx).ForgetTimelyRuns(ctx, runs)
		return err
	})
	return unpaused, err
}
