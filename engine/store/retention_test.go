package store

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/uid"
)

func endedGraph(t testing.TB, s *opened, days int) uid.Workflow {
	id := campaign(t, s)
	for _, node := range []int32{1, 4, 5, 6, 7} {
		end(t, s, id, node, dag.Succeeded, "")
	}
	exec(t, s, `UPDATE workflows SET state = 2, outcome = 1, finished_at = now() WHERE id = $1`, id)
	return age(t, s, id, days)
}

const rowsOf = `SELECT (SELECT count(*) FROM workflows WHERE id = $1) + (SELECT count(*) FROM batches WHERE workflow_id = $1) + (SELECT count(*) FROM edges WHERE workflow_id = $1)
	+ (SELECT count(*) FROM finished_jobs WHERE workflow_id = $1) + (SELECT count(*) FROM payloads WHERE workflow_id = $1) + (SELECT count(*) FROM jobs WHERE workflow_id = $1)
	+ (SELECT count(*) FROM groups WHERE workflow_id = $1) + (SELECT count(*) FROM group_ranges WHERE workflow_id = $1)`

func hasTable(t testing.TB, s *opened, parent string, days int) bool {
	t.Helper()
	return hasTableOf(t, s, parent, daysAgo(days))
}

func hasTableOf(t testing.TB, s *opened, parent string, at time.Time) bool {
	t.Helper()
	return queryInt(t, s, `SELECT count(*) FROM pg_class WHERE relname = $1`, parent+tables.DayOf(at).Suffix()) == 1
}

func TestRetainDropsWholeDays(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	ctx := context.Background()
	old := []uid.Workflow{endedLone(t, s, 5), endedGraph(t, s, 5)}
	young := []uid.Workflow{endedLone(t, s, 1), endedGraph(t, s, 0)}
	exec(t, s, "DROP TABLE job_logs"+tables.DayOf(daysAgo(5)).Suffix()) // as in a day from before an upgrade
	removed, err := s.Retain(ctx, 3*24*time.Hour)
	if err != nil || removed != 6 {
		t.Fatalf("removed %d, %v", removed, err)
	}
	for _, parent := range partitionedTables {
		if hasTable(t, s, parent, 5) {
			t.Errorf("%s of five days ago is still there", parent)
		}
	}
	for _, id := range old {
		if n := queryInt(t, s, rowsOf, id); n != 0 {
			t.Errorf("%d rows left of an old workflow", n)
		}
	}
	for _, id := range young {
		if n := queryInt(t, s, rowsOf, id); n == 0 {
			t.Error("a young workflow is gone")
		}
	}
	removed, err = s.Retain(ctx, 3*24*time.Hour)
	if err != nil || removed != 0 {
		t.Errorf("again: removed %d, %v", removed, err)
	}
	if _, err := s.Retain(ctx, time.Hour); !errors.Is(err, model.ErrInvalid) {
		t.Errorf("an hour: %v", err)
	}
}

