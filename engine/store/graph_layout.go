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

// LayOut makes the cards of a graph to which was appended anew and stores them,
// unless somebody else has done it.
func (s *Store) LayOut(ctx context.Context, id uid.Workflow, g layout.Structure) error {
	p := &create.Plan{ID: id, Cards: create.LayOut(g)}
	return pgx.BeginFunc(ctx, s.mainPool, func(tx pgx.Tx) error {
		q := db.New(tx)
		if there, err := q.LockWorkflow(ctx, id); err != nil || len(there) == 0 {
			return err
		}
		stored, err := q.GetGroupRanges(ctx, id)
		if err != nil || len(stored) > 0 && tables.LaidOut(stored[0].Los) >= int32(g.Len()) {
			return err
		}
		only := []uid.Workflow{id}
		for _, remove := range []func(context.Context, []uid.Workflow) error{q.RemoveGroups, q.RemoveGroupEdges, q.RemoveGroupRanges} {
			if err := remove(ctx, only); err != nil {
				return err
			}
		}
		return create.QueueCards(ctx, q, []*create.Plan{p})
	})
}
