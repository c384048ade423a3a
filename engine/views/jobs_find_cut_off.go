package views

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// cutOffScanFactor is how many jobs a search scans for each row that it wants, since few jobs were cut off.
const cutOffScanFactor = 5

// cutOffs maps each job that had an attempt cut off to the times at which those attempts ended, where they are stored.
type cutOffs map[paging.Key][]time.Time

func readCutOffs(ctx context.Context, q *db.Queries, keys []paging.Key) (cutOffs, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	var params db.CutOffAttemptsParams
	for _, k := range keys {
		params.Ids = append(params.Ids, k.ID)
		params.Nodes = append(params.Nodes, k.Node)
	}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	rows, err := q.CutOffAttempts(ctx, params)
	if err != nil {
		return nil, fmt.Errorf("find interrupted attempts: %w", err)
	}
	found := cutOffs{}
	for _, r := range rows {
		k := keys[r.Ord-1]
		ends := found[k]
		if r.FinishedAt.Valid {
			ends = append(ends, r.FinishedAt.Time)
		}
		found[k] = ends
	}
	return found, nil
}

func (c cutOffs) has(k paging.Key) bool {
	_, has := c[k]
	return has
}

// dropNotCutOff removes the rows of jobs that had no attempt cut off, if the filter asks for such attempts.
func (f *jobFilter) dropNotCutOff(ctx context.Context, q *db.Queries, rows map[paging.Key]*jobRow) error {
	if !f.cutOff {
		return nil
	}
	found, err := readCutOffs(ctx, q, slices.Collect(maps.Keys(rows)))
	maps.DeleteFunc(rows, func(k paging.Key, _ *jobRow) bool { return !found.has(k) })
	return err
}

// findCutOff scans the keys of open and ended jobs, and reads only the rows of those that were cut off.
func (v *Views) findCutOff(ctx context.Context, f *jobFilter, at paging.Key, size int) (*foundJobs, error) {
	return v.findByKeys(ctx, f, at, size, func(from paging.Key, n int32) (keyChunk, error) {
		chunk := keyChunk{end: f.floor, isLast: true}
		for _, bound := range []boundFunc{openBound, finishedBound} {
			low, more, err := f.boundAboveFloor(v.readDB, bound)(ctx, from, cutOffScanFactor*n)
			if err != nil {
				return chunk, err
			}
			if more && low.Compare(chunk.end) > 0 {
				chunk.end = low
				chunk.isLast = false
			}
		}
		rows, err := v.readDB.CutOffCandidates(ctx, db.CutOffCandidatesParams{
			WorkflowID:    from.ID,
			Node:          from.Node,
			LowWorkflowID: chunk.end.ID,
			LowNode:       chunk.end.Node,
		})
		if err != nil {
			return chunk, err
		}
		var candidates []paging.Key
		for _, r := range rows {
			candidates = append(candidates, paging.Key{ID: r.WorkflowID, Node: r.Node})
		}
		found, err := readCutOffs(ctx, v.readDB, candidates)
		chunk.keys = slices.SortedFunc(maps.Keys(found), func(a, b paging.Key) int { return b.Compare(a) })
		return chunk, err
	})
}

// matchesOpenAt reports whether a job had not ended at the time openAt. The filter's top ensures that it existed then.
func (f *jobFilter) matchesOpenAt(r *jobRow) bool {
	return f.openAt == nil || !r.FinishedAt.Valid || r.FinishedAt.Time.After(*f.openAt)
}
