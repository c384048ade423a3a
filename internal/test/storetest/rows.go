package storetest

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// MoveToHistory is what a flush does with a job that succeeded.
const MoveToHistory = `WITH d AS (DELETE FROM jobs WHERE workflow_id = $1 AND node = $2 RETURNING *)
INSERT INTO finished_jobs (workflow_id, run_at, finished_at, node, route, turn, batch, flags, outcome, priority, attempt, max_attempts, key, name, args, opts)
SELECT workflow_id, run_at, now(), node, route, turn + 1, batch, COALESCE(flags, 0) | 256, 1, priority, attempt + 1, max_attempts, key, name, args, opts FROM d`

func Exec(t testing.TB, s Opened, sql string, args ...any) {
	t.Helper()
	if _, err := s.Pool().Exec(context.Background(), sql, args...); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
}

// QueryInt runs a query that gives one number.
func QueryInt(t testing.TB, s Opened, sql string, args ...any) int64 {
	t.Helper()
	var n int64
	if err := s.Pool().QueryRow(context.Background(), sql, args...).Scan(&n); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
	return n
}

func SubmitOne(t testing.TB, s Opened, sub model.Submission) model.Submitted {
	t.Helper()
	out := s.Submit(context.Background(), []model.Submission{sub})
	if out[0].Err != nil {
		t.Fatalf("submit: %v", out[0].Err)
	}
	return out[0]
}

