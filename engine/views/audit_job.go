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

// actionsShown bounds the actions in the answer about a job.
const actionsShown = 1000

// actions tells what people did to a job, and what they did to the batches and
// the workflow around it until it ended, the latest first. A retry of another
// node counts if it made the job run again.
func (v *Views) actions(ctx context.Context, id uid.Job, job *heddlev1.Job) ([]*heddlev1.Event, error) {
	around, err := v.around(ctx, id.Workflow, job.Batch)
	if err != nil {
		return nil, err
	}
	until := paging.LastEnd.At
	if job.FinishedAt != nil {
		until = job.FinishedAt.AsTime()
	}
	rows, err := v.rdb.JobActions(ctx, db.JobActionsParams{
		WorkflowID: id.Workflow, Node: id.Node, Around: around, Until: tables.TimeParam(until), MaxRows: actionsShown,
	})
	if err != nil {
		return nil, err
	}
	rows = slices.DeleteFunc(rows, func(r db.JobActionsRow) bool { return r.Action == "append" && !appended(&r, id.Node) })
	if ats := unexplained(job.Attempts, rows); len(ats) > 0 {
		others, err := v.rdb.RetriesAt(ctx, db.RetriesAtParams{WorkflowID: id.Workflow, Ats: ats, MaxRows: actionsShown})
		if err != nil {
			return nil, err
		}
		for _, r := range others {
			rows = append(rows, db.JobActionsRow(r))
		}
	}
	slices.SortFunc(rows, func(a, b db.JobActionsRow) int { return cmp.Or(b.At.Time.Compare(a.At.Time), cmp.Compare(b.ID, a.ID)) })
	rows = rows[:min(len(rows), actionsShown)]
	all := make([]happened, len(rows))
	events := make([]*heddlev1.Event, len(rows))
	for i := range rows {
		r := db.AuditEventsRow(rows[i])
		all[i] = actionEvent(&r)
		events[i] = all[i].event
	}
	return events, v.nameEvents(ctx, id.Workflow, all)
}

// around lists the batches around a member of a batch, the root among them.
func (v *Views) around(ctx context.Context, id uid.Workflow, batch int32) ([]int32, error) {
	nodes := []int32{0}
	if batch == 0 {
		return nodes, nil
	}
	batches, err := v.rdb.BatchesAround(ctx, db.BatchesAroundParams{Ids: []uid.Workflow{id}, Nodes: []int32{batch}})
	for _, b := range batches {
		nodes = append(nodes, b.Node)
	}
	return nodes, err
}

// appended tells whether an append has added a node.
func appended(r *db.JobActionsRow, node int32) bool {
	var n int32
	_, err := fmt.Sscanf(r.Note, tables.AppendNoteFormat, &n)
	return err == nil && node < r.Node+n
}

// unexplained are the times at which ends were undone by none of these actions.
func unexplained(attempts []*heddlev1.Attempt, actions []db.JobActionsRow) []pgtype.Timestamptz {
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
