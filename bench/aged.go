package main

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/schema"
)

// aged is the peer whose database is not new: it has a history, and jobs that
// wait for another day or for workers that are not there.
const aged = "heddle-aged"

// finishedJobs is how many jobs the history has, over however many days.
const finishedJobs = 20_000_000

// agedDatabase is where all runs of that peer begin: each gets a copy.
const agedDatabase = "bench_aged"

// past is what an aged database has.
type past struct {
	days    int
	waiting int
}

// parseDays reads 30d or 1y.
func parseDays(text string) (int, error) {
	if text == "" {
		return 0, nil
	}
	number, unit := text[:len(text)-1], map[byte]int{'d': 1, 'y': 365}[text[len(text)-1]]
	n, err := strconv.Atoi(number)
	if err != nil || unit == 0 || n < 1 || n*unit > 10*365 {
		return 0, fmt.Errorf("-history: %q is not a number of days or years, such as 30d or 1y", text)
	}
	return n * unit, nil
}

// build makes the database that runs are copied from.
func (p past) build(ctx context.Context, pg *postgres) error {
	if err := pg.exec(ctx, "CREATE DATABASE "+agedDatabase); err != nil {
		return err
	}
	dsn, err := pg.dsn(agedDatabase)
	if err != nil {
		return err
	}
	if err := schema.Migrate(ctx, dsn, ""); err != nil {
		return err
	}
	first := []string{
		`INSERT INTO routes (queue, kind) VALUES ('default', 'noop'), ('unserved', 'noop')`,
		fmt.Sprintf(`SELECT heddle_ensure_partitions((now() - interval '%d days')::date, (now() + interval '3 days')::date)`, p.days),
	}
	if err := onOne(ctx, dsn, first...); err != nil {
		return err
	}
	// Two at a time: the machine has two cores.
	var all []string
	const parts = 8
	for i := range parts {
		if p.days > 0 {
			all = append(all, history(p.days, i, parts))
		}
		if p.waiting > 0 {
			all = append(all, waiting(p.waiting, i, parts))
		}
	}
	if err := sideBySide(ctx, dsn, all); err != nil {
		return err
	}
	return onOne(ctx, dsn, "VACUUM (ANALYZE)", "CHECKPOINT")
}

// id is SQL for a UUIDv7 of the time at, in milliseconds, that n makes unique.
func id(at, n string) string {
	return fmt.Sprintf(`(lpad(to_hex(%s), 12, '0') || '7' || substr(md5(%s::text), 1, 3) || '8' || substr(md5(%[2]s::text), 4, 15))::uuid`, at, n)
}

// history is a share of the jobs that have ended, evenly over the days. The last
// hour is left to the run.
func history(days, part, parts int) string {
	each := finishedJobs / parts
	return fmt.Sprintf(`
INSERT INTO finished_jobs (workflow_id, run_at, started_at, finished_at, node, route, turn, outcome, priority, attempt, max_attempts, key, worker, args)
SELECT %s, at, at, at + interval '5 ms', 1, 1, 1, 1, 0, 1, 10, '', 'worker:1', '{}'
  FROM (SELECT n, now() - interval '1 hour' - (%d - n) * interval '%d microseconds' AS at FROM generate_series(%d, %d) n) j`,
		id(`(extract(epoch FROM at) * 1000)::int8`, "n"), finishedJobs, int64(days)*24*3600*1_000_000/finishedJobs, part*each+1, (part+1)*each)
}

// waiting is a share of the jobs that wait: every other one of the worker's queue,
// due next month, the rest due in a queue that no worker serves.
func waiting(jobs, part, parts int) string {
	return fmt.Sprintf(`
INSERT INTO jobs (workflow_id, run_at, node, route, state, priority, max_attempts, args)
SELECT %s, CASE n %% 2 WHEN 0 THEN now() + interval '30 days' ELSE now() - interval '1 hour' END, 1, 1 + n %% 2, 1, 0, 10, '{}'
  FROM generate_series(%d, %d) n`,
		id(`(extract(epoch FROM now() - interval '2 hours') * 1000)::int8 + n / 1000`, "(-n)"), part*(jobs/parts)+1, (part+1)*(jobs/parts))
}

// onOne runs statements on one connection, in the engine's schema.
func onOne(ctx context.Context, dsn string, statements ...string) error {
	conn, err := pgx.Connect(ctx, dsn)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	for _, sql := range append([]string{"SET search_path = heddle", "SET synchronous_commit = off"}, statements...) {
		if _, err := conn.Exec(ctx, sql); err != nil {
			return fmt.Errorf("%.80s: %w", strings.TrimSpace(sql), err)
		}
	}
	return nil
}

func sideBySide(ctx context.Context, dsn string, statements []string) error {
	todo := make(chan string, len(statements))
	for _, sql := range statements {
		todo <- sql
	}
	close(todo)
	var wg sync.WaitGroup
	errs := make([]error, 2)
	for i := range errs {
		wg.Go(func() {
			for sql := range todo {
				errs[i] = onOne(ctx, dsn, sql)
				if errs[i] != nil {
					return
				}
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// newerThan is the smallest id of the time at.
func newerThan(at time.Time) string {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:], uint64(at.UnixMilli())<<16)
	return hex.EncodeToString(b[:])
}
