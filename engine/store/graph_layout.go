package store

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/dag/layout"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// LayOut computes the cards of the graph view for a workflow, and stores them in place of the old ones. It changes
// nothing if the stored cards already cover all nodes of the structure, or if the workflow no longer exists.
func (s *Store) LayOut(ctx context.Context, id uid.Workflow, structure layout.Structure) error {
	plan := &create.Plan{ID: id, Cards: create.LayOut(structure)}
	return pgx.BeginFunc(ctx, s.mainPool, func(tx pgx.Tx) error {
		q := db.New(tx)
		locked, err := q.LockWorkflow(ctx, id)
		if err != nil || len(locked) == 0 {
			return err
		}
		stored, err := q.GetGroupRanges(ctx, id)
		if err != nil {
			return err
		}
		if len(stored) > 0 && tables.NodesCoveredByCards(stored[0].Los) >= int32(structure.Len()) {
			return nil // another caller was faster
		}
		for _, remove := range []func(context.Context, []uid.Workflow) error{q.RemoveGroups, q.RemoveGroupEdges, q.RemoveGroupRanges} {
			if err := remove(ctx, []uid.Workflow{id}); err != nil {
				return err
			}
		}
		return create.QueueCards(ctx, q, []*create.Plan{plan})
	})
}
