package store

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// sumOfStatistic adds a counter of the transaction for the tables and indexes whose names match a pattern.
func sumOfStatistic(t *testing.T, tx pgx.Tx, counter, pattern string) (sum int64) {
	t.Helper()
	sql := `SELECT sum(pg_stat_get_xact_` + counter + `(oid))::int8 FROM pg_class WHERE relname ~ $1 AND relnamespace = current_schema()::regnamespace`
	if err := tx.QueryRow(t.Context(), sql, pattern).Scan(&sum); err != nil {
		t.Fatal(err)
	}
	return sum
}

func TestBulkQueriesNeedNoLookupsForOrdinaryJobs(t *testing.T) {
	t.Parallel()
	const jobs = 200
	var graph strings.Builder
	for i := range jobs {
		fmt.Fprintf(&graph, "j%d ", i)
	}
	s := openStore(t)
	reign := newReign(t, s)
	for name, c := range map[string]struct {
		events, tables string
		find           func(q *db.Queries, jobs db.ResolvedAmongParams, snapshot string) (int, error)
		want           int
	}{
		"ResolvedAmong in a cancelled run": {"c:wf", "^audit", func(q *db.Queries, jobs db.ResolvedAmongParams, _ string) (int, error) {
			rows, err := q.ResolvedAmong(t.Context(), jobs)
			return len(rows), err
		}, 0},
		"OpenThen for unchanged jobs": {"", "^(attempts|batches|finished_jobs)", func(q *db.Queries, jobs db.ResolvedAmongParams, snapshot string) (int, error) {
			rows, err := q.OpenThen(t.Context(), db.OpenThenParams{
				Seen: snapshot, At: tables.TimeParam(time.Now()), Ords: jobs.Nodes, Ids: jobs.Ids, Nodes: jobs.Nodes, First: jobs.First, Last: jobs.Last,
			})
			return len(rows), err
		}, jobs},
	} {
		scene := newRetryScene(t, s, reign, graph.String(), c.events, 0)
		var params db.ResolvedAmongParams
		for node := range int32(jobs) {
			params.Ids, params.Nodes = append(params.Ids, scene.id), append(params.Nodes, node+1)
		}
		params.First, params.Last = tables.BoundsOf(params.Ids)
		scene.ok(pgx.BeginFunc(t.Context(), s.urgentPool, func(tx pgx.Tx) error {
			var snapshot string
			scene.ok(tx.QueryRow(t.Context(), "SELECT pg_current_snapshot()::text").Scan(&snapshot))
			before := sumOfStatistic(t, tx, "numscans", c.tables)
			found, err := c.find(db.New(tx), params, snapshot)
			if scans := sumOfStatistic(t, tx, "numscans", c.tables) - before; found != c.want || scans > 20 {
				t.Errorf("%s has found %d of %d jobs with %d lookups, want %d", name, found, jobs, scans, c.want)
			}
			return err
		}))
	}
}

// A bulk cancellation leaves one audit entry for each job.
func TestQueriesAboutJobsReadOnlyTheirAuditEntries(t *testing.T) {
	t.Parallel()
	const jobs, entries = 10, 50_000
	var graph strings.Builder
	for i := range jobs {
		fmt.Fprintf(&graph, "j%d ", i)
	}
	s := openStore(t)
	ctx := t.Context()
	scene := newRetryScene(t, s, newReign(t, s), graph.String(), "c:wf", 0)
	tx, err := s.urgentPool.Begin(ctx)
	scene.ok(err)
	defer tx.Rollback(ctx)
	_, err = tx.Exec(ctx, `INSERT INTO audit (workflow_id, node, action) SELECT $1, generate_series(1, $2), 'cancel'`, scene.id, entries)
	scene.ok(err)
	_, err = tx.Exec(ctx, `ANALYZE audit`) // Now any action seems to match all entries.
	scene.ok(err)
	var params db.ResolvedAmongParams
	for node := range int32(jobs) {
		params.Ids, params.Nodes = append(params.Ids, scene.id), append(params.Nodes, node+1)
	}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	countPages := func() int64 { return sumOfStatistic(t, tx, "blocks_fetched", "^audit") }
	for name, find := range map[string]func(*db.Queries) (int, error){
		"ResolvedAmong": func(q *db.Queries) (int, error) {
			rows, err := q.ResolvedAmong(ctx, params)
			return len(rows), err
		},
		"CancelsOfJobs": func(q *db.Queries) (int, error) {
			rows, err := q.CancelsOfJobs(ctx, db.CancelsOfJobsParams{Ids: params.Ids, Nodes: params.Nodes})
			return len(rows), err
		},
	} {
		before := countPages()
		found, err := find(db.New(tx))
		scene.ok(err)
		if pages := countPages() - before; found != jobs || pages > 100*jobs {
			t.Errorf("%s has found %d of %d jobs, and has read %d pages of the audit log", name, found, jobs, pages)
		}
	}
}
