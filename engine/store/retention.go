package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// MinRetention is the shortest time for which ended workflows are kept. The id of a submission may be a day old, and a
// repeated submission must still find the run of the first.
const MinRetention = 48 * time.Hour

// These bound how much one transaction of retention removes. A workflow is always removed as a whole, so the last one
// may take a transaction beyond retentionMaxNodes.
const (
	retentionMaxWorkflows = 100
	retentionMaxNodes     = 100_000
	retentionMaxLoneJobs  = 5000
)

// Retain removes the workflows and lone jobs that have ended more than keep ago, and returns the number of removed jobs.
// If nothing of a day must stay, its partitions are detached without blocking anyone, and dropped. From other days, and
// from merged partitions, the rows are deleted in chunks.
//
// Only one call may run at a time. If a call is interrupted, the next one finishes its work.
func (s *Store) Retain(ctx context.Context, keep time.Duration) (removed int64, err error) {
	if keep < MinRetention {
		return 0, tables.Invalid("retention is %s, must be at least %s", keep, MinRetention)
	}
	now, err := s.clock.ReadForDeletion(ctx)
	if err != nil {
		return 0, err
	}
	days, err := s.daysOfHistory(ctx)
	if err != nil {
		return 0, fmt.Errorf("retention: %w", err)
	}
	cutoff := now.Add(-keep)
	for _, d := range days {
		if !(d + 1).Time().Before(cutoff) {
			break
		}
		n, err := s.expireDay(ctx, d, cutoff)
		removed += n
		if err != nil {
			return removed, fmt.Errorf("retention of %s: %w", d.Time().Format(time.DateOnly), err)
		}
	}
	n, err := s.removeExpiredFromMerged(ctx, cutoff)
	removed += n
	if err != nil {
		return removed, err
	}
	return removed, s.removeOldRecords(ctx, cutoff)
}

// removeOldRecords removes what belongs to no run and is from before the cutoff, such as the records of operations.
func (s *Store) removeOldRecords(ctx context.Context, cutoff time.Time) error {
	err := errors.Join(
		s.queries.RemoveOperations(ctx, tables.TimeParam(cutoff)),
		s.queries.RemoveOldAudit(ctx, tables.TimeParam(cutoff)),
		s.Keys.Retain(ctx, tables.DayOf(cutoff).First()),
		s.removeOwnersOfRemovedRuns(ctx, tables.DayOf(cutoff).First()),
	)
	if err != nil {
		return fmt.Errorf("retention of operations: %w", err)
	}
	return nil
}

// codeUndefinedTable is the error of Postgres for a table that does not exist.
const codeUndefinedTable = "42P01"

// historyTable is the table of finished jobs. A day counts as existing while this table has a partition for it.
const historyTable = "finished_jobs"

// daysOfHistory returns the days that have a partition of the history, in order. On the way, it finishes what an
// interrupted call of Retain has left: it drops detached tables, and the other partitions of days that have no history.
func (s *Store) daysOfHistory(ctx context.Context) ([]tables.Day, error) {
	partitionTables, err := s.queries.PartitionTables(ctx)
	if err != nil {
		return nil, err
	}
	type partition struct {
		parent string
		day    tables.Day
	}
	var days []tables.Day
	var otherPartitions []partition
	hasHistory := map[tables.Day]bool{}
	for _, table := range partitionTables {
		i := strings.LastIndexByte(table.Name, '_')
		date, err := time.Parse("20060102", table.Name[i+1:])
		if err != nil {
			continue // the name does not end with a day, so this is not a daily partition
		}
		p := partition{table.Name[:i], tables.DayOf(date)}
		attached := table.Attached
		if table.Leaving { // a concurrent detach was interrupted
			if err := s.execUtility(ctx, alterPartitionSQL(p.parent, "DETACH PARTITION", p.day)+" FINALIZE"); err != nil {
				return nil, err
			}
		}
		if !attached {
			attached, err = s.dropDetached(ctx, p.parent, p.day)
			if err != nil {
				return nil, err
			}
		}
		switch {
		case attached && p.parent == historyTable:
			days = append(days, p.day)
			hasHistory[p.day] = true
		case attached:
			otherPartitions = append(otherPartitions, p)
		}
	}
	slices.Sort(days)
	for _, p := range otherPartitions {
		if !hasHistory[p.day] {
			if err := s.detachAndDrop(ctx, p.parent, p.day); err != nil {
				return nil, err
			}
		}
	}
	return days, nil
}

