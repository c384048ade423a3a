package views

import (
	"context"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// This file has what people see of repairs: resolved and obsolete jobs, and the progress in large batches.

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
	if err != nil {
		return nil, err
	}
	cancels, err := readCancels(ctx, q, rows, "", func(i int) bool { return f.takesStopping && isStopping(&rows[i]) })
	return slices.DeleteFunc(rows, func(r jobRow) bool {
		job := jobIDOf(&r)
		return (isResolved[job] || cancels[job].NamesJob) != *f.resolved
	}), err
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

// showMembersToUpdate sets MembersToUpdate of a workflow.
func (v *Views) showMembersToUpdate(ctx context.Context, id uid.Workflow, w *heddlev1.Workflow) error {
	if w.GetNodes() <= 1 || w.GetFinishedAt() != nil {
		return nil
	}
	cascades, err := v.readDB.CascadeProgress(ctx, db.CascadeProgressParams{ID: id, MaxRows: v.thresholds.BatchesOfWorkflow})
	for _, c := range cascades {
		batch := decodeDetails(c.Details)
		var numbersLeft int32
		if batch.PendingReset.Exists() {
			numbersLeft = max(c.Hi-int32(batch.PendingReset.Next)+1, 1)
		}
		if dag.Cascade(c.Kind) != dag.NoCascade && !batch.PendingReset.Replaces { // a replacement has a kind, but no cascade
			numbersLeft = max(numbersLeft, c.Hi-c.Cursor+1, 1)
		}
		// The range of a batch also contains replaced jobs, and the nodes of other batches.
		w.MembersToUpdate += min(numbersLeft, max(c.Total-batch.NumReplaced, 1))
	}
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
