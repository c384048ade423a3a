package store

import (
	"context"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// Results collects the results of nodes that have succeeded without running, such as waits. The zero value is empty.
type Results struct {
	rows  db.SetResultsParams
	large db.PutPayloadsParams
}

// Add adds the result of a node. Each node may be added only once.
func (r *Results) Add(job uid.Job, result []byte) {
	var flags int32
	if len(result) > tables.PayloadThreshold {
		r.large.Slot = tables.SlotResult
		r.large.Ids = append(r.large.Ids, job.Workflow)
		r.large.Nodes = append(r.large.Nodes, job.Node)
		r.large.Bodies = append(r.large.Bodies, result)
		result, flags = nil, tables.FlagResultInPayloads
	}
	r.rows.Ids = append(r.rows.Ids, job.Workflow)
	r.rows.Nodes = append(r.rows.Nodes, job.Node)
	r.rows.Results = append(r.rows.Results, result)
	r.rows.Flags = append(r.rows.Flags, flags)
}

// Write stores the results. Their nodes must already be in the history.
func (r *Results) Write(ctx context.Context, q *db.Queries) error {
	if len(r.rows.Ids) == 0 {
		return nil
	}
	if len(r.large.Ids) > 0 {
		if err := q.PutPayloads(ctx, r.large); err != nil {
			return err
		}
	}
	if p := r.rows; len(p.Ids) == 1 {
		return q.SetResult(ctx, db.SetResultParams{ID: p.Ids[0], Node: p.Nodes[0], Result: p.Results[0], Flags: p.Flags[0]})
	}
	return q.SetResults(ctx, r.rows)
}
