package store

import (
	"fmt"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// These statements run for the repair of one item, or when one item adds a named job.
func TestStatementsAboutOneItemDoNotReadTheOthers(t *testing.T) {
	t.Parallel()
	const items, users, firstItem = 1500, 1, 2
	s, ctx, id := openStore(t), t.Context(), newID()
	g := dag.Graph{Nodes: []dag.Def{{Name: "users", IsBatch: true}}}
	for i := range items {
		item := dag.ID(len(g.Nodes) + 1)
		g.Nodes = append(g.Nodes, dag.Def{Name: fmt.Sprint("u", i), Batch: users, IsBatch: true}, dag.Def{Name: "render", Batch: item}, dag.Def{Name: "send", Batch: item})
		g.Edges = append(g.Edges, dag.Edge{Parent: item + 1, Child: item + 2, On: dag.Succeeded})
	}
	if out := s.Submit(ctx, []model.Submission{submissionOf(id, &g)}); out[0].Err != nil {
		t.Fatal(out[0].Err)
	}
	reign := newReign(t, s)
	if _, err := s.Cancel(ctx, reign, id, dag.Root, false, nil); err != nil {
		t.Fatal(err)
	}
	exec(t, s, `INSERT INTO append_keys (workflow_id, key, first_node, nodes, by_node) SELECT workflow_id, node, node + 1, 1, node FROM finished_jobs WHERE name = 'render'`)
	exec(t, s, `ANALYZE batches, finished_jobs, append_keys`)

	tx, err := s.mainPool.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(ctx)
	if _, err := tx.Exec(ctx, `SET LOCAL plan_cache_mode = force_generic_plan`); err != nil {
		t.Fatal(err)
	}
	rowsRead := func() (n int64) {
		const sum = `SELECT sum(pg_stat_get_xact_tuples_returned(oid)) FROM pg_class WHERE relnamespace = current_schema()::regnamespace`
		if err := tx.QueryRow(ctx, sum).Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	q := db.New(tx)
	for name, read := range map[string]func() (any, error){
		"TakenNames": func() (any, error) {
			return q.TakenNames(ctx, db.TakenNamesParams{Ids: []uid.Workflow{id}, Batches: []int32{firstItem}, Names: []string{"follow-up"}})
		},
		"AdditionsToReplace": func() (any, error) {
			return q.AdditionsToReplace(ctx, db.AdditionsToReplaceParams{ID: id, Nodes: []int32{firstItem + 1}})
		},
		"ResetParents":  func() (any, error) { return q.ResetParents(ctx, db.ResetParentsParams{ID: id, MaxRows: items}) },
		"DetachedCalls": func() (any, error) { return q.DetachedCalls(ctx, db.DetachedCallsParams{ID: id, MaxRows: items}) },
		"LastChanges": func() (any, error) {
			return q.LastChanges(ctx, db.LastChangesParams{ID: id, Nodes: []int32{users}, MaxMembers: items})
		},
	} {
		before := rowsRead()
		if _, err := read(); err != nil {
			t.Fatal(err)
		}
		if n := rowsRead() - before; n > items/10 {
			t.Errorf("%s reads %d rows in a run of %d items", name, n, items)
		}
	}
}
