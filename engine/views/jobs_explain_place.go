package views

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

const stoppedText = "an enclosing batch failed fast and stopped this job; to resume it, retry the batch's failed jobs, or dismiss them (count them as succeeded)"

// explainPlace says which batch has yet to admit a job, or a batch or flow around the job. It returns nil if there is
// no such batch. around has the containers of the job, the innermost first.
func (v *Views) explainPlace(ctx context.Context, job *jobRow, around []db.BatchAncestryRow) ([]*heddlev1.Reason, error) {
	subject := "the job"
	var admitting *db.BatchAncestryRow
	if job.Flags&tables.FlagQueued != 0 && len(around) > 0 {
		admitting = &around[0]
	}
	for i := 1; i < len(around); i++ {
		if inner := &around[i-1]; isQueued(inner.Flags) {
			subject = nodeName(inner.Name, inner.Node) + ", which contains the job,"
			admitting = &around[i]
		}
	}
	if admitting == nil {
		return nil, nil
	}
	batches, err := v.mainDB.GetBatch(ctx, db.GetBatchParams{WorkflowID: job.WorkflowID, Node: admitting.Node})
	if err != nil || len(batches) == 0 {
		return nil, err
	}
	name := nodeName(admitting.Name, admitting.Node)
	reason := &heddlev1.Reason{Nodes: []int32{admitting.Node}}
	switch details := decodeDetails(batches[0].Details); {
	case details.Concurrency > 0:
		reason.Code = "concurrency"
		reason.Text = fmt.Sprintf("%s is waiting for its turn in the batch %s, which runs %d at a time", subject, name, details.Concurrency)
		declined, err := v.findDeclinedMembers(ctx, &batches[0])
		if err != nil {
			return nil, err
		}
		if len(declined) > 0 {
			reason.Text += fmt.Sprintf("; work that waits for newer code, such as node %d, holds at least %d of these places", declined[0], len(declined))
		}
	case details.FailedFast:
		reason.Code = "failed fast"
		reason.Text = fmt.Sprintf("the batch %s has failed fast, and is stopping its members", name)
	default:
		reason.Code = "batch"
		reason.Text = fmt.Sprintf("the batch %s is still starting its members", name)
	}
	return []*heddlev1.Reason{reason}, nil
}

// isQueued reports whether the batch or flow with these flags has yet to be admitted.
func isQueued(flags int32) bool {
	if flags&tables.FlagFlow != 0 {
		return flags&tables.FlagQueued != 0
	}
	return flags&tables.FlagBatchQueued != 0
}
