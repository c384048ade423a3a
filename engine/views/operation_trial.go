package views

import (
	"context"
	"fmt"
	"strings"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// A retry of many jobs may begin with a trial: it retries a few jobs, and goes on only if they
// succeed. RunningOperations leaves the operation out while one of those jobs has not ended.

// trialJobsLeft is how many more jobs an operation tries before it looks at their outcomes.
func (op *RunningOperation) trialJobsLeft() int {
	if op.trialPassed {
		return 0
	}
	return max(int(op.Request.GetTryFirst())-len(op.tried.Ids), 0)
}

// withoutTrialPass returns a cursor that this release can continue. Release 0.7.0 went through the selection of a trial
// in two passes. Starting over is safe, because the jobs that were already retried no longer match.
func withoutTrialPass(cursor string) string {
	if strings.HasPrefix(cursor, "before waits:") || strings.HasPrefix(cursor, "waits:") {
		return ""
	}
	return cursor
}

// nextPageSize is how many jobs an operation takes next.
func (v *Views) nextPageSize(op *RunningOperation) int {
	size := v.operationPageSize()
	if n := op.trialJobsLeft(); n > 0 && !op.IsStoringSelection {
		size = n
	}
	// A rewound flow may still match. Its page must fit in the transaction that moves the cursor, or the next leader would
	// rewind it again.
	if op.Request.GetAction() == heddlev1.Action_ACTION_RETRY_FROM {
		return min(size, model.MaxGraphsPerStep)
	}
	return size
}

// Trying reports whether the next jobs are among those that the operation tries first.
func (op *RunningOperation) Trying() bool { return op.trialJobsLeft() > 0 }

// FailedTrial returns why an operation must stop after its trial, or "" if it may go on.
func (v *Views) FailedTrial(ctx context.Context, op *RunningOperation) (string, error) {
	if len(op.tried.Ids) == 0 {
		return "", nil
	}
	failed, err := v.mainDB.FailedAmong(ctx, op.tried)
	if err != nil || len(failed) == 0 {
		return "", err
	}
	first := failed[0]
	why, _, _ := strings.Cut(first.Error, "\n")
	return fmt.Sprintf("%d of the first %d jobs did not succeed, so the others were not retried; job %s: %s",
		len(failed), len(op.tried.Ids), uid.Job{Workflow: first.WorkflowID, Node: first.Node}, why), nil
}

// trialOf returns the jobs of an operation's trial. If the operation has gone on to other jobs,
// it returns none, and passed is true.
func trialOf(row *db.Operation) (tried db.FailedAmongParams, passed bool) {
	if row.Changed > int64(len(row.TriedIds)) {
		return tried, true
	}
	first, last := tables.BoundsOf(row.TriedIds)
	return db.FailedAmongParams{Ids: row.TriedIds, Nodes: row.TriedNodes, First: first, Last: last}, false
}
