package store

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/pace"
)

const (
	// mergeAfter is for how many days past retention a day keeps its partitions. Most
	// days are dropped within that time, which holds up nobody.
	mergeAfter = 7
	// One merge takes so many partitions of a table, with rows of so much weight (see
	// WeighRows).
	mergeDays   = 32
	mergeWeight = 50_000

	// A merge waits for its table for mergeWait, at most mergeTries times, and has it for
	// at most mergeHold. Everybody else who needs the table waits meanwhile, and would
	// give up after five seconds.
	mergeWait  = 250 * time.Millisecond
	mergeTries = 4
	mergeHold  = 3 * time.Second
)

// mergeOrder has the partitioned tables. The history comes last, because retention drops
// the partitions of a day that has none in the history.
var mergeOrder = append(slices.DeleteFunc(slices.Clone(partitioned), func(t string) bool { return t == history }), history)

// The errors of Postgres for lock_timeout and statement_timeout.
const (
	codeNoLock   = "55P03"
	codeTimedOut = "57014"
)

// period is the days of one partition, first to last.
type period struct {
	first, last tables.Day
	merged      bool
}

func (p period) String() string {
	return p.first.Time().Format(time.DateOnly) + " to " + p.last.Time().Format(time.DateOnly)
}

// periodsUntil lists the partitions of a table that begin on a day or before it, in order.
func (s *Store) periodsUntil(ctx context.Context, parent string, d tables.Day) ([]period, error) {
	rows, err := s.queries.ListPartitions(ctx, db.ListPartitionsParams{Parent: parent, Day: dateOf(d)})
	all := make([]period, len(rows))
	for i, r := range rows {
		all[i] = period{tables.DayOf(r.FirstDay.Time), tables.DayOf(r.LastDay.Time), r.Merged}
	}
	return all, err
}

// MergeOldDays bounds the number of partitions that long runs keep. It moves what Retain
// has left of old days into one partition of each table, and drops those of the days. A day
// with too many rows keeps its own, and the days after it are merged into another one.
// If a table is in use for long, as by a dump, the rest is left for the next call.
//
// Call it after Retain and never beside it.
func (s *Store) MergeOldDays(ctx context.Context, keep time.Duration) error {
	now, err := s.clock.Read(ctx)
	if err != nil {
		return err
	}
	rest, err := s.periodsUntil(ctx, history, tables.DayOf(now.Add(-max(keep, MinRetention)))-mergeAfter-1)
	if err != nil {
		return fmt.Errorf("merge partitions: %w", err)
	}
	for len(rest) > 0 {
		n, err := s.mergeable(ctx, rest)
		if err != nil {
			return fmt.Errorf("merge partitions: %w", err)
		}
		if n == 0 || n == 1 && rest[0].merged {
			rest = rest[1:]
			continue
		}
		whole := period{rest[0].first, rest[n-1].last, true}
		switch err := s.merge(ctx, whole); {
		case err == nil:
			s.log.InfoContext(ctx, "partitions merged", "days", whole.String())
			rest = rest[n-1:]
			rest[0] = whole
		case ctx.Err() == nil && slices.Contains([]string{codeNoLock, codeTimedOut}, pg.Code(err)):
			s.log.WarnContext(ctx, "partitions not merged, retention tries again later; if this goes on for days, look for long transactions in pg_stat_activity",
				"days", whole.String(), "error", err)
			return nil
		default:
			return fmt.Errorf("merge partitions of %s: %w", whole, err)
		}
	}
	return nil
}

// mergeable returns how many partitions, from the first on, one merge can take.
func (s *Store) mergeable(ctx context.Context, all []period) (int, error) {
	all = all[:min(len(all), mergeDays)]
	room := int64(mergeWeight)
	for i, p := range all {
		if i == 0 && p.merged {
			continue // its rows do not move
		}
		var weight int64
		err := s.pruned(ctx, func(q *db.Queries) (err error) {
			weight, err = q.WeighRows(ctx, db.WeighRowsParams{First: p.first.First(), Last: (p.last + 1).First(), MaxRows: room + 1})
			return err
		})
		room -= weight
		if err != nil || room < 0 {
			return i, err
		}
	}
	return len(all), nil
}

// pruned runs reads that lock only the partitions of their ids. A generic plan would lock
// every partition, and those of six tables may not fit into the lock table of Postgres.
func (s *Store) pruned(ctx context.Context, read func(*db.Queries) error) error {
	return pgx.BeginFunc(ctx, s.mainPool, func(tx pgx.Tx) error {
		q := db.New(tx)
		if err := q.PlanForValues(ctx); err != nil {
			return err
		}
		return read(q)
	})
}

// merge merges the partitions of a period. Each table has its own transaction: one that
// locked them all would deadlock with flushes and submissions.
func (s *Store) merge(ctx context.Context, p period) error {
	for _, parent := range mergeOrder {
		if err := s.mergeTable(ctx, parent, p); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) mergeTable(ctx context.Context, parent string, p period) error {
	what := db.MergeParams{Parent: parent, First: dateOf(p.first), Last: dateOf(p.last)}
	return pgx.BeginFunc(ctx, s.mainPool, func(tx pgx.Tx) error {
		q := db.New(tx)
		if err := q.PrepareMerge(ctx, db.PrepareMergeParams(what)); err != nil {
			return err
		}
		if err := q.LimitMerge(ctx, db.LimitMergeParams{Wait: pg.Millis(mergeWait), Hold: pg.Millis(mergeHold)}); err != nil {
			return err
		}
		for try := 1; ; try++ {
			// A savepoint, so that the next try need not prepare again.
			err := pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { return db.New(tx).Merge(ctx, what) })
			if pg.Code(err) != codeNoLock || try == mergeTries || !pace.Wait(ctx, nil, mergeWait) {
				return err
			}
		}
	})
}
