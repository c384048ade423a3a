package schema

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/heddle-io/heddle/internal/postgres/dsn"
)

// ErrLoss is returned by DownWithoutLoss if the migrations would drop data.
var ErrLoss = errors.New("rolling back would drop data")

// Preview describes the effects of rolling back migrations.
type Preview struct {
	// Steps are the migrations, newest first.
	Steps []Migration
	// Losses lists the data that the rollback would drop, apart from the engines' internal state.
	Losses []Loss
	// Forbidden describes the data that prevents the rollback, and what to do about it. It is nil if there is no such
	// data.
	Forbidden error
	// Connections is the number of open connections from engines. All engines must stop before the rollback.
	Connections int
}

// Loss is one kind of data that a migration drops.
type Loss struct {
	// What names the data in the plural, such as "schedules".
	What string
	// Count is the number of items. A value above MostCounted means that counting stopped early.
	Count int64
}

// MostCounted is the limit at which counting stops, so that a preview stays fast on a large database.
const MostCounted = 1_000_000

// String formats the loss, such as "schedules: 3".
func (l Loss) String() string {
	if l.Count > MostCounted {
		return fmt.Sprintf("%s: more than %d", l.What, MostCounted)
	}
	return fmt.Sprintf("%s: %d", l.What, l.Count)
}

// PreviewDown reports what Down would do. It changes nothing, and engines may be running.
func PreviewDown(ctx context.Context, dsn, schema string, n int) (Preview, error) {
	var p Preview
	err := inRollback(ctx, target{address: dsn, schema: schema}, func(tx pgx.Tx, steps []Migration, applied int) (err error) {
		p = Preview{Steps: newest(steps[:applied], n)}
		p.Losses, err = losses(ctx, tx, p.Steps)
		if err != nil {
			return err
		}
		p.Forbidden, err = forbidden(ctx, tx, p.Steps)
		if err != nil {
			return err
		}
		p.Connections, err = connections(ctx, tx, schema)
		return err
	})
	return p, err
}

// Down rolls back the last n migrations in one transaction and returns them, newest first. It drops the data that
// depends on them; use [PreviewDown] to see what would be lost. Rolling back the first migration removes every
// table. If engines are connected to this schema, Down changes nothing and returns [ErrInUse].
func Down(ctx context.Context, dsn, schema string, n int) ([]Migration, error) {
	return down(ctx, target{address: dsn, schema: schema}, n, true)
}

// DownWithoutLoss is like Down, but does nothing and returns ErrLoss if data would be dropped.
func DownWithoutLoss(ctx context.Context, dsn, schema string, n int) ([]Migration, error) {
	return down(ctx, target{address: dsn, schema: schema}, n, false)
}

