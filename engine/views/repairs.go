package views

import (
	"context"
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
	var jobs db.ResolvedAmongParams
	for i := range rows {
		jobs.Ids, jobs.Nodes = append(jobs.Ids, rows[i].WorkflowID), append(jobs.Nodes, rows[i].Node)
	}
	jobs.First, jobs.Last = tables.BoundsOf(jobs.Ids)
	found, err := q.ResolvedAmong(ctx, jobs)
	isResolved := make(map[uid.Job]bool, len(found))
	for _, job := range found {
		isResolved[uid.Job{Workflow: job.ID, Node: job.Node}] = true
	}
	return slices.DeleteFunc(rows, func(r jobRow) bool { return isResolved[jobIDOf(&r)] != *f.resolved }), err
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
