package views

import (
	"context"
	"maps"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// troubleFilter has the conditions on the marks of flows and on their being stuck. The rows of jobs do
// not say either, so such a search takes its keys from an index and reads the rows by those.
type troubleFilter struct {
	mark            heddlev1.Mark // 0 if there is no condition on the mark
	markOpen, stuck bool
}

func newTroubleFilter(asked *heddlev1.JobFilter) troubleFilter {
	return troubleFilter{mark: asked.GetMark(), markOpen: asked.GetMarkOpen(), stuck: asked.GetStuck()}
}

// checkMark refuses a condition on the mark whose value is not a mark.
func checkMark(asked *heddlev1.JobFilter) error {
	if asked.Mark == nil || asked.GetMark() != 0 && heddlev1.Mark_name[int32(asked.GetMark())] != "" {
		return nil
	}
	return tables.Invalid("filter.mark is %v, which is not a valid value; use a compensation status such as MARK_UNDO_FAILED, or omit the field", asked.GetMark())
}

// asksForTrouble reports whether any of the conditions is set.
func (f *troubleFilter) asksForTrouble() bool { return *f != troubleFilter{} }

// dropUntroubled removes the rows of all jobs but the flows that have the mark, or are stuck, as the filter asks.
func (f *troubleFilter) dropUntroubled(ctx context.Context, q *db.Queries, rows map[paging.Key]*jobRow) error {
	if !f.asksForTrouble() || len(rows) == 0 {
		return nil
	}
	var params db.FlowTroublesParams
	for k := range rows {
		params.Ids = append(params.Ids, k.ID)
		params.Nodes = append(params.Nodes, k.Node)
	}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	troubles, err := q.FlowTroubles(ctx, params)
	matches := make(map[paging.Key]bool, len(troubles))
	for _, t := range troubles {
		k := paging.Key{ID: params.Ids[t.Ord-1], Node: params.Nodes[t.Ord-1]}
		hasMark := f.mark == 0 || f.mark == heddlev1.Mark(t.Mark)
		matches[k] = hasMark && (!f.markOpen || t.MarkOpen) && (!f.stuck || t.StuckAt.Valid)
	}
	maps.DeleteFunc(rows, func(k paging.Key, _ *jobRow) bool { return !matches[k] })
	return err
}

// findTroubledFlows finds the next flows that have a mark or are stuck, newest first.
func (v *Views) findTroubledFlows(ctx context.Context, f *jobFilter, at paging.Key, size int) (*foundJobs, error) {
	return v.findByKeys(ctx, f, at, size, func(from paging.Key, n int32) (keyChunk, error) {
		keys, err := f.troubledFlowKeys(ctx, v.readDB, from, n)
		return chunkFromLimit(keys, int(n)), err
	})
}

// troubledFlowKeys returns the next keys from the smallest index that has all flows of the filter.
func (f *jobFilter) troubledFlowKeys(ctx context.Context, q *db.Queries, at paging.Key, limit int32) ([]paging.Key, error) {
	span := db.StuckKeysParams{WorkflowID: at.ID, Node: at.Node, LowWorkflowID: f.floor.ID, LowNode: f.floor.Node, MaxRows: limit}
	switch {
	case f.stuck:
		return keysOf(q.StuckKeys(ctx, span))
	case f.markOpen:
		return keysOf(q.OpenMarkKeys(ctx, db.OpenMarkKeysParams(span)))
	}
	return keysOf(q.MarkKeys(ctx, db.MarkKeysParams{
		Mark:          int16(f.mark),
		WorkflowID:    at.ID,
		Node:          at.Node,
		LowWorkflowID: f.floor.ID,
		LowNode:       f.floor.Node,
		MaxRows:       limit,
	}))
}

// keysOf converts the result of a query that returns workflow ids and nodes to keys. It passes the error on.
func keysOf[R db.StuckKeysRow | db.OpenMarkKeysRow | db.MarkKeysRow | db.StandingKeysBetweenRow](rows []R, err error) ([]paging.Key, error) {
	keys := make([]paging.Key, 0, len(rows))
	for _, r := range rows {
		keys = append(keys, paging.Key{ID: db.StuckKeysRow(r).WorkflowID, Node: db.StuckKeysRow(r).Node})
	}
	return keys, err
}
