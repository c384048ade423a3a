package views

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxJobActions bounds the actions that are shown with a job.
const maxJobActions = 1000

// readJobActions returns what people did to a job, newest first. That includes what they did to the
// batches and the workflow around it until it ended, and a retry of another node that made the job run again.
func (v *Views) readJobActions(ctx context.Context, id uid.Job, job *heddlev1.Job) ([]*heddlev1.Event, error) {
	around, err := v.enclosingBatches(ctx, id.Workflow, job.Batch)
	if err != nil {
		return nil, err
	}
	until := paging.LastEnd.At
	if job.FinishedAt != nil {
		until = job.FinishedAt.AsTime()
	}
	rows, err := v.readDB.JobActions(ctx, db.JobActionsParams{
		WorkflowID: id.Workflow,
		Node:       id.Node,
		Around:     around,
		Until:      tables.TimeParam(until),
		MaxRows:    maxJobActions,
	})
	if err != nil {
		return nil, err
	}
	rows = slices.DeleteFunc(rows, func(r db.JobActionsRow) bool { return r.Action == "append" && !appendAddedNode(&r, id.Node) })
	if ats := unexplainedRetryTimes(job.Attempts, rows); len(ats) > 0 {
		others, err := v.readDB.RetriesAt(ctx, db.RetriesAtParams{WorkflowID: id.Workflow, Ats: ats, MaxRows: maxJobActions})
		if err != nil {
			return nil, err
		}
		for _, r := range others {
			rows = append(rows, db.JobActionsRow(r))
		}
	}
	slices.SortFunc(rows, func(a, b db.JobActionsRow) int { return cmp.Or(b.At.Time.Compare(a.At.Time), cmp.Compare(b.ID, a.ID)) })
	rows = rows[:min(len(rows), maxJobActions)]
	all := make([]sortableEvent, len(rows))
	events := make([]*heddlev1.Event, len(rows))
	for i := range rows {
		r := db.AuditEventsRow(rows[i])
		all[i] = actionEvent(&r)
		events[i] = all[i].event
	}
	return events, v.showEventNodes(ctx, id.Workflow, all)
}

// enclosingBatches returns the root, the given batch, and the batches between them.
func (v *Views) enclosingBatches(ctx context.Context, id uid.Workflow, batch int32) ([]int32, error) {
	nodes := []int32{0}
	if batch == 0 {
		return nodes, nil
	}
	batches, err := v.readDB.BatchesAround(ctx, db.BatchesAroundParams{
		Ids:   []uid.Workflow{id},
		Nodes: []int32{batch},
		First: id,
		Last:  id,
	})
	for _, b := range batches {
		nodes = append(nodes, b.Node)
	}
	return nodes, err
}

// appendAddedNode reports whether the append that an audit row records has added a node. The row has
// the first added node, which must not be greater than node, and its note has their number.
func appendAddedNode(r *db.JobActionsRow, node int32) bool {
	var n int32
	_, err := fmt.Sscanf(r.Note, tables.AppendNoteFormat, &n)
	return err == nil && node < r.Node+n
}

// unexplainedRetryTimes returns the times at which ends of a job were taken back, if none of the actions happened then.
func unexplainedRetryTimes(attempts []*heddlev1.Attempt, actions []db.JobActionsRow) []pgtype.Timestamptz {
	known := make(map[time.Time]bool, len(actions))
	for i := range actions {
		known[actions[i].At.Time.UTC()] = true
	}
	var ats []pgtype.Timestamptz
	for _, a := range attempts {
		if a.UndoneAt != nil && !known[a.UndoneAt.AsTime()] {
			ats = append(ats, tables.TimeParam(a.UndoneAt.AsTime()))
		}
	}
	return ats
}