// expireDay removes the runs of a day that have ended before the cutoff, and returns the number of their jobs.
// It drops the day's partitions unless the day is "pinned", which means that one of its runs must stay.
func (s *Store) expireDay(ctx context.Context, d tables.Day, cutoff time.Time) (removed int64, err error) {
	span := db.DayPinnedParams{First: d.First(), Last: (d + 1).First(), Cutoff: tables.TimeParam(cutoff)}
	pinned, err := s.queries.DayPinned(ctx, span)
	if err != nil {
		return 0, err
	}
	if pinned {
		return s.removeExpiredRows(ctx, span)
	}
	// The rows of workflows are removed first, under their locks, so that no retry can revive a graph afterwards.
	// A retry may have come before that, so the day is checked again.
	if _, err := s.removeExpiredGraphs(ctx, span, removeStructureOnly); err != nil {
		return 0, err
	}
	pinned, err = s.queries.DayPinned(ctx, span)
	if err != nil || pinned {
		return 0, err
	}
	removed, err = s.queries.CountFinished(ctx, db.CountFinishedParams{First: span.First, Last: span.Last})
	if err != nil {
		return 0, err
	}
	err = errors.Join(
		s.queries.RemoveAuditOfDay(ctx, db.RemoveAuditOfDayParams{First: span.First, Last: span.Last}),
		s.queries.RemoveStepsOfDay(ctx, db.RemoveStepsOfDayParams{First: span.First, Last: span.Last}),
		s.queries.ForgetKeyedOfDay(ctx, db.ForgetKeyedOfDayParams{First: span.First, Last: span.Last}),
		s.queries.RemoveReadTokensOfDay(ctx, db.RemoveReadTokensOfDayParams{First: span.First, Last: span.Last}),
	)
	if err != nil {
		return 0, err
	}
	if err := s.dropPartitionsOfDay(ctx, d); err != nil {
		return 0, err
	}
	err = s.withPartitionPruning(ctx, func(q *db.Queries) error {
		return q.RemoveTagsOfDay(ctx, db.RemoveTagsOfDayParams{First: span.First, Last: span.Last})
	})
	if err != nil {
		return 0, err
	}
	s.log.InfoContext(ctx, "history dropped", "day", d.Time().Format(time.DateOnly), "jobs", removed)
	return removed, nil
}

// dropPartitionsOfDay drops the partition of the history first. Otherwise a retry could revive a job whose arguments
// have already been dropped with another table.
func (s *Store) dropPartitionsOfDay(ctx context.Context, d tables.Day) error {
	if err := s.detachAndDrop(ctx, historyTable, d); err != nil {
		return err
	}
	s.knownDays.drop(d)
	for _, parent := range partitionedTables {
		if parent == historyTable {
			continue
		}
		// A day from before an upgrade may lack the partitions of newer tables.
		if err := s.detachAndDrop(ctx, parent, d); err != nil && pg.Code(err) != codeUndefinedTable {
			return err
		}
	}
	return nil
}

// detachAndDrop detaches a partition without blocking anyone, and drops it.
func (s *Store) detachAndDrop(ctx context.Context, parent string, d tables.Day) error {
	if err := s.execUtility(ctx, alterPartitionSQL(parent, "DETACH PARTITION", d)+" CONCURRENTLY"); err != nil {
		return err
	}
	reattached, err := s.dropDetached(ctx, parent, d)
	if err == nil && reattached {
		err = fmt.Errorf("cannot drop an expired day's partitions yet, because a job from that day was retried")
	}
	return err
}

// dropDetached drops a table that has been detached. But if somebody has retried a lone job of that day just before,
// the job needs the day's history again. The table is then attached again, and not dropped.
func (s *Store) dropDetached(ctx context.Context, parent string, d tables.Day) (reattached bool, err error) {
	if parent == historyTable {
		open, err := s.queries.DayOpen(ctx, db.DayOpenParams{First: d.First(), Last: (d + 1).First()})
		if err != nil {
			return false, err
		}
		if open {
			bounds := fmt.Sprintf(" FOR VALUES FROM ('%s') TO ('%s')", d.First(), (d + 1).First())
			return true, s.execUtility(ctx, alterPartitionSQL(parent, "ATTACH PARTITION", d)+bounds)
		}
	}
	return false, s.execUtility(ctx, "DROP TABLE "+pgx.Identifier{parent + d.Suffix()}.Sanitize())
}

// alterPartitionSQL returns the statement that attaches or detaches the partition of a day.
func alterPartitionSQL(parent, action string, d tables.Day) string {
	return "ALTER TABLE " + pgx.Identifier{parent}.Sanitize() + " " + action + " " + pgx.Identifier{parent + d.Suffix()}.Sanitize()
}