// NewReign takes a store's database over and names the reign.
func NewReign(t testing.TB, s Opened) model.Reign {
	t.Helper()
	ctx := context.Background()
	if floor, err := s.Takeover(ctx, uid.Workflow{1}, 7); err != nil || floor != 0 {
		t.Fatalf("takeover: floor %d, %v", floor, err)
	}
	timeline, err := s.Timeline(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return model.Reign{Epoch: 7, Timeline: timeline}
}

// ReadyOf reads the available rows of one workflow.
func ReadyOf(t testing.TB, s Opened, id uid.Workflow) []dispatch.Row {
	t.Helper()
	loaded, _, err := s.Walk(context.Background(), dispatch.LanePriority{}, true, 1000, 1000)
	if err != nil {
		t.Fatal(err)
	}
	var rows []dispatch.Row
	for _, l := range loaded {
		for _, row := range l.Rows {
			if row.Job.Workflow == id {
				rows = append(rows, row)
			}
		}
	}
	return rows
}

// MustFlush writes ends that are all to be answered as done.
func MustFlush(t testing.TB, s Opened, reign model.Reign, items ...model.Finish) model.Effects {
	t.Helper()
	answers, eff, err := s.Flush(context.Background(), reign, items)
	if err != nil {
		t.Fatalf("flush: %v", err)
	}
	for i, a := range answers {
		if a != (model.Flushed{}) {
			t.Fatalf("%s: answered %+v", items[i].Job, a)
		}
	}
	return eff
}

// End moves a job to the history with a result, and counts it in its batch, as
// a flush does.
func End(t testing.TB, s Opened, id uid.Workflow, node int32, outcome dag.Outcome, result string) {
	t.Helper()
	Exec(t, s, MoveToHistory, id, node)
	Exec(t, s, `UPDATE finished_jobs SET outcome = $3, result = $4, worker = 'w1', started_at = now() - interval '1 s' WHERE workflow_id = $1 AND node = $2`,
		id, node, int16(outcome), []byte(result))
	column := map[dag.Outcome]string{dag.Succeeded: "succeeded", dag.Failed: "failed", dag.Cancelled: "cancelled", dag.Skipped: "skipped"}[outcome]
	Exec(t, s, `UPDATE batches b SET `+column+` = b.`+column+` + 1 FROM finished_jobs f WHERE f.workflow_id = $1 AND f.node = $2 AND b.workflow_id = $1 AND b.node = f.batch`, id, node)
	Exec(t, s, `UPDATE workflows w SET `+column+` = w.`+column+` + 1 FROM finished_jobs f WHERE f.workflow_id = $1 AND f.node = $2 AND w.id = $1 AND f.batch = 0`, id, node)
}

var (
	processStart = time.Now()
	daysAgoCalls atomic.Int64
)

// DaysAgo counts back from the start of the process, so that the date stays the same if midnight passes during a test.
// Each call adds a millisecond, which keeps the IDs made from the results in order.
func DaysAgo(days int) time.Time {
	return processStart.AddDate(0, 0, -days).Add(time.Duration(daysAgoCalls.Add(1)) * time.Millisecond)
}

// Age gives a workflow an id, and all its times, of days ago.
func Age(t testing.TB, s Opened, id uid.Workflow, days int) uid.Workflow {
	t.Helper()
	at := DaysAgo(days)
	old := IDAt(at)
	if _, err := s.Pool().Exec(context.Background(), `SELECT heddle_ensure_partitions($1::date, $1::date)`, at); err != nil {
		t.Fatal(err)
	}
	Exec(t, s, `UPDATE workflows SET id = $2, created_at = $3, finished_at = CASE WHEN state = 2 THEN $3::timestamptz END WHERE id = $1`, id, old, at)
	Exec(t, s, `UPDATE jobs SET workflow_id = $2 WHERE workflow_id = $1`, id, old)
	Exec(t, s, `UPDATE batches SET workflow_id = $2 WHERE workflow_id = $1`, id, old)
	Exec(t, s, `UPDATE edges SET workflow_id = $2 WHERE workflow_id = $1`, id, old)
	Exec(t, s, `UPDATE tags SET workflow_id = $2 WHERE workflow_id = $1`, id, old)
	Exec(t, s, `UPDATE payloads SET workflow_id = $2 WHERE workflow_id = $1`, id, old)
	Exec(t, s, `UPDATE finished_jobs SET workflow_id = $2, finished_at = $3 WHERE workflow_id = $1`, id, old, at)
	return old
}

func EndedLone(t testing.TB, s Opened, days int) uid.Workflow {
	sub := Lone("mail")
	sub.Nodes[0].Job.Args = make([]byte, 2000)
	SubmitOne(t, s, sub)
	End(t, s, sub.ID, 1, dag.Succeeded, "")
	return Age(t, s, sub.ID, days)
}

// Campaign is a graph with a named job, two nested batches and continuations:
// 1 letter, 2 emails(3 first(4 mail, 5 mail), 6 mail), 7 report.
func Campaign(t testing.TB, s Opened) uid.Workflow {
	t.Helper()
	sub := GraphOf([]model.NewNode{
		Named("letter", Job("render")), Batch("emails"), In(2, Batch("first")), In(3, Named("a", Job("mail"))), In(3, Job("mail")), In(2, Job("mail")),
		Named("report", Job("report")),
	}, dag.Edge{Parent: 1, Child: 2, On: 1}, dag.Edge{Parent: 2, Child: 7, On: 7})
	SubmitOne(t, s, sub)
	return sub.ID
}

// Large fills a store by SQL: jobs most of which are blocked, a history most of
// which succeeded, workflows most of which have ended. The statistics of jobs are
// left as they are on a busy server: none.
func Large(t testing.TB, s Opened) {
	t.Helper()
	SubmitOne(t, s, Lone("mail"))
	Exec(t, s, `SELECT heddle_ensure_partitions(current_date - 1, current_date)`) // the history may begin before midnight
	id := `(lpad(to_hex((extract(epoch FROM now()) * 1000)::int8 - %s), 12, '0') || '70008000' || lpad(to_hex(g), 12, '0'))::uuid`
	Exec(t, s, `INSERT INTO workflows (id, created_at, finished_at, next_node, total, name, state, outcome)
		SELECT `+fmt.Sprintf(id, "g")+`, now(), now(), 2, 1, 'w' || g % 100, CASE WHEN g < 10 THEN 1 ELSE 2 END, CASE WHEN g < 10 THEN 0 WHEN g % 50 = 0 THEN 2 ELSE 1 END FROM generate_series(1, 20000) g`)
	Exec(t, s, `INSERT INTO jobs (workflow_id, run_at, node, route, batch, state, priority, max_attempts)
		SELECT `+fmt.Sprintf(id, "100")+`, now() - interval '1 minute', 1, 1, 0, CASE WHEN g % 1000 = 0 THEN 1 ELSE 0 END, 2, 10 FROM generate_series(1, 60000) g`)
	Exec(t, s, `INSERT INTO finished_jobs (workflow_id, run_at, finished_at, node, route, turn, outcome, priority, attempt, max_attempts, key, error)
		SELECT `+fmt.Sprintf(id, "g")+`, now(), now() - g * interval '1 second', 1, 1, 1, CASE WHEN g % 50 = 0 THEN 2 ELSE 1 END, 2, 1, 10, '', 'x' FROM generate_series(1, 60000) g`)
	Exec(t, s, `ANALYZE finished_jobs`)
	Exec(t, s, `ANALYZE workflows`)
}

// Emptied fills a store and has a vacuum find that all its jobs have ended.
func Emptied(t *testing.T, s Opened) {
	t.Helper()
	ctx := context.Background()
	Large(t, s)
	Exec(t, s, `DELETE FROM jobs`)
	if err := s.VacuumJobs(ctx); err != nil {
		t.Fatal(err)
	}
	var none bool
	if err := s.Pool().QueryRow(ctx, `SELECT reltuples = 0 AND relpages > 100 FROM pg_class WHERE oid = 'jobs'::regclass`).Scan(&none); err != nil || !none {
		t.Fatalf("the table is not as a vacuum leaves it: %v", err)
	}
}

func StartOp(t testing.TB, s Opened, action heddlev1.Action, sel *heddlev1.Selection) *heddlev1.Operation {
	t.Helper()
	op, err := s.StartOperation(context.Background(), &heddlev1.OperationServiceStartRequest{
		Id: NewID().String(), Action: action, Selection: sel, Note: "by test"}, "ada")
	if err != nil {
		t.Fatal(err)
	}
	return op
}
