package main

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// Statement is what one SQL statement has cost in the measured part of a run, according to pg_stat_statements.
type Statement struct {
	Name    string  `json:"name"` // its name in queries/, or else the beginning of its text
	Calls   int64   `json:"calls"`
	Rows    int64   `json:"rows"`
	Buffers int64   `json:"buffers"`
	Millis  float64 `json:"ms"` // execution time, including waits for locks and for a core
}

// statementsSQL omits the bench's own queries, which run in another database than the peer's.
const statementsSQL = `
SELECT coalesce(substring(query FROM '-- name: (\w+)'), left(btrim(regexp_replace(query, '\s+', ' ', 'g')), 40)),
       sum(calls)::int8, sum(rows)::int8, sum(shared_blks_hit + shared_blks_read)::int8, round(sum(total_exec_time)::numeric, 1)::float8
  FROM pg_stat_statements
 WHERE dbid <> (SELECT oid FROM pg_database WHERE datname = current_database())
 GROUP BY 1 ORDER BY 5 DESC, 1`

// record starts to measure the WAL and, with -statements, the statements. finish adds them to a result that has its number of jobs.
func (p *postgres) record(ctx context.Context) (finish func(*Result) error, err error) {
	if p.tracksStatements {
		if _, err := p.monitor.Exec(ctx, "SELECT pg_stat_statements_reset()"); err != nil {
			return nil, err
		}
	}
	before, err := p.wal(ctx)
	return func(r *Result) error {
		after, err := p.wal(ctx)
		if err != nil || r.Jobs == 0 {
			return err
		}
		r.WALBytes = float64(after-before) / float64(r.Jobs)
		if p.tracksStatements {
			rows, _ := p.monitor.Query(ctx, statementsSQL) // CollectRows returns the error
			r.Statements, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Statement])
		}
		return err
	}, err
}

// printStatements prints the statements of a run as a table, the slowest first.
func printStatements(r Result) {
	if len(r.Statements) == 0 {
		return
	}
	total := Statement{Name: "total"}
	for _, s := range r.Statements {
		total.Calls += s.Calls
		total.Rows += s.Rows
		total.Buffers += s.Buffers
		total.Millis += s.Millis
	}
	fmt.Printf("  %-40s %9s %9s %10s %9s %6s\n", "statement", "calls", "rows", "buffers", "ms", "share")
	for _, s := range append(r.Statements, total) {
		fmt.Printf("  %-40s %9d %9d %10d %9.1f %5.0f%%\n", s.Name, s.Calls, s.Rows, s.Buffers, s.Millis, 100*s.Millis/max(total.Millis, 0.1))
	}
	fmt.Printf("  %.2f statements for each of %d jobs or workflows\n", float64(total.Calls)/float64(r.Jobs), r.Jobs)
}
