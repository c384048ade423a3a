package views

import (
	"context"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/uid"
)

// explainHeldUp says what a job or flow holds up while it waits for newer code.
func (v *Views) explainHeldUp(ctx context.Context, row *jobRow) (string, error) {
	text := "while it waits, its run stays unfinished, which holds up dependent jobs, the run's unique key, and any schedule that does not allow overlapping runs"
	around, err := v.mainDB.BatchAncestry(ctx, db.BatchAncestryParams{WorkflowID: row.WorkflowID, Node: max(row.Batch, 0)})
	if err != nil {
		return "", err
	}
	for _, container := range around {
		batches, err := v.mainDB.GetBatch(ctx, db.GetBatchParams{WorkflowID: row.WorkflowID, Node: container.Node})
		if err != nil {
			return "", err
		}
		if len(batches) == 0 { // it is a flow
			continue
		}
		if limit := decodeDetails(batches[0].Details).Concurrency; limit > 0 {
			text += fmt.Sprintf("; it keeps its place in the batch %s, which runs %d at a time", nodeName(container.Name, container.Node), limit)
		}
	}
	return text, nil
}

// findDeclinedMembers returns direct members of a batch that have a place and wait for newer code. It looks only at the
// last members before the queued ones, so that it does not scan a large batch.
func (v *Views) findDeclinedMembers(ctx context.Context, batch *db.Batch) ([]int32, error) {
	id := batch.WorkflowID
	placed, err := v.mainDB.ListUnfinished(ctx, db.ListUnfinishedParams{
		Ords: []int32{0}, Ids: []uid.Workflow{id}, Batches: []int32{batch.Node},
		Los: []int32{batch.Lo}, His: []int32{int32(decodeDetails(batch.Details).QueuedFrom)}, Counts: []int32{maxNodesInReason},
	})
	if err != nil || len(placed) == 0 {
		return nil, err
	}
	var nodes []int32
	for _, member := range placed {
		if _, _, isRunning := v.leases().LeaseOf(uid.Job{Workflow: id, Node: member.Node}); !isRunning {
			nodes = append(nodes, member.Node)
		}
	}
	ids := slices.Repeat([]uid.Workflow{id}, len(nodes))
	lastErrors, err := v.mainDB.LastErrors(ctx, db.LastErrorsParams{Ords: nodes, Ids: ids, Nodes: nodes, First: id, Last: id})
	if err != nil {
		return nil, err
	}
	var declined []int32
	for _, last := range lastErrors {
		if !errtext.StoredCodes(last.ErrorCodes, last.Error).Has(errcode.Declined) {
			continue
		}
		row, err := v.readJobRow(ctx, uid.Job{Workflow: id, Node: last.Ord})
		if err != nil {
			return nil, err
		}
		if row.Flags&tables.FlagParked == 0 { // otherwise newer code has since resumed the flow
			declined = append(declined, last.Ord)
		}
	}
	return declined, nil
}
