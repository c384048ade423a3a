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

// PreviewDown reports what [Down] would do. It changes nothing, and engines may be running.
func PreviewDown(ctx context.Context, dsn, schema string, n int) (Preview, error) {
	var p Preview
	err := inRollback(ctx, target{address: dsn, schema: schema}, n, func(tx pgx.Tx, steps []Migration) (err error) {
		p = Preview{Steps: steps}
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
// depends on them; use [PreviewDown] to see what would be lost. If engines are connected to this schema, Down
// changes nothing and returns [ErrInUse].
//
// Only the migrations that were added since the previous release can be rolled back. If n includes an earlier one,
// Down changes nothing and returns an error. To return to such a version, restore a backup.
func Down(ctx context.Context, dsn, schema string, n int) ([]Migration, error) {
	return down(ctx, target{address: dsn, schema: schema}, n, true)
}

// DownWithoutLoss is like Down, but does nothing and returns ErrLoss if data would be dropped.
func DownWithoutLoss(ctx context.Context, dsn, schema string, n int) ([]Migration, error) {
	return down(ctx, target{address: dsn, schema: schema}, n, false)
}

func down(ctx context.Context, at target, n int, mayLose bool) ([]Migration, error) {
	var back []Migration
	err := inRollback(ctx, at, n, func(tx pgx.Tx, steps []Migration) error {
		back = steps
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
			if m.Version == typedValuesVersion {
				if err := unmarkStoredWork(ctx, tx); err != nil {
					return fmt.Errorf("roll back migration %d (%s): %w", m.Version, m.Name, err)
				}
			}
			if err := run(ctx, tx, m.Down); err != nil {
				return fmt.Errorf("roll back migration %d (%s): %w", m.Version, m.Name, err)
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

// WaysBack tells users how to return to the previous release, and to earlier ones.
func WaysBack() string {
	previous := fmt.Sprintf("to return to the previous release, roll back to version %d", oldestBesideEngines)
	if !CanRollBack() {
		previous = fmt.Sprintf("the previous release also uses version %d, so returning to it needs no rollback", oldestBesideEngines)
	}
	return previous + "; to return to an earlier release, restore the backup that you made before the upgrade"
}

// CanRollBack reports whether this release has added migrations. Only those can be rolled back.
func CanRollBack() bool {
	steps, err := Migrations()
	return err != nil || len(steps) > oldestBesideEngines // a rollback reports the error
}

// inRollback runs work in one transaction that has the turn. It passes the last n applied migrations, newest first.
func inRollback(ctx context.Context, at target, n int, work func(tx pgx.Tx, steps []Migration) error) error {
	return inTurn(ctx, at, func(s *session) error {
		return s.inTx(ctx, false, func(tx pgx.Tx, applied int) error {
			// Below that version, finishing the upgrade would not make a rollback possible.
			if applied >= oldestBesideEngines {
				if err := refuseUnfinished(ctx, tx); err != nil {
					return err
				}
			}
			version := applied - min(max(n, 0), applied)
			if version < applied && version < oldestBesideEngines {
				return fmt.Errorf("schema %q cannot go from version %d to version %d, because the migrations up to %d cannot be rolled back; %s",
					s.schema, applied, version, oldestBesideEngines, WaysBack())
			}
			steps := slices.Clone(s.steps[version:applied])
			slices.Reverse(steps)
			return work(tx, steps)
		})
	})
}

// forgetAbilities lets engines of the previous release lead again. The next leader stores the level of its cluster.
func forgetAbilities(ctx context.Context, tx pgx.Tx) error {
	return run(ctx, tx, `UPDATE seat SET features = features - 'abilities'`)
}

// contents describes for users, in the plural, the data in each table or table.column that a down migration drops.
// An empty description marks data that users do not miss, because it is part of another entry or internal to the
// engines. Anything that is not listed counts as a loss under its name in the database.
var contents = map[string]string{
	"bearings.held_at": "", "bearings.hold_cause": "", "bearings.hold_data_at": "", "bearings.hold_timeline": "",
	"bearings.complete_timeline": "", "bearings.database_oid": "",
	"operations.refused_runs": "", "operations.refusal_causes": "", "messages.typed": "",
	"schedule_fires.covered_from": "", "schedules.gaps": "", "removed_schedules.gaps": "", "append_keys.added_at": "", "audit.request_id": "",
	"retention_settings": "retention settings, which the previous release needs as flags on every engine",
}

// missedRows has the condition for the rows that count as a loss, for the tables in which users miss only some rows.
var missedRows = map[string]string{
	// The previous release has the same defaults: 30 days for runs, and 90 days for the audit log.
	"retention_settings": `replaced_at IS NULL AND NOT settings <@ '{"runs": 2592000000000000, "rules": [], "audit": 7776000000000000}'`,
}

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
			tables = append(tables, strings.Fields(strings.ReplaceAll(drop[1], ",", " "))...)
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
		} else if condition := missedRows[table]; condition != "" {
			rows += " WHERE " + condition
		}
		loss := Loss{What: cmp.Or(what, "entries of "+name)}
		err := tx.QueryRow(ctx, "SELECT count(*) FROM ("+rows+" LIMIT $1) r", MostCounted+1).Scan(&loss.Count)
		if err != nil {
			return nil, fmt.Errorf("count the %s: %w", loss.What, err)
		}
		if loss.Count > 0 {
			all = append(all, loss)
		}
	}
	return all, nil
}

// obstacle describes unfinished work that prevents a rollback.
type obstacle struct {
	// query returns one row for each affected run or operation, with its ID in the column workflow_id.
	query string
	// what and remedy are the parts of the error message.
	what, remedy string
}

// obstacles has the obstacle of each migration that has one, by its version.
var obstacles = map[int]obstacle{
	64: {
		query:  `SELECT hold_cause AS workflow_id FROM bearings WHERE held_at IS NOT NULL`,
		what:   "the previous release would ignore the hold on the cluster",
		remedy: `start an engine of this release, pause the queues and schedules that must not run, and run "heddle cluster resume"`,
	},
	68: {
		// The encoded request begins with its ID, and its action follows. The previous release knows the actions up to 8,
		// and not the option skip of action 3, whose encoding is 80 01 01.
		query: `SELECT id AS workflow_id FROM operations, substr(request, get_byte(request || '\x0000', 1) + 4, 1) action
			WHERE finished_at IS NULL AND (action > '\x08' OR action = '\x03' AND position('\x800101'::bytea IN request) > 0)`,
		what:   "bulk moves, reruns, skips or give-ups are unfinished, and the previous release would take them for retries or dismissals",
		remedy: `start an engine of this release, and let them finish or run "heddle operation stop"`,
	},
	typedValuesVersion: {
		query: `SELECT DISTINCT workflow_id::text FROM submissions WHERE ` + mayHaveMark + `
		        UNION ALL SELECT coalesce(workflow_id::text, 'message ' || number) FROM outbox WHERE delivered_to IS NULL AND ` + mayHaveMark,
		what:   "submissions or messages wait for an engine, and the previous release would refuse them",
		remedy: "stop the programs that submit in transactions, and run an engine of this release until it has delivered them",
	},
}

// forbidden returns why steps cannot be rolled back, or nil.
func forbidden(ctx context.Context, tx pgx.Tx, steps []Migration) (why, err error) {
	for _, m := range steps {
		o, has := obstacles[m.Version]
		if !has {
			continue
		}
		var n int64
		var some []string
		err := tx.QueryRow(ctx, `SELECT count(*), (array_agg(workflow_id::text ORDER BY workflow_id))[:5] FROM (`+o.query+`) w`).Scan(&n, &some)
		if err != nil {
			return nil, fmt.Errorf("migration %d (%s): check for data that prevents a rollback: %w", m.Version, m.Name, err)
		}
		if n > 0 {
			why = errors.Join(why, fmt.Errorf("migration %d (%s) cannot be rolled back: %s (%d in all, such as %s); %s",
				m.Version, m.Name, o.what, n, strings.Join(some, ", "), o.remedy))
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

// connections counts the connections of engines by their application name. The oldest engines send the plain name,
// which Postgres may shorten or escape, so this connection sends it too and compares what the server shows.
func connections(ctx context.Context, tx pgx.Tx, schema string) (n int, err error) {
	schema = cmp.Or(schema, Default)
	if _, err := tx.Exec(ctx, `SELECT set_config('application_name', $1, true)`, dsn.PlainApplicationName(schema)); err != nil {
		return 0, err
	}
	err = tx.QueryRow(ctx, `SELECT count(*) FROM pg_stat_activity a JOIN pg_stat_activity own USING (datname)
		WHERE own.pid = pg_backend_pid() AND a.pid <> own.pid AND a.application_name IN (own.application_name, $1)`, ApplicationName(schema)).Scan(&n)
	return n, err
}
