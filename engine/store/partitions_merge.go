package store

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/gen/db"
)

const (
	// mergeAfterDays is for how many days past retention a day keeps its own partitions. Most days are dropped within
	// that time, which, unlike a merge, blocks nobody.
	mergeAfterDays = 7
	// One merge takes at most maxMergeDays partitions of a table, whose rows weigh at most maxMergeWeight together.
	// Each row counts as one, and so do each 512 bytes of its values; see the query WeighRows.
	maxMergeDays   = 32
	maxMergeWeight = 50_000

	// A merge waits up to mergeLockTimeout for the lock of a table, and tries that maxMergeTries times. It then holds
	// the lock for at most mergeStatementTimeout. Everybody else who needs the table waits meanwhile, and would give up
	// after five seconds.
	mergeLockTimeout      = 250 * time.Millisecond
	maxMergeTries         = 4
	mergeStatementTimeout = 3 * time.Second
)

// mergeOrder has the partitioned tables. The history comes last, because retention drops
// the partitions of a day that has none in the history.
var mergeOrder = append(slices.DeleteFunc(slices.Clone(partitionedTables), func(t string) bool { return t == historyTable }), historyTable)

// codeLockNotAvailable is the SQLSTATE of a statement that has run into lock_timeout.
const codeLockNotAvailable = "55P03"

// period is the range of days that one partition covers.
type period struct {
	first, last tables.Day // both are included
	merged      bool       // the partition is the result of a merge
}

func (p period) String() string {
	return p.first.Time().Format(time.DateOnly) + " to " + p.last.Time().Format(time.DateOnly)
}

// periodsUntil lists the partitions of a table that begin on a day or before it, in order.
func (s *Store) periodsUntil(ctx context.Context, parent string, d tables.Day) ([]period, error) {
	rows, err := s.queries.ListPartitions(ctx, db.ListPartitionsParams{Parent: parent, Day: dateOf(d)})
	periods := make([]period, len(rows))
	for i, r := range rows {
		periods[i] = period{tables.DayOf(r.FirstDay.Time), tables.DayOf(r.LastDay.Time), r.Merged}
	}
	return periods, err
}

// MergeOldDays keeps the number of partitions bounded, although long runs keep old days from being dropped. It moves the
// rows that Retain has left of old days into one partition of each table, and drops the partitions of those days. A day
// with too many rows keeps its own, and the days after it are merged into another one. If a table is in use for long,
// such as by a dump, the rest is left for the next call.
//
// Call it after Retain, and never at the same time.
func (s *Store) MergeOldDays(ctx context.Context, keep time.Duration) error {
	now, err := s.clock.ReadForDeletion(ctx)
	if err != nil {
		return err
	}
	newestToMerge := tables.DayOf(now.Add(-max(keep, MinRetention))) - mergeAfterDays - 1
	remaining, err := s.periodsUntil(ctx, historyTable, newestToMerge)
	if err != nil {
		return fmt.Errorf("merge partitions: %w", err)
	}
	for len(remaining) > 0 {
		n, err := s.countMergeable(ctx, remaining)
		if err != nil {
			return fmt.Errorf("merge partitions: %w", err)
		}
		if n == 0 || (n == 1 && remaining[0].merged) { // the first partition is too large, or nothing can be added to it
			remaining = remaining[1:]
			continue
		}
		merged := period{first: remaining[0].first, last: remaining[n-1].last, merged: true}
		switch err := s.mergePeriod(ctx, merged); {
		case err == nil:
			s.log.InfoContext(ctx, "partitions merged", "days", merged.String())
			remaining = remaining[n-1:] // the next merge adds further days to this partition
			remaining[0] = merged
		case ctx.Err() == nil && slices.Contains([]string{codeLockNotAvailable, codeQueryCanceled}, pg.Code(err)):
			s.log.WarnContext(ctx, "partitions not merged, retention tries again later; if this continues for days, look for long transactions in pg_stat_activity",
				"days", merged.String(), "error", err)
			return nil
		default:
			return fmt.Errorf("merge partitions of %s: %w", merged, err)
		}
	}
	return nil
}

// countMergeable returns how many partitions, from the first on, one merge can take.
func (s *Store) countMergeable(ctx context.Context, periods []period) (int, error) {
	periods = periods[:min(len(periods), maxMergeDays)]
	weightLeft := int64(maxMergeWeight)
	for i, p := range periods {
		if i == 0 && p.merged {
			continue // its rows do not move
		}
		var weight int64
		err := s.withPartitionPruning(ctx, func(q *db.Queries) (err error) {
			weight, err = q.WeighRows(ctx, db.WeighRowsParams{First: p.first.First(), Last: (p.last + 1).First(), MaxRows: weightLeft + 1})
			return err
		})
		weightLeft -= weight
		if err != nil || weightLeft < 0 {
			return i, err
		}
	}
	return len(periods), nil
}

// withPartitionPruning runs queries in a transaction in which Postgres plans them for their actual values. They then lock
// only the partitions of their ids. A generic plan would lock every partition, which may overflow the lock table of Postgres.
func (s *Store) withPartitionPruning(ctx context.Context, run func(*db.Queries) error) error {
	return pgx.BeginFunc(ctx, s.mainPool, func(tx pgx.Tx) error {
		q := db.New(tx)
		if err := q.PlanForValues(ctx); err != nil {
			return err
		}
		return run(q)
	})
}

// mergePeriod merges the partitions of a period. Each table has its own transaction: one that
// locked them all would deadlock with flushes and submissions.
func (s *Store) mergePeriod(ctx context.Context, p period) error {
	for _, parent := range mergeOrder {
		if err := s.mergeTable(ctx, parent, p); err != nil {
			return err
		}
	}
	return nil
}

// mergeTable merges the partitions that one table has for a period.
func (s *Store) mergeTable(ctx context.Context, parent string, p period) error {
	params := db.MergeParams{Parent: parent, First: dateOf(p.first), Last: dateOf(p.last)}
	return pgx.BeginFunc(ctx, s.mainPool, func(tx pgx.Tx) error {
		q := db.New(tx)
		if err := q.PrepareMerge(ctx, db.PrepareMergeParams(params)); err != nil {
			return err
		}
		if err := q.LimitMerge(ctx, db.LimitMergeParams{Wait: pg.Millis(mergeLockTimeout), Hold: pg.Millis(mergeStatementTimeout)}); err != nil {
			return err
		}
		for try := 1; ; try++ {
			// The nested transaction is a savepoint, so the next try need not prepare again.
			err := pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { return db.New(tx).Merge(ctx, params) })
			if pg.Code(err) != codeLockNotAvailable || try == maxMergeTries || !pace.Wait(ctx, nil, mergeLockTimeout) {
				return err
			}
		}
	})
}