// Of large workflows a transaction removes no more than one, and what one call of
// retention skips because it is locked, the next one takes.
func TestRetainOfLargeWorkflows(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	ctx := context.Background()
	exec(t, s, `CREATE TABLE removed (workflow uuid, by xid8)`)
	exec(t, s, `CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO removed VALUES (OLD.id, pg_current_xact_id()); RETURN OLD; END $$`)
	exec(t, s, `CREATE TRIGGER note BEFORE DELETE ON workflows FOR EACH ROW EXECUTE FUNCTION note()`)
	for range 3 {
		exec(t, s, `UPDATE workflows SET next_node = $2 WHERE id = $1`, endedGraph(t, s, 5), retentionMaxNodes)
	}
	locked := endedGraph(t, s, 5)
	age(t, s, campaign(t, s), 5) // pins the day
	tx, err := s.mainPool.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(ctx)
	if _, err := tx.Exec(ctx, `SELECT FROM workflows WHERE id = $1 FOR UPDATE`, locked); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Retain(ctx, 3*24*time.Hour); err != nil {
		t.Fatal(err)
	}
	if n, by := queryInt(t, s, `SELECT count(*) FROM removed`), queryInt(t, s, `SELECT count(DISTINCT by::text) FROM removed`); n != 3 || by != 3 {
		t.Errorf("%d workflows removed by %d transactions, want 3 by 3", n, by)
	}
	if err := tx.Rollback(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Retain(ctx, 3*24*time.Hour); err != nil {
		t.Fatal(err)
	}
	if n := queryInt(t, s, `SELECT count(*) FROM removed WHERE workflow = $1`, locked); n != 1 {
		t.Error("the one that was locked stays")
	}
}

func TestRetainOfAPinnedDay(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	ctx := context.Background()
	old := []uid.Workflow{endedLone(t, s, 5), endedGraph(t, s, 5)}
	open := age(t, s, campaign(t, s), 5)
	late := endedLone(t, s, 5)
	exec(t, s, `UPDATE finished_jobs SET finished_at = now() WHERE workflow_id = $1`, late)
	removed, err := s.Retain(ctx, 3*24*time.Hour)
	if err != nil || removed != 6 {
		t.Fatalf("removed %d, %v", removed, err)
	}
	for _, id := range old {
		if n := queryInt(t, s, rowsOf, id); n != 0 {
			t.Errorf("%d rows left of an old workflow", n)
		}
	}
	for _, id := range []uid.Workflow{open, late} {
		if n := queryInt(t, s, rowsOf, id); n == 0 {
			t.Error("what must stay is gone")
		}
	}
	if !hasTable(t, s, "finished_jobs", 5) {
		t.Error("the partition of a pinned day is gone")
	}
}

// TestRetainGoesOn finishes what an interrupted retention has left: a detached
// table, and partitions without their history.
func TestRetainGoesOn(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	ctx := context.Background()
	endedLone(t, s, 6)
	name := "finished_jobs" + tables.DayOf(daysAgo(6)).Suffix()
	exec(t, s, "ALTER TABLE finished_jobs DETACH PARTITION "+name)
	if _, err := s.Retain(ctx, 3*24*time.Hour); err != nil {
		t.Fatal(err)
	}
	for _, parent := range partitionedTables {
		if hasTable(t, s, parent, 6) {
			t.Errorf("%s is still there", parent)
		}
	}
}

// TestRetainPutsBackARetriedDay: a lone job was retried between the look and
// the detaching.
func TestRetainPutsBackARetriedDay(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	ctx := context.Background()
	kept := endedLone(t, s, 6)
	sub := lone("again")
	submitOne(t, s, sub)
	age(t, s, sub.ID, 6)
	d := tables.DayOf(daysAgo(6))
	if err := s.detachAndDrop(ctx, historyTable, d); err == nil || !strings.Contains(err.Error(), "retried") {
		t.Errorf("detach: %v", err)
	}
	if n := queryInt(t, s, `SELECT count(*) FROM finished_jobs WHERE workflow_id = $1`, kept); n != 1 {
		t.Error("the history of the day is not back")
	}
}

func TestDelete(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	ctx := context.Background()
	alone, graph := endedLone(t, s, 0), endedGraph(t, s, 0)
	open := campaign(t, s)
	openLone := lone("mail")
	submitOne(t, s, openLone)
	for _, id := range []uid.Workflow{alone, graph} {
		if err := s.Delete(ctx, id); err != nil {
			t.Error(err)
		}
		if n := queryInt(t, s, rowsOf, id); n != 0 {
			t.Errorf("%d rows left", n)
		}
		if err := s.Delete(ctx, id); !errors.Is(err, model.ErrNotFound) {
			t.Errorf("again: %v", err)
		}
	}
	for _, id := range []uid.Workflow{open, openLone.ID} {
		if err := s.Delete(ctx, id); !errors.Is(err, model.ErrRefused) {
			t.Errorf("open: %v", err)
		}
	}
}

func TestVacuumAndPartitions(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	ctx := context.Background()
	if err := s.VacuumJobs(ctx); err != nil {
		t.Error(err)
	}
	now := time.Now()
	for range 2 {
		if err := s.EnsurePartitions(ctx); err != nil {
			t.Fatal(err)
		}
	}
	for days := -daysAhead; days <= daysBack; days++ {
		for _, parent := range partitionedTables {
			if !hasTableOf(t, s, parent, now.AddDate(0, 0, -days)) {
				t.Errorf("no %s of %d days ago", parent, days)
			}
		}
	}
}

// Time does not clear a mark that is a problem. Nothing else pins the day here.
func TestRetainKeepsOpenMarks(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	marked, other := []uid.Workflow{endedLone(t, s, 5), endedGraph(t, s, 5)}, endedLone(t, s, 5)
	exec(t, s, `INSERT INTO flows (workflow_id, node, mark, mark_open) SELECT unnest($1::uuid[]), 1, 2, true`, marked)
	for _, open := range []bool{true, false} {
		exec(t, s, `UPDATE flows SET mark_open = $1`, open)
		if _, err := s.Retain(t.Context(), 3*24*time.Hour); err != nil {
			t.Fatal(err)
		}
		for _, id := range append(marked, other) {
			if kept := queryInt(t, s, rowsOf, id) > 0; kept != (open && id != other) {
				t.Errorf("with open marks %v, %s is kept: %v", open, id, kept)
			}
		}
	}
}