func down(ctx context.Context, at target, n int, mayLose bool) ([]Migration, error) {
	var back []Migration
	err := inRollback(ctx, at, func(tx pgx.Tx, steps []Migration, applied int) error {
		back = newest(steps[:applied], n)
		if len(back) == 0 {
			return nil
		}
		if err := errors.Join(unused(ctx, tx, at.schema), asOwner(ctx, tx)); err != nil {
			return err
		}
		if why, err := forbidden(ctx, tx, back); why != nil || err != nil {
			return cmp.Or(err, why)
		}
		if !mayLose {
			if lost, err := losses(ctx, tx, back); len(lost) > 0 || err != nil {
				return cmp.Or(err, ErrLoss)
			}
		}
		if err := forgetAbilities(ctx, tx); err != nil {
			return err
		}
		for _, m := range back {
			if err := run(ctx, tx, m.Down); err != nil {
				if refused := (*pgconn.PgError)(nil); errors.As(err, &refused) && refused.Hint != "" {
					err = fmt.Errorf("%w\n%s", err, strings.TrimSpace(refused.Detail+"\n"+refused.Hint))
				}
				return fmt.Errorf("migration %d (%s) back: %w", m.Version, m.Name, err)
			}
			if _, err := tx.Exec(ctx, `DELETE FROM schema_migrations WHERE version = $1`, m.Version); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return back, nil
}

// forgetAbilities lets engines of an earlier release lead again. Whoever leads next stores the level of its cluster.
func forgetAbilities(ctx context.Context, tx pgx.Tx) error {
	return run(ctx, tx, `DO $$ BEGIN
		IF to_regclass('seat') IS NOT NULL THEN UPDATE seat SET features = features - 'abilities'; END IF;
	END $$`)
}

// newest returns the last n steps, the last one first.
func newest(steps []Migration, n int) []Migration {
	last := slices.Clone(steps[len(steps)-min(max(n, 0), len(steps)):])
	slices.Reverse(last)
	return last
}

// contents says in the words of users what a table or a column holds. "" is for what
// they do not miss: it is part of something else in this list, or engines keep it for
// themselves. What is not listed counts as a loss under its name in the database.
var contents = map[string]string{
	"workflows":           "workflows",
	"jobs":                "open jobs",
	"finished_jobs":       "finished jobs",
	"submissions":         "submissions that no engine has imported yet",
	"queues.paused_at":    "queue pauses",
	"audit":               "audit log entries",
	"audit_trail":         "audit log entries about submissions, reads, rejected calls and deleted runs",
	"audit.author":        "caller names in the audit log",
	"operations":          "bulk operations",
	"attempts.undone_at":  "times at which somebody retried a finished job",
	"schedules":           "schedules",
	"schedule_fires":      "past schedule occurrences",
	"removed_schedules":   "removed schedules that could still be restored",
	"unique_keys":         "unique keys",
	"unique_keys.next_id": "submissions that wait for a unique key",
	"keyed.held_until":    "settings that release a unique key on failure",
	"limits":              "limits",
	"kinds":               "stored kind defaults",
	"closings":            "resource closures",
	"signals":             "signals that no node has received",
	"links":               "approval links",
	"steps":               "stored steps",
	"calls":               "flow calls",
	"messages":            "messages to flows",
	"outbox":              "messages and detached children that no engine has delivered yet",
	"flows":               "published states and other records of flows",
	"done_jobs":           "records of jobs that handlers finished in their own transactions",
	"job_logs":            "job log chunks",
	"job_progress":        "progress reports",
	"left_out":            "people who are excluded from runs, and whom an earlier release would email",
	"run_owners":          "records of which submitter owns which run",
	"read_tokens":         "read tokens",
	"held_limits":         "timeouts that were suspended by starting with --paused",

	"append_keys.by_node": "", "append_keys.replaced": "", "job_progress.attempt": "", "job_progress.lease": "",
	"problems": "", "submissions.written_by": "", "submissions.number": "", "closings.since": "", "stats_minutely.times": "",
	"tags": "", "tag_index": "", "jobs.writes": "", "jobs.members": "", "jobs.listens": "",

	"flows.undo_positions": "records of the undo functions that flows must run to compensate",
	"flows.forgotten":      "counts of discarded calls, without which later calls of those flows get different idempotency keys",
	"flows.mark_reason":    "compensation statuses (marks) of flows whose work might still need to be undone",

	"jobs.stuck_at": "", "jobs.call_bytes": "", "calls.name": "", "calls.notes": "", "messages.reply_calls": "", "flows.began_with_undo": "", "flows.counted_eras": "",
	"flows.undos": "", "flows.undos_at_failure": "", "flows.undos_seen": "", "flows.waived": "", "flows.mark": "", "flows.mark_open": "",
	"flows.earlier_mark": "", "flows.earlier_reason": "",

	"jobs.stand_call": "", "jobs.stand_for": "", "jobs.stand_undoing": "", "jobs.stand_since": "", "jobs.stand_turn": "", "jobs.stand_writes": "",

	"messages.headers":           "message headers",
	"last_results":               "records that exempt the last results of schedules from retention",
	"read_tokens.published_path": "permissions of read tokens to read published states",

	"finished_jobs.error_codes": "error codes, without which open flows may take a different code path on replay",
	"messages.error_codes":      "", "attempts.error_codes": "", "messages.stays_open": "", "flows.tags": "",

	"messages.start_route": "options for the runs that unread messages would start",
	"mailboxes":            "", "flows.mailbox": "", "messages.follows_key": "", "messages.start_priority": "", "messages.start_attempts": "",
	"messages.start_at": "", "messages.start_key": "", "messages.start_opts": "",

	"batches": "", "payloads": "", "attempts": "", "edges": "", "cascades": "", "append_keys": "", "keyed": "",
	"group_ranges": "", "groups": "", "group_edges": "", "routes": "", "queues": "", "stats_minutely": "",
	"fence": "", "fence.adopted_at": "", "request_parts": "", "starts": "", "bearings": "", "timely_runs": "", "limits.overwritten": "",
	"seat": "", "seat_term": "", "seat_log": "", "seat_snapshot": "", "replicas": "",
	"jobs.entered": "", "finished_jobs.entered": "", "operations.seen": "", "operations.tried_ids": "", "operations.tried_nodes": "", "operations.skipped": "",
	"batches.details":   "producers, fail-fast and concurrency options of batches, which a retry would ignore",
	"workflows.details": "records of the producers of workflows", "addition_parts": "", "append_keys.is_part": "",
	"run_waits":  "records of which run each wait node waited for, which are needed to retry those nodes",
	"audit.args": "previous job arguments", "schedules.paused_by": "", "schedules.pause_note": "",

	"finished_jobs.order_flags": "records of skipped obsolete jobs and of jobs that failure branches added; without its record, a skipped job cannot be retried",
	"waiters":                   "", "jobs.order_flags": "", "batches.order_flags": "",

	"keyed.never_held": "",
}

// columnsApart are columns that are counted beside their table when that is dropped.
var columnsApart = map[string]string{"unique_keys": "next_id", "queues": "paused_at"}

var (
	dropTable  = regexp.MustCompile(`(?m)^DROP TABLE ([\w,\s]+);`)
	alterTable = regexp.MustCompile(`(?m)^ALTER TABLE (\w+)([^;]+);`)
	dropColumn = regexp.MustCompile(`DROP COLUMN (\w+)`)
)

// dropped lists the tables that steps drop, and as table.column the columns of other tables.
func dropped(steps []Migration) []string {
	var tables, columns []string
	for _, m := range steps {
		for _, drop := range dropTable.FindAllStringSubmatch(m.Down, -1) {
			for _, table := range strings.Fields(strings.ReplaceAll(drop[1], ",", " ")) {
				if slices.Contains(tables, table) { // an earlier table of that name
					continue
				}
				tables = append(tables, table)
				if column := columnsApart[table]; column != "" {
					tables = append(tables, table+"."+column)
				}
			}
		}
		for _, alter := range alterTable.FindAllStringSubmatch(m.Down, -1) {
			for _, drop := range dropColumn.FindAllStringSubmatch(alter[2], -1) {
				columns = append(columns, alter[1]+"."+drop[1])
			}
		}
	}
	return append(tables, slices.DeleteFunc(columns, func(name string) bool {
		table, _, _ := strings.Cut(name, ".")
		return slices.Contains(tables, table)
	})...)
}

// losses counts what steps would drop.
func losses(ctx context.Context, tx pgx.Tx, steps []Migration) ([]Loss, error) {
	var all []Loss
	for _, name := range dropped(steps) {
		what, listed := contents[name]
		if listed && what == "" {
			continue
		}
		table, column, isColumn := strings.Cut(name, ".")
		rows := "SELECT FROM " + pgx.Identifier{table}.Sanitize()
		if isColumn {
			rows += " WHERE " + pgx.Identifier{column}.Sanitize() + "::text <> ''"
		}
		var has bool // an earlier table of that name lacks the column
		err := tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM pg_attribute WHERE attrelid = to_regclass($1) AND $2::text IN ('', attname::text))`, table, column).Scan(&has)
		loss := Loss{What: cmp.Or(what, "entries of "+name)}
		if err == nil && has {
			err = tx.QueryRow(ctx, "SELECT count(*) FROM ("+rows+" LIMIT $1) r", MostCounted+1).Scan(&loss.Count)
		}
		if err != nil {
			return nil, fmt.Errorf("count the %s: %w", loss.What, err)
		}
		if loss.Count > 0 {
			all = append(all, loss)
		}
	}
	flows, err := flowLosses(ctx, tx, steps)
	return append(all, flows...), err
}

// addsRunWaits is the version of the migration that adds waits for other runs.
const addsRunWaits = 48

// obstacle has a query for the workflows or operations that prevent a downgrade, and the texts for its error.
type obstacle struct{ workflows, what, cure string }

var unfinishedOperations = obstacle{
	workflows: `SELECT id AS workflow_id FROM operations WHERE finished_at IS NULL`,
	what:      "operations have not finished, and the earlier release may misinterpret them",
	cure:      "let them finish, or stop them on the admin page, while the engines are running",
}

// obstacles are the workflows with which a migration refuses to be taken back, by its version.
var obstacles = map[int]obstacle{
	14: {
		workflows: `SELECT DISTINCT workflow_id FROM jobs WHERE route < 0`,
		what:      "workflows are waiting for a signal, an approval or a time, which the earlier release does not support",
		cure:      "let them finish, or cancel them on the admin page, while the engines are running",
	},
	addsRunWaits: {
		workflows: `SELECT DISTINCT workflow_id FROM jobs WHERE route = -4`,
		what:      "workflows are waiting for other runs, which the earlier release does not support",
		cure:      "let them finish, or cancel them, while the engines are running",
	},
	addsFlows: {
		workflows: `SELECT DISTINCT workflow_id FROM jobs WHERE flags & 4096 <> 0`, // tables.FlagFlow, which this package cannot import
		what:      "flows have not finished, and the earlier release cannot run them",
		cure:      "cancel them, or wait until they finish, while the engines are running",
	},
	53: {
		workflows: `SELECT w.id AS workflow_id FROM workflows w WHERE w.state <> 2
			AND (w.details IS NOT NULL OR EXISTS (SELECT FROM batches b WHERE b.workflow_id = w.id AND b.details IS NOT NULL))`,
		what: "workflows use producers, fail-fast batches, concurrency, skips or large additions, which the earlier release does not support",
		cure: "let them finish, or cancel them, while the engines are running",
	},
	54: {
		workflows: `SELECT workflow_id FROM cascades
			UNION SELECT t.workflow_id FROM operation_turns t JOIN operations o ON o.id = t.operation_id WHERE o.finished_at IS NULL
			UNION SELECT w.id FROM calls c JOIN workflows w ON w.id = c.workflow_id WHERE c.answer IS NOT NULL AND w.state <> 2`,
		what: "workflows have large batches that are being updated, or are being repaired, which the earlier release cannot continue",
		cure: "let them finish, or cancel them, while the engines are running",
	},
	58: {
		// The mask 7 combines FlagAwaitsUpstream, FlagObsolete and FlagRetryOwed of package tables.
		workflows: `SELECT workflow_id FROM jobs WHERE order_flags & 7 <> 0
			UNION SELECT workflow_id FROM batches WHERE order_flags & 7 <> 0 AND state <> 2`,
		what: "workflows have jobs that are waiting for upstream work or for a retry, or are being skipped, which the earlier release cannot continue",
		cure: "let them finish, or cancel them, while the engines are running",
	},
	37: unfinishedOperations,
	59: unfinishedOperations,
	49: {
		workflows: `SELECT workflow_id FROM submissions WHERE part = 0 AND position('"uniqueByArgs": true' IN body) > 0`,
		what:      "submissions with uniqueByArgs are still waiting to be imported, and the earlier release would refuse them",
		cure:      "stop using that option, and let an engine run for a moment",
	},
	33: {
		workflows: `SELECT workflow_id FROM submissions WHERE part = 0 AND substring(body FOR 1) = '{'`,
		what:      "submissions from heddle_submit are still waiting to be imported, and the earlier release cannot read them",
		cure:      "stop calling that function, and let an engine run for a moment",
	},
}

// forbidden returns why steps cannot be taken back, or nil.
func forbidden(ctx context.Context, tx pgx.Tx, steps []Migration) (why, err error) {
	for _, m := range steps {
		o, has := obstacles[m.Version]
		if !has {
			continue
		}
		var n int64
		var some []string
		err := tx.QueryRow(ctx, `SELECT count(*), (array_agg(workflow_id::text ORDER BY workflow_id))[:5] FROM (`+o.workflows+`) w`).Scan(&n, &some)
		if err != nil {
			return nil, fmt.Errorf("migration %d (%s): check for data that prevents a rollback: %w", m.Version, m.Name, err)
		}
		if n > 0 {
			why = errors.Join(why, fmt.Errorf("migration %d (%s) cannot be rolled back: %s (%d in all, such as %s); %s",
				m.Version, m.Name, o.what, n, strings.Join(some, ", "), o.cure))
		}
	}
	return why, nil
}

// partingWait is how long the connections of an engine that has stopped may take
// to end at the server.
var partingWait = 5 * time.Second

// unused waits a moment for the connections of engines to end.
func unused(ctx context.Context, tx pgx.Tx, schema string) error {
	for began := time.Now(); ; {
		n, err := connections(ctx, tx, schema)
		switch {
		case err != nil:
			return err
		case n == 0:
			return nil
		case time.Since(began) > partingWait:
			return fmt.Errorf("%w, by %d connections", ErrInUse, n)
		}
		if _, err := tx.Exec(ctx, `SELECT pg_stat_clear_snapshot(), pg_sleep(0.05)`); err != nil {
			return err
		}
	}
}

// connections counts the connections of engines by their names. Those of earlier
// versions are known by what the server shows if this connection asks for the same
// name as they.
func connections(ctx context.Context, tx pgx.Tx, schema string) (n int, err error) {
	schema = cmp.Or(schema, Default)
	if _, err := tx.Exec(ctx, `SELECT set_config('application_name', $1, true)`, dsn.PlainApplicationName(schema)); err != nil {
		return 0, err
	}
	err = tx.QueryRow(ctx, `SELECT count(*) FROM pg_stat_activity a JOIN pg_stat_activity own USING (datname)
		WHERE own.pid = pg_backend_pid() AND a.pid <> own.pid AND a.application_name IN (own.application_name, $1)`, ApplicationName(schema)).Scan(&n)
	return n, err
}
