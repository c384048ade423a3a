package views

import (
	"context"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// This file has what people see of repairs: resolved jobs, continuations that are out of date, and the progress in large batches.

const (
	// maxEdgesForOutOfDate bounds the edges that are read to find the continuations that are out of date.
	maxEdgesForOutOfDate = 10_000
	// maxOutOfDate is how many of those a workflow lists.
	maxOutOfDate = 100
)

// filterByResolved keeps the rows that meet the filter's condition on resolved jobs, if it has one.
func (f *jobFilter) filterByResolved(ctx context.Context, q *db.Queries, rows []jobRow) ([]jobRow, error) {
	if f.resolved == nil || len(rows) == 0 {
		return rows, nil
	}
	jobs := make([]uid.Job, len(rows))
	for i := range rows {
		jobs[i] = jobIDOf(&rows[i])
	}
	isResolved, err := resolvedAmong(ctx, q, jobs)
	return slices.DeleteFunc(rows, func(r jobRow) bool { return isResolved[jobIDOf(&r)] != *f.resolved }), err
}

// resolvedAmong returns those of some jobs whose failure or cancel a person has resolved.
func resolvedAmong(ctx context.Context, q *db.Queries, jobs []uid.Job) (map[uid.Job]bool, error) {
	if len(jobs) == 0 {
		return nil, nil
	}
	runs := map[uid.Workflow]bool{}
	for _, job := range jobs {
		runs[job.Workflow] = false
	}
	withDecisions, err := q.RunsWithDecisions(ctx, slices.Collect(maps.Keys(runs)))
	if err != nil || len(withDecisions) == 0 {
		return nil, err
	}
	for _, id := range withDecisions {
		runs[id] = true
	}
	var params db.ResolvedAmongParams
	for _, job := range jobs {
		if runs[job.Workflow] {
			params.Ids, params.Nodes = append(params.Ids, job.Workflow), append(params.Nodes, job.Node)
		}
	}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	found, err := q.ResolvedAmong(ctx, params)
	isResolved := make(map[uid.Job]bool, len(found))
	for _, job := range found {
		isResolved[uid.Job{Workflow: job.ID, Node: job.Node}] = true
	}
	return isResolved, err
}

// showResolved sets Resolved in jobs.
func (v *Views) showResolved(ctx context.Context, jobs []*heddlev1.Job) error {
	byID := map[uid.Job]*heddlev1.Job{}
	for _, j := range jobs {
		if !slices.Contains(failedOrCancelled, j.GetState()) {
			continue
		}
		id, err := tables.ParseJobID(j.GetId())
		if err != nil {
			return err
		}
		byID[id] = j
	}
	resolved, err := resolvedAmong(ctx, v.readDB, slices.Collect(maps.Keys(byID)))
	for id := range resolved {
		byID[id].Resolved = true
	}
	return err
}

// showRepairs sets OutOfDate and MembersToUpdate of a workflow.
func (v *Views) showRepairs(ctx context.Context, id uid.Workflow, w *heddlev1.Workflow) (err error) {
	if w.GetNodes() <= 1 {
		return nil
	}
	w.OutOfDate, err = v.readDB.OutOfDateNodes(ctx, db.OutOfDateNodesParams{ID: id, Low: 1, High: maxNode, MaxEdges: maxEdgesForOutOfDate, MaxRows: maxOutOfDate})
	if err != nil || w.GetFinishedAt() != nil {
		return err
	}
	cascades, err := v.readDB.MembersToUpdate(ctx, db.MembersToUpdateParams{ID: id, MaxRows: maxBatchesOfWorkflow})
	for _, c := range cascades {
		if pending := decodeDetails(c.Details).PendingReset; pending.Exists() {
			w.MembersToUpdate += max(c.Hi-int32(pending.Next)+1, 1)
		}
		if dag.Cascade(c.Kind) != dag.NoCascade {
			w.MembersToUpdate += max(c.Hi-c.Cursor+1, 1)
		}
	}
	return err
}

// showIfOutOfDate sets OutOfDate of a job.
func (v *Views) showIfOutOfDate(ctx context.Context, id uid.Job, job *heddlev1.Job) error {
	if job.GetState() != heddlev1.State_STATE_SUCCEEDED || job.GetReleasedBy() == 0 && id.Node == 1 && job.GetKind() != model.KindEnded {
		return nil
	}
	found, err := v.readDB.OutOfDateNodes(ctx, db.OutOfDateNodesParams{ID: id.Workflow, Low: id.Node, High: id.Node, MaxEdges: maxEdgesForOutOfDate, MaxRows: 1})
	job.OutOfDate = len(found) > 0
	return err
}

// showIfObsolete sets Obsolete of a job.
func (v *Views) showIfObsolete(ctx context.Context, id uid.Job, job *heddlev1.Job) error {
	if job.GetState() != heddlev1.State_STATE_SKIPPED {
		return nil
	}
	a, err := v.readAncestry(ctx, id)
	job.Obsolete = err == nil && a.isObsolete()
	return err
}