// removeExpiredRows deletes the graphs and lone jobs in a span of ids that have ended before its cutoff. It is for
// partitions that cannot be dropped.
func (s *Store) removeExpiredRows(ctx context.Context, span db.DayPinnedParams) (int64, error) {
	removed, err := s.removeExpiredGraphs(ctx, span, removeWorkflows)
	if err != nil {
		return removed, err
	}
	for {
		n := int64(0)
		err := pgx.BeginFunc(ctx, s.mainPool, func(tx pgx.Tx) error {
			ids, err := db.New(tx).TakeEndedLoneJobs(ctx, db.TakeEndedLoneJobsParams{
				First: span.First, Last: span.Last, Cutoff: span.Cutoff, MaxRows: retentionMaxLoneJobs,
			})
			if err != nil || len(ids) == 0 {
				return err
			}
			n, err = removeHistory(ctx, tx, ids)
			span.First = ids[len(ids)-1] // the next chunk continues here, so jobs that must stay are read only once
			return err
		})
		removed += n
		if err != nil || n == 0 {
			return removed, err
		}
	}
}

// removeExpiredFromMerged deletes what has ended before the cutoff from the merged partitions. These are never dropped,
// so it also has to delete rows whose run no longer exists.
func (s *Store) removeExpiredFromMerged(ctx context.Context, cutoff time.Time) (removed int64, err error) {
	// After an interrupted merge, the first table has merged the most days.
	periods, err := s.periodsUntil(ctx, mergeOrder[0], tables.DayOf(cutoff))
	if err != nil {
		return 0, fmt.Errorf("retention: %w", err)
	}
	for _, p := range periods {
		if !p.merged {
			continue
		}
		first := p.first.First()
		last := (p.last + 1).First()
		n, err := s.removeExpiredRows(ctx, db.DayPinnedParams{First: first, Last: last, Cutoff: tables.TimeParam(cutoff)})
		removed += n
		if err == nil {
			err = s.removeLeftovers(ctx, first, last)
		}
		if err != nil {
			return removed, fmt.Errorf("retention of %s: %w", p, err)
		}
	}
	return removed, nil
}

// removeLeftovers deletes the rows in a span of ids that belong to no run, such as log lines that arrived after their
// workflow was removed.
func (s *Store) removeLeftovers(ctx context.Context, first, last uid.Workflow) error {
	var leftovers []uid.Workflow
	err := s.withPartitionPruning(ctx, func(q *db.Queries) (err error) {
		leftovers, err = q.FindLeftovers(ctx, db.FindLeftoversParams{First: first, Last: last})
		return err
	})
	if err != nil {
		return err
	}
	for ids := range slices.Chunk(leftovers, retentionMaxWorkflows) {
		err := pgx.BeginFunc(ctx, s.mainPool, func(tx pgx.Tx) error {
			_, err := removeHistory(ctx, tx, ids)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// removeStructureOnly is removeStructure in the form that removeExpiredGraphs takes. It removes no jobs.
func removeStructureOnly(ctx context.Context, tx pgx.Tx, ids []uid.Workflow) (int64, error) {
	return 0, removeStructure(ctx, tx, ids)
}

// removeExpiredGraphs locks the graphs in a span of ids that have ended before its cutoff, and calls remove for them,
// in one transaction for each chunk. It returns the sum of what remove returns.
func (s *Store) removeExpiredGraphs(ctx context.Context, span db.DayPinnedParams, remove func(context.Context, pgx.Tx, []uid.Workflow) (int64, error)) (removed int64, err error) {
	spanStart := span.First
	for {
		more := false
		err := pgx.BeginFunc(ctx, s.mainPool, func(tx pgx.Tx) error {
			locked, err := db.New(tx).TakeEndedWorkflows(ctx, db.TakeEndedWorkflowsParams{
				First: span.First, Last: span.Last, Cutoff: span.Cutoff, MaxRows: retentionMaxWorkflows,
			})
			if err != nil {
				return err
			}
			if len(locked) == 0 {
				// This pass is over. If it has removed anything, another one begins, for the rows that others had locked.
				// Within a pass, span.First advances, so that no chunk has to read past the rows that earlier ones have deleted.
				more = span.First != spanStart
				span.First = spanStart
				return nil
			}
			more = true
			var ids []uid.Workflow
			nodes := int32(0)
			for _, workflow := range locked {
				if nodes >= retentionMaxNodes {
					break
				}
				ids = append(ids, workflow.ID)
				nodes += workflow.NextNode
			}
			span.First = ids[len(ids)-1]
			n, err := remove(ctx, tx, ids)
			removed += n
			return err
		})
		if err != nil || !more {
			return removed, err
		}
	}
}
