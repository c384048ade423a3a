package views

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/approval"
	"github.com/heddle-io/heddle/internal/uid"
)

// clearFieldsUnusedByWait clears the fields that make no sense for a wait, which no worker runs. Its RunAt is when it
// ends without a signal, so that is cleared too if it has ended or has no time limit.
func clearFieldsUnusedByWait(job *heddlev1.Job) *heddlev1.Job {
	job.Queue = ""
	job.Options = nil
	job.MaxAttempts = 0
	job.Priority = 0
	job.Dismissed = false
	if job.FinishedAt != nil || !job.RunAt.AsTime().Before(model.Never) {
		job.RunAt = nil
	}
	return job
}

// explainWait says what an open wait is waiting for: a time, a decision or a signal.
func (v *Views) explainWait(ctx context.Context, row *jobRow, now time.Time) (*heddlev1.Reason, error) {
	at := row.RunAt.Time
	if row.Route == model.RouteSleep {
		return &heddlev1.Reason{Code: "time", Text: fmt.Sprintf("it is waiting until %s, for another %s", at.Format(time.RFC3339), spanText(at.Sub(now)))}, nil
	}
	args, _, err := v.readArgsAndResult(ctx, uid.Job{Workflow: row.WorkflowID, Node: row.Node}, row.Flags)
	if err != nil {
		return nil, err
	}
	var code, text string
	if row.Route == model.RouteApproval {
		q, err := approval.Read(args)
		if err != nil {
			return nil, err
		}
		code = "approval"
		text = fmt.Sprintf("it is waiting for somebody to decide: %q", q.GetTitle())
	} else {
		var name string
		if err := json.Unmarshal(args, &name); err != nil {
			return nil, fmt.Errorf("read the name of the awaited signal: %w", err)
		}
		code = "signal"
		text = fmt.Sprintf("it is waiting for the signal %q", name)
	}
	if at.Before(model.Never) {
		text += fmt.Sprintf(", until %s at the latest", at.Format(time.RFC3339))
	}
	return &heddlev1.Reason{Code: code, Text: text}, nil
}
