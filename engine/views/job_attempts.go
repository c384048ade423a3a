package views

import (
	"context"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// maxAttemptBytesOnPage bounds the attempts on a page of nodes.
	maxAttemptBytesOnPage = 2 << 20
	// attemptFieldBytes is the approximate size of an attempt without its error.
	attemptFieldBytes = 100
)

// showAttempts adds their earlier attempts to jobs, which are given by node number.
func (v *Views) showAttempts(ctx context.Context, id uid.Workflow, jobs map[int32]*heddlev1.Job) error {
	if len(jobs) == 0 {
		return nil
	}
	attempts, err := v.readDB.JobAttempts(ctx, db.JobAttemptsParams{WorkflowID: id, Nodes: slices.Sorted(maps.Keys(jobs))})
	if err != nil {
		return err
	}
	for _, a := range attempts {
		job := jobs[a.Node]
		job.Attempts = append(job.Attempts, &heddlev1.Attempt{
			Attempt:    int32(a.Attempt),
			How:        attemptWords[a.How],
			Worker:     a.Worker,
			Error:      a.Error,
			StartedAt:  tables.ProtoTimeOfColumn(a.StartedAt),
			FinishedAt: tables.ProtoTimeOfColumn(a.FinishedAt),
			UndoneAt:   tables.ProtoTimeOfColumn(a.UndoneAt),

			ErrorCodes:         errtext.StoredCodes(a.ErrorCodes, a.Error).List(),
			ErrorCodesComplete: a.Error != "",
		})
	}
	return nil
}

// showAttemptsOnPage adds their earlier attempts to as many jobs of a page as fit, and lists those jobs in the page.
func (v *Views) showAttemptsOnPage(ctx context.Context, id uid.Workflow, page *heddlev1.NodesResponse) error {
	if len(page.Jobs) == 0 {
		return nil
	}
	nodes := make([]int32, len(page.Jobs)) // ascending
	for i, job := range page.Jobs {
		nodes[i] = job.GetNode()
	}
	totals, err := v.readDB.AttemptTotals(ctx, db.AttemptTotalsParams{WorkflowID: id, Nodes: nodes, FirstNode: nodes[0], LastNode: nodes[len(nodes)-1]})
	if err != nil {
		return err
	}
	retried := map[int32]*heddlev1.Job{}
	bytesLeft := int64(maxAttemptBytesOnPage)
	for _, total := range totals {
		size := total.Attempts*attemptFieldBytes + total.ErrorBytes
		if size > bytesLeft {
			continue
		}
		bytesLeft -= size
		page.NodesWithAttempts = append(page.NodesWithAttempts, total.Node)
		if total.Attempts > 0 {
			i, _ := slices.BinarySearch(nodes, total.Node)
			retried[total.Node] = page.Jobs[i]
		}
	}
	return v.showAttempts(ctx, id, retried)
}
