package views

import (
	"context"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// withoutCleanup removes the jobs that a cancel without force spares: cleanup nodes, which include the calls of undo
// functions, and whatever lies inside them. A cancel of one node spares only those inside it; cancelledNode is that node, or 0.
// The flag of a cleanup node never changes, so this needs no lock.
func withoutCleanup(ctx context.Context, q *db.Queries, rows []jobRow, cancelledNode int32) ([]jobRow, error) {
	params := db.CleanupContainersParams{Top: cancelledNode}
	cleansUp := map[paging.Key]bool{}
	for i := range rows {
		container := paging.Key{ID: rows[i].WorkflowID, Node: rows[i].Batch}
		if _, asked := cleansUp[container]; asked || container.Node <= 0 {
			continue
		}
		cleansUp[container] = false
		params.Ids = append(params.Ids, container.ID)
		params.Nodes = append(params.Nodes, container.Node)
	}
	if len(params.Ids) > 0 {
		found, err := q.CleanupContainers(ctx, params)
		if err != nil {
			return nil, fmt.Errorf("find the cleanup jobs: %w", err)
		}
		for _, container := range found {
			cleansUp[paging.Key{ID: container.ID, Node: container.Node}] = true
		}
	}
	return slices.DeleteFunc(rows, func(r jobRow) bool {
		return r.Node != cancelledNode && (r.Flags&tables.FlagCleanup != 0 || cleansUp[paging.Key{ID: r.WorkflowID, Node: r.Batch}])
	}), nil
}
