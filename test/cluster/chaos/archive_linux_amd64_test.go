package chaos

import (
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/test/internal/rig"
)

// archive keeps a copy of the runs that retention is about to remove, so that the oracle can judge the whole history.
// A run that retention removes too early is not in the copy, and so counts as lost.
type archive struct{ postgres *rig.Postgres }

// archivedTables are the tables that the judges read, each with the column that names the run.
var archivedTables = map[string]string{
	"workflows": "id", "batches": "workflow_id", "edges": "workflow_id", "finished_jobs": "workflow_id", "attempts": "workflow_id",
	"flows": "workflow_id", "calls": "workflow_id", "messages": "workflow_id", "mailboxes": "workflow_id",
}

const createArchive = `
CREATE SCHEMA IF NOT EXISTS archive;
CREATE TABLE IF NOT EXISTS archive.runs (id uuid, finished_at timestamptz);
CREATE TABLE IF NOT EXISTS archive.schedule_fires (LIKE heddle.schedule_fires INCLUDING INDEXES);
CREATE TEMPORARY TABLE due (LIKE archive.runs)`

// findDueRuns finds a run again if a retry has given it another end.
const findDueRuns = `
INSERT INTO due
SELECT id, finished_at FROM heddle.workflows WHERE state = 2 AND finished_at < $1
 UNION
SELECT workflow_id, finished_at FROM heddle.finished_jobs j
 WHERE batch IS NULL AND finished_at < $1 AND NOT EXISTS (SELECT FROM heddle.workflows w WHERE w.id = j.workflow_id)
EXCEPT
SELECT id, finished_at FROM archive.runs`

// saveFires leaves out the times that are still waiting, which have the fate 2.
const saveFires = `INSERT INTO archive.schedule_fires SELECT * FROM heddle.schedule_fires WHERE fire_at < $1 AND fate <> 2 ON CONFLICT DO NOTHING`

// save copies the runs that have ended before a time, and the times of schedules before it.
func (a archive) save(t *testing.T, before time.Time) {
	t.Helper()
	a.inTransaction(t, func(exec func(string, ...any)) {
		exec(createArchive)
		exec(findDueRuns, before)
		exec(`ANALYZE due; INSERT INTO archive.runs SELECT * FROM due`)
		exec(saveFires, before)
		for table, run := range archivedTables {
			exec(fmt.Sprintf(`
CREATE TABLE IF NOT EXISTS archive.%[1]s (LIKE heddle.%[1]s);
DELETE FROM archive.%[1]s WHERE %[2]s IN (SELECT id FROM due);
INSERT INTO archive.%[1]s SELECT * FROM heddle.%[1]s WHERE %[2]s IN (SELECT id FROM due)`, table, run))
		}
	})
}

const writableColumns = `
SELECT string_agg(quote_ident(attname), ', ' ORDER BY attnum), bool_or(relkind = 'p') FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
 WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = ''`

// restore puts back what retention has removed. No engine may be running.
func (a archive) restore(t *testing.T) {
	t.Helper()
	a.save(t, time.Now())
	var removed int
	queryRow(t, a.postgres, `SELECT (SELECT count(*) FROM archive.finished_jobs) - (SELECT count(*) FROM heddle.finished_jobs)`, nil, &removed)
	t.Logf("retention has removed %d jobs", removed)
	if removed <= 0 {
		t.Error("retention has removed nothing")
	}
	a.inTransaction(t, func(exec func(string, ...any)) {
		exec(`SET LOCAL session_replication_role = replica`) // no trigger may count a row again
		exec(`INSERT INTO heddle.schedule_fires SELECT * FROM archive.schedule_fires ON CONFLICT DO NOTHING`)
		for table, run := range archivedTables {
			var columns string
			var partitioned bool
			queryRow(t, a.postgres, writableColumns, []any{"heddle." + table}, &columns, &partitioned)
			if partitioned {
				exec(fmt.Sprintf(`CREATE TABLE heddle.%[1]s_restored PARTITION OF heddle.%[1]s DEFAULT`, table))
			}
			exec(fmt.Sprintf(`
DELETE FROM heddle.%[1]s WHERE %[2]s IN (SELECT id FROM archive.runs);
INSERT INTO heddle.%[1]s (%[3]s) OVERRIDING SYSTEM VALUE SELECT %[3]s FROM archive.%[1]s;
ANALYZE heddle.%[1]s`, table, run, columns))
		}
	})
}

func (a archive) inTransaction(t *testing.T, do func(exec func(sql string, args ...any))) {
	t.Helper()
	conn := connectPostgres(t, a.postgres)
	defer conn.Close(t.Context())
	err := pgx.BeginTxFunc(t.Context(), conn, pgx.TxOptions{IsoLevel: pgx.RepeatableRead}, func(tx pgx.Tx) error {
		do(func(sql string, args ...any) {
			if _, err := tx.Exec(t.Context(), sql, args...); err != nil {
				t.Fatalf("%s: %v", sql, err)
			}
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func connectPostgres(t *testing.T, postgres *rig.Postgres) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), postgres.Direct())
	if err != nil {
		t.Fatal(err)
	}
	return conn
}

// queryRow uses a connection of its own, since faults end every connection sooner or later.
func queryRow(t *testing.T, postgres *rig.Postgres, sql string, args []any, into ...any) {
	t.Helper()
	conn := connectPostgres(t, postgres)
	defer conn.Close(t.Context())
	if err := conn.QueryRow(t.Context(), sql, args...).Scan(into...); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
}
