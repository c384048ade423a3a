package views

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// findByEnd finds jobs that did not succeed, the one that ended last first. It searches the index
// once for each outcome, and merges the results.
func (v *Views) findByEnd(ctx context.Context, f *jobFilter, token string, size int) (*foundJobs, error) {
	at, err := paging.ReadEndToken(token)
	if err != nil {
		return nil, err
	}
	floor := paging.EndKey{At: time.Unix(0, 0)}
	if f.endedFrom != nil && f.endedFrom.After(floor.At) {
		floor.At = *f.endedFrom
	}
	if f.endedTo != nil && f.endedTo.Before(at.At) {
		at = paging.EndKey{At: laterOf(*f.endedTo, floor.At)}
	}
	merged := paging.Merger[jobRow, paging.EndKey]{Position: rowEndKey, Compare: paging.EndKey.Compare}
	err = v.inSnapshot(ctx, func(q *db.Queries) error {
		for _, outcome := range []dag.Outcome{dag.Failed, dag.Cancelled, dag.Skipped} {
			if f.states.Outcomes&int32(outcome) == 0 {
				continue
			}
			search := paging.Search[jobRow, paging.EndKey]{
				Bound:    unsuccessfulBound(q, f, outcome, floor),
				Between:  withRunTags(q, f, unsuccessfulBetween(q, f, outcome)),
				Keep:     func(r *jobRow) bool { return f.matches(v, r) },
				Position: rowEndKey,
			}
			rows, next, err := search.Scan(ctx, at, size, f.deadline)
			if err != nil {
				return err
			}
			merged.Add(rows, next)
			if merged.Next != nil {
				floor = *merged.Next // the jobs below it belong to a later page
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	merged.Cut(size)
	found := &foundJobs{rows: merged.Rows}
	if merged.Next != nil {
		found.token = paging.EndToken(*merged.Next)
		found.searchedBackTo = merged.Next.At
	}
	return found, nil
}

func rowEndKey(r *jobRow) paging.EndKey { return paging.EndKey{At: r.FinishedAt.Time, Key: rowKey(r)} }

// unsuccessfulBound and unsuccessfulBetween return the two halves of a paging.Search through the jobs with one outcome
// other than success, in the order of their ends. The search stops at floor.
func unsuccessfulBound(q *db.Queries, f *jobFilter, outcome dag.Outcome, floor paging.EndKey) func(context.Context, paging.EndKey, int32) (paging.EndKey, bool, error) {
	return func(ctx context.Context, from paging.EndKey, step int32) (paging.EndKey, bool, error) {
		rows, err := q.EndedOtherBound(ctx, db.EndedOtherBoundParams{
			Outcome:    int16(outcome),
			FinishedAt: tables.TimeParam(from.At),
			WorkflowID: from.ID,
			Node:       from.Node,
			FirstID:    f.floor.ID,
			LastID:     f.top.ID,
			Rows:       step,
		})
		if err != nil || len(rows) == 0 {
			return floor, false, err
		}
		low := paging.EndKey{At: rows[0].FinishedAt.Time, Key: paging.Key{ID: rows[0].WorkflowID, Node: rows[0].Node}}
		if low.Compare(floor) <= 0 {
			return floor, false, nil
		}
		return low, true, nil
	}
}

func unsuccessfulBetween(q *db.Queries, f *jobFilter, outcome dag.Outcome) func(context.Context, paging.EndKey, paging.EndKey, int) ([]jobRow, error) {
	return func(ctx context.Context, from, low paging.EndKey, limit int) ([]jobRow, error) {
		rows, err := q.EndedOtherBetween(ctx, db.EndedOtherBetweenParams{
			Outcome:       int16(outcome),
			FinishedAt:    tables.TimeParam(from.At),
			WorkflowID:    from.ID,
			Node:          from.Node,
			LowFinishedAt: tables.TimeParam(low.At),
			LowWorkflowID: low.ID,
			LowNode:       low.Node,
			FirstID:       f.floor.ID,
			LastID:        f.top.ID,
			AnyRoute:      f.anyRoute,
			Routes:        f.routes,
			Name:          f.name,
			Tag:           []byte(f.tag),
			Lane:          f.laneHint,
			Args:          f.argsHint,
			Errors:        f.errorPatterns,
			MaxRows:       int32(limit),
		})
		converted := make([]jobRow, len(rows))
		for i, r := range rows {
			converted[i] = jobRow(r)
		}
		return converted, err
	}
}
