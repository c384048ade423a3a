package views

import (
	"cmp"
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// findByAge scans the open and the ended jobs, newest first, and merges them. It reads both in
// one snapshot, so that a job which ends meanwhile is found exactly once.
func (v *Views) findByAge(ctx context.Context, f *jobFilter, at paging.Key, size int) (*foundJobs, error) {
	merged := paging.Merger[jobRow, paging.Key]{Position: rowKey, Compare: paging.Key.Compare}
	err := v.inSnapshot(ctx, func(q *db.Queries) error {
		scan := func(bound boundFunc, between func(*db.Queries, *jobFilter) func(context.Context, paging.Key, paging.Key, int) ([]jobRow, error)) error {
			search := paging.Search[jobRow, paging.Key]{
				Bound:    f.boundAboveFloor(q, bound),
				Between:  withRunTags(q, f, between(q, f)),
				Keep:     func(r *jobRow) bool { return f.matches(v, r) },
				Position: rowKey,
			}
			rows, next, err := search.Scan(ctx, at, size, f.deadline)
			merged.Add(rows, next)
			return err
		}
		if f.states.Open() && !f.asksForEndTime() {
			bound := openBound
			between := openBetween
			if f.onlyRetryable() {
				bound = attemptedBound
				between = attemptedBetween
			}
			if f.asksForError() {
				bound = attemptedBound
				between = failingBetween
			}
			if err := scan(bound, between); err != nil {
				return err
			}
		}
		if f.states.Outcomes == 0 {
			return nil
		}
		if merged.Next != nil && merged.Next.Compare(f.floor) > 0 {
			// The jobs below the position at which the first scan stopped belong to a later page.
			below := *f
			below.floor = *merged.Next
			f = &below
		}
		return scan(finishedBound, finishedBetween)
	})
	if err != nil {
		return nil, err
	}
	merged.Cut(size)
	found := &foundJobs{rows: merged.Rows}
	if merged.Next != nil {
		found.token = paging.Token(*merged.Next)
		found.searchedBackTo = uid.Time(merged.Next.ID)
	}
	return found, nil
}

// The functions named ...Bound and ...Between are the two halves of a paging.Search. There is a
// pair for the open jobs, for the open jobs that have had an attempt, and for the ended jobs.

func openBound(ctx context.Context, q *db.Queries, from paging.Key, rows int32) (paging.Key, bool, error) {
	low, err := q.OpenJobsBound(ctx, db.OpenJobsBoundParams{WorkflowID: from.ID, Node: from.Node, Rows: rows})
	if err != nil || len(low) == 0 {
		return paging.Key{}, false, err
	}
	return paging.Key{ID: low[0].WorkflowID, Node: low[0].Node}, true, nil
}

func attemptedBound(ctx context.Context, q *db.Queries, from paging.Key, rows int32) (paging.Key, bool, error) {
	low, err := q.JobsAgainBound(ctx, db.JobsAgainBoundParams{WorkflowID: from.ID, Node: from.Node, Rows: rows})
	if err != nil || len(low) == 0 {
		return paging.Key{}, false, err
	}
	return paging.Key{ID: low[0].WorkflowID, Node: low[0].Node}, true, nil
}

func finishedBound(ctx context.Context, q *db.Queries, from paging.Key, rows int32) (paging.Key, bool, error) {
	low, err := q.FinishedJobsBound(ctx, db.FinishedJobsBoundParams{WorkflowID: from.ID, Node: from.Node, Rows: rows})
	if err != nil || len(low) == 0 {
		return paging.Key{}, false, err
	}
	return paging.Key{ID: low[0].WorkflowID, Node: low[0].Node}, true, nil
}

func attemptedBetween(q *db.Queries, f *jobFilter) func(context.Context, paging.Key, paging.Key, int) ([]jobRow, error) {
	return func(ctx context.Context, from, low paging.Key, limit int) ([]jobRow, error) {
		rows, err := q.JobsAgainBetween(ctx, db.JobsAgainBetweenParams{
			WorkflowID:    from.ID,
			Node:          from.Node,
			LowWorkflowID: low.ID,
			LowNode:       low.Node,
			AnyRoute:      f.anyRoute,
			Routes:        f.routes,
			AnyBatch:      f.batch < 0,
			Batch:         f.batch,
			Name:          f.name,
			Tag:           []byte(f.tag),
			Lane:          f.laneHint,
			Args:          f.argsHint,
			Now:           tables.TimeParam(f.now),
			ChunkRows:     paging.MaxChunkRows,
			MaxRows:       int32(limit),
		})
		converted := make([]jobRow, len(rows))
		for i, r := range rows {
			converted[i] = jobRow(r)
		}
		return converted, err
	}
}

func openBetween(q *db.Queries, f *jobFilter) func(context.Context, paging.Key, paging.Key, int) ([]jobRow, error) {
	return func(ctx context.Context, from, low paging.Key, limit int) ([]jobRow, error) {
		rows, err := q.OpenJobsBetween(ctx, db.OpenJobsBetweenParams{
			WorkflowID:    from.ID,
			Node:          from.Node,
			LowWorkflowID: low.ID,
			LowNode:       low.Node,
			AnyRoute:      f.anyRoute,
			Routes:        f.routes,
			AnyBatch:      f.batch < 0,
			Batch:         f.batch,
			Name:          f.name,
			Tag:           []byte(f.tag),
			Lane:          f.laneHint,
			Args:          f.argsHint,
			Blocked:       f.states.Blocked,
			Available:     f.states.Available || f.states.Running,
			Scheduled:     f.states.Scheduled || f.states.Running,
			Retryable:     f.states.Retryable || f.states.Running,
			Now:           tables.TimeParam(f.now),
			ChunkRows:     paging.MaxChunkRows,
			MaxRows:       int32(limit),
		})
		converted := make([]jobRow, len(rows))
		for i, r := range rows {
			converted[i] = jobRow(r)
		}
		return converted, err
	}
}

func finishedBetween(q *db.Queries, f *jobFilter) func(context.Context, paging.Key, paging.Key, int) ([]jobRow, error) {
	return func(ctx context.Context, from, low paging.Key, limit int) ([]jobRow, error) {
		rows, err := q.FinishedJobsBetween(ctx, db.FinishedJobsBetweenParams{
			WorkflowID:    from.ID,
			Node:          from.Node,
			LowWorkflowID: low.ID,
			LowNode:       low.Node,
			AnyRoute:      f.anyRoute,
			Routes:        f.routes,
			AnyBatch:      f.batch < 0,
			Batch:         f.batch,
			Name:          f.name,
			Tag:           []byte(f.tag),
			Lane:          f.laneHint,
			Args:          f.argsHint,
			Errors:        f.errorPatterns,
			Outcomes:      f.states.Outcomes,
			EndedFrom:     timeOrInfinity(cmp.Or(f.endedFrom, f.openAt), pgtype.NegativeInfinity),
			EndedTo:       timeOrInfinity(f.endedTo, pgtype.Infinity),
			ChunkRows:     paging.MaxChunkRows,
			MaxRows:       int32(limit),
		})
		converted := make([]jobRow, len(rows))
		for i, r := range rows {
			converted[i] = jobRow(r)
		}
		return converted, err
	}
}

// failingBetween reads the open jobs that have had an attempt, due or not, with their errors.
func failingBetween(q *db.Queries, f *jobFilter) func(context.Context, paging.Key, paging.Key, int) ([]jobRow, error) {
	alsoDue := *f
	alsoDue.now = time.Unix(0, 0)
	between := attemptedBetween(q, &alsoDue)
	return func(ctx context.Context, from, low paging.Key, limit int) ([]jobRow, error) {
		rows, err := between(ctx, from, low, limit)
		if err != nil {
			return nil, err
		}
		each := make([]*jobRow, len(rows))
		for i := range rows {
			each[i] = &rows[i]
		}
		return rows, addLastErrors(ctx, q, each)
	}
}
