package schedule

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Keeper decides about schedules. It is safe for concurrent use: whoever comes
// second waits for the rows of the first.
type Keeper struct {
	store   *store.Store
	limits  wire.Limits
	queries *db.Queries // outside of the leader's transactions
}

// New makes a Keeper.
func New(s *store.Store, limits wire.Limits, server *pg.Server) *Keeper {
	return &Keeper{store: s, limits: limits, queries: db.New(server.Main)}
}

// Turned is what one transaction has done.
type Turned struct {
	Submitted []model.Submitted
	// Cancel are runs that stand in the way of a newer time. They are read from the
	// tables each time, so that a crash before they are cancelled does no harm.
	Cancel []uid.Workflow
	// Awaited are runs whose end lets a time start, and its schedule.
	Awaited map[uid.Workflow]int64
	// Waits: a time of theirs waits.
	Waits bool
	// More is due at once.
	More bool
	// Fates counts the times that were decided, and Late has how much later than due
	// each run started.
	Fates map[heddlev1.Fate]int64
	Late  []time.Duration
	// Skipped counts the skipped times among them, by the name of the schedule.
	Skipped map[string]int64
	// Aside are schedules about which nothing can be decided, by name, with the reason.
	Aside map[string]error
	// Blocked are schedules of which a time could not start because a run waits for its
	// next attempt, by name, with what to do.
	Blocked map[string]string
}

// Turn decides what is due by now, of as many schedules as one transaction takes,
// and looks at those that were woken. If some of them fail, the others are decided all
// the same: then Turn returns what it has done together with an error.
func (k *Keeper) Turn(ctx context.Context, reign model.Reign, now time.Time, woken []int64) (*Turned, error) {
	done, err := k.runTick(ctx, reign, &tick{keeper: k, now: now}, woken, schedulesPerTick)
	if err == nil || stopsAllSchedules(ctx, err) {
		return done, err
	}
	return k.decideOneByOne(ctx, reign, now, woken)
}

func (k *Keeper) runTick(ctx context.Context, reign model.Reign, t *tick, woken []int64, limit int32) (*Turned, error) {
	ctx, cancel := context.WithTimeout(ctx, tickTimeout)
	defer cancel()
	if woken == nil {
		woken = []int64{}
	}
	err := k.store.Within(ctx, reign, func(tx pgx.Tx) (err error) {
		defer recoverAsError(&err)
		rows, err := db.New(tx).LockDueSchedules(ctx, db.LockDueSchedulesParams{Now: tables.TimeParam(t.now), MaxRows: limit, Woken: woken})
		if err != nil {
			return err
		}
		t.moreIsDue = limit > 0 && len(rows) >= int(limit)
		due := make([]lockedSchedule, len(rows))
		for i, r := range rows {
			due[i] = lockedSchedule{id: r.ID, created: r.CreatedAt.Time, decidedTo: r.DecidedTo.Time, nodes: int(r.Nodes), name: r.Name, spec: r.Spec, work: r.Work, runs: r.Runs}
		}
		return t.decide(ctx, tx, due)
	})
	if err != nil {
		return nil, err
	}
	return t.result(), nil
}

// never is later than any time of a schedule.
var never = time.Date(10_001, 1, 1, 0, 0, 0, 0, time.UTC)

// NextDue is when something is due next; far in the future if nothing is.
func (k *Keeper) NextDue(ctx context.Context) (time.Time, error) {
	due, err := k.queries.NextDue(ctx)
	if err != nil {
		return time.Time{}, fmt.Errorf("schedules: %w", err)
	}
	if due.InfinityModifier == pgtype.Infinity {
		return never, nil
	}
	return due.Time, nil
}

// Waiting are the schedules of which a time waits.
func (k *Keeper) Waiting(ctx context.Context) ([]int64, error) {
	ids, err := k.queries.SchedulesThatWait(ctx)
	if err != nil {
		return nil, fmt.Errorf("schedules: %w", err)
	}
	return ids, nil
}
