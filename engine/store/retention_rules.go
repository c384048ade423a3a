package store

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/retention"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// RetainByRules is Retain for a policy with rules. It costs more, because it reads every run that is older than the
// shortest time of the policy.
func (s *Store) RetainByRules(ctx context.Context, policy retention.Policy) (removed int64, err error) {
	shortest := policy.Shortest()
	if shortest < MinRetention {
		return 0, tables.Invalid("retention is %s, must be at least %s", shortest, MinRetention)
	}
	now, err := s.clock.ReadForDeletion(ctx)
	if err != nil {
		return 0, err
	}
	if _, err := s.daysOfHistory(ctx); err != nil { // it finishes what an interrupted call has left
		return 0, fmt.Errorf("retention: %w", err)
	}
	pass := retentionPass{store: s, policy: policy, now: now, cutoff: now.Add(-shortest)}
	periods, err := s.periodsUntil(ctx, mergeOrder[0], tables.DayOf(pass.cutoff)-1)
	if err != nil {
		return 0, fmt.Errorf("retention: %w", err)
	}
	for _, p := range periods {
		if err := pass.expirePeriod(ctx, p); err != nil {
			return pass.removedJobs, fmt.Errorf("retention of %s: %w", p, err)
		}
	}
	if policy.Default == retention.Forever {
		return pass.removedJobs, s.removeOwnersOfRemovedRuns(ctx, tables.DayOf(pass.cutoff).First())
	}
	return pass.removedJobs, s.removeOldRecords(ctx, now.Add(-policy.Default))
}

// retentionPass is one call of RetainByRules.
type retentionPass struct {
	store       *Store
	policy      retention.Policy
	now         time.Time
	cutoff      time.Time // no rule removes a run that has ended after it
	removedJobs int64
}

// endedRun is a graph or lone job that has ended before the cutoff.
type endedRun = db.EndedGraphsWithRoutesRow

// judgedRuns says what the rules make of some graphs, or of some lone jobs.
type judgedRuns struct {
	lone     bool
	expired  []uid.Workflow
	someStay bool
}

// expirePeriod removes the runs of a partition whose time is over. If the rules keep nothing of a day, the day is
// treated as without rules, so that its partitions are dropped.
func (r *retentionPass) expirePeriod(ctx context.Context, p period) error {
	someStay := false
	err := r.judgePeriod(ctx, p, func(runs judgedRuns) (bool, error) {
		someStay = runs.someStay
		return !someStay, nil
	})
	if err != nil {
		return err
	}
	if !someStay && !p.merged {
		removed, err := r.store.expireDay(ctx, p.first, r.cutoff)
		r.removedJobs += removed
		return err
	}
	err = r.judgePeriod(ctx, p, func(runs judgedRuns) (bool, error) { return true, r.removeExpired(ctx, runs) })
	if err != nil || !p.merged {
		return err
	}
	return r.store.removeLeftovers(ctx, p.first.First(), (p.last + 1).First())
}

// judgePeriod applies the rules to the runs of a period. It passes them to visit in chunks, until that returns false.
func (r *retentionPass) judgePeriod(ctx context.Context, p period, visit func(judgedRuns) (bool, error)) error {
	for _, lone := range []bool{false, true} {
		span := db.EndedGraphsWithRoutesParams{After: p.first.First(), Last: (p.last + 1).First(), Cutoff: tables.TimeParam(r.cutoff)}
		for {
			runs, err := r.readChunk(ctx, span, lone)
			if err != nil {
				return err
			}
			if len(runs) == 0 {
				break
			}
			span.After = runs[len(runs)-1].ID
			expired, err := r.expiredAmong(ctx, runs)
			if err != nil {
				return err
			}
			goOn, err := visit(judgedRuns{lone: lone, expired: expired, someStay: len(expired) < len(runs)})
			if err != nil || !goOn {
				return err
			}
		}
	}
	return nil
}

// readChunk reads as many graphs or lone jobs as one transaction may remove.
func (r *retentionPass) readChunk(ctx context.Context, span db.EndedGraphsWithRoutesParams, lone bool) ([]endedRun, error) {
	if lone {
		rows, err := r.store.queries.EndedLoneJobsWithRoutes(ctx, db.EndedLoneJobsWithRoutesParams{
			After: span.After, Last: span.Last, Cutoff: span.Cutoff, MaxRows: retentionMaxLoneJobs,
		})
		runs := make([]endedRun, len(rows))
		for i := range rows {
			runs[i] = endedRun(rows[i])
		}
		return runs, err
	}
	span.MaxRows = retentionMaxWorkflows
	span.MaxNodes = retentionMaxNodes
	return r.store.queries.EndedGraphsWithRoutes(ctx, span)
}

// expiredAmong returns those of the runs whose time is over.
//
// The last run of a chain or of a unique key waits for the earlier ones. Otherwise the key would lead to an old failure
// whose work a later run has done, and somebody might retry it. A chain would be left without an end.
func (r *retentionPass) expiredAmong(ctx context.Context, runs []endedRun) ([]uid.Workflow, error) {
	var expired []uid.Workflow
	for _, run := range runs {
		queues := make([]string, len(run.Routes))
		for i, id := range run.Routes {
			route, err := r.store.Route(ctx, id)
			if err != nil {
				return nil, err
			}
			queues[i] = route.Queue
		}
		if r.now.Sub(run.FinishedAt.Time) > r.policy.Keep(dag.Outcome(run.Outcome), queues) {
			expired = append(expired, run.ID)
		}
	}
	if len(expired) == 0 {
		return nil, nil
	}
	waiting, err := r.store.queries.LastOfSeveralRuns(ctx, expired)
	return slices.DeleteFunc(expired, func(id uid.Workflow) bool { return slices.Contains(waiting, id) }), err
}

// removeExpired removes the expired runs, except those that have an open mark or were revived meanwhile.
func (r *retentionPass) removeExpired(ctx context.Context, runs judgedRuns) error {
	if len(runs.expired) == 0 {
		return nil
	}
	return pgx.BeginFunc(ctx, r.store.mainPool, func(tx pgx.Tx) error {
		locked, err := r.lockExpired(ctx, db.New(tx), runs)
		if err != nil || len(locked) == 0 {
			return err
		}
		remove := removeWorkflows
		if runs.lone {
			remove = removeHistory
		}
		removed, err := remove(ctx, tx, locked)
		r.removedJobs += removed
		return err
	})
}

func (r *retentionPass) lockExpired(ctx context.Context, q *db.Queries, runs judgedRuns) ([]uid.Workflow, error) {
	cutoff := tables.TimeParam(r.cutoff)
	if !runs.lone {
		return q.TakeEndedWorkflowsAmong(ctx, db.TakeEndedWorkflowsAmongParams{Ids: runs.expired, Cutoff: cutoff})
	}
	span := tables.SpanOf(runs.expired)
	return q.TakeEndedLoneJobsAmong(ctx, db.TakeEndedLoneJobsAmongParams{Ids: span.Ids, First: span.First, Last: span.Last, Cutoff: cutoff})
}
