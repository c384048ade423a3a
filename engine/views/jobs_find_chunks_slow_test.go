//go:build slow

package views

import (
	"context"
	"testing"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// If a chunk read the index down to the first node of its run, a search through a large run would take quadratic time.
func TestChunkDoesNotReadTheRestOfItsRun(t *testing.T) {
	const nodes, chunk = 100_000, 1000
	s := openStore(t)
	ctx := t.Context()
	run := model.Submission{ID: newID(), Name: "large", Nodes: []model.NewNode{job("k"), job("k")}}
	submitOne(t, s, run)
	exec(t, s, `INSERT INTO jobs SELECT (jsonb_populate_record(j, jsonb_build_object('node', n, 'attempt', 1))).*
		FROM jobs j, generate_series(3, $1::int4) n WHERE j.node = 1`, nodes)
	exec(t, s, `INSERT INTO finished_jobs (workflow_id, run_at, finished_at, node, route, turn, outcome, priority, attempt, max_attempts, key)
		SELECT workflow_id, run_at, run_at, node, route, 1, 1, priority, 1, max_attempts, key FROM jobs ORDER BY node`)
	f, err := s.newJobFilter(ctx, &heddlev1.JobServiceListRequest{Filter: &heddlev1.JobFilter{Name: new("nobody")}})
	if err != nil {
		t.Fatal(err)
	}
	type between = func(*db.Queries, *jobFilter) func(context.Context, paging.Key, paging.Key, int) ([]jobRow, error)
	for name, read := range map[string]between{"open": openBetween, "attempted": attemptedBetween, "finished": finishedBetween} {
		tx, err := s.readPool.Begin(ctx)
		if err != nil {
			t.Fatal(err)
		}
		blocksOfChunk := func(low int32) int {
			var blocks [2]int
			for i := range blocks {
				_, err := read(db.New(tx), f)(ctx, paging.Key{ID: run.ID, Node: low + chunk}, paging.Key{ID: run.ID, Node: low}, paging.DefaultSize)
				if err == nil {
					err = tx.QueryRow(ctx, `SELECT sum(pg_stat_get_xact_blocks_fetched(oid))::int4 FROM pg_class WHERE relname ~ '^(finished_)?jobs'`).Scan(&blocks[i])
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			return blocks[1] - blocks[0]
		}
		if early, late := blocksOfChunk(paging.MaxChunkRows), blocksOfChunk(nodes-chunk); early == 0 || late > 2*early {
			t.Errorf("%s jobs: a chunk reads %d blocks near the start of the run, and %d at its end", name, early, late)
		}
		if err := tx.Rollback(ctx); err != nil {
			t.Fatal(err)
		}
	}
}
