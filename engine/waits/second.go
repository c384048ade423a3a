package waits

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/internal/audit"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/rules/approval"
	"github.com/heddle-io/heddle/internal/uid"
)

// storeIfFirst stores an answer for a node, unless it has one. The answer counts if it is the first, or repeats the first.
func storeIfFirst(ctx context.Context, q *db.Queries, job uid.Job, wait approval.Wait, answer approval.Answer) (isFirst, counts bool, err error) {
	first, err := q.KeptSignal(ctx, db.KeptSignalParams{ID: job.Workflow, Node: job.Node})
	switch {
	case err != nil:
		return false, false, err
	case len(first) == 0:
		return true, true, q.KeepSignals(ctx, db.KeepSignalsParams{
			Ids: []uid.Workflow{job.Workflow}, Nodes: []int32{job.Node}, Rejected: answer.IsRejection,
			Bodies: [][]byte{answer.Body}, Senders: []string{access.From(ctx).Name},
		})
	case wait.IsRepeat(approval.Answer{IsRejection: first[0].Rejected, Body: first[0].Body}, answer):
		return false, true, nil
	}
	return false, false, auditNotTaken(ctx, q, job)
}

// respondToLate tells the sender of an answer what has become of a node that has ended.
func respondToLate(ctx context.Context, q *db.Queries, job uid.Job, node *lockedWait, wait approval.Wait, answer approval.Answer) (a model.Signalled, err error) {
	a = model.Signalled{State: tables.OutcomeState(node.Outcome), Error: node.Error}
	if dag.Outcome(node.Outcome) == dag.Skipped && node.Flags&tables.FlagWithdrawn != 0 {
		a.Error = "the wait is no longer needed, because everything that depends on it has already started without it"
	}
	end := approval.End{Succeeded: dag.Outcome(node.Outcome) == dag.Succeeded, Error: node.Error, RunHasEnded: node.runHasEnded}
	meetsValue := end.Succeeded && !answer.IsRejection
	if meetsValue {
		end.Result, err = q.TakenSignal(ctx, db.TakenSignalParams{ID: job.Workflow, Node: job.Node})
		if err != nil {
			return a, err
		}
	}
	isRepeat, err := wait.AcceptLate(end, answer)
	if err != nil {
		return a, fmt.Errorf("%w: %w", model.ErrRefused, err)
	}
	a.NotTaken = !isRepeat
	// Other senders see from the outcome that they have failed, and may well try again and again. So they are not audited.
	if a.NotTaken && meetsValue {
		return a, auditNotTaken(ctx, q, job)
	}
	return a, nil
}

// auditNotTaken records that a signal came in vain.
func auditNotTaken(ctx context.Context, q *db.Queries, job uid.Job) error {
	return q.AddAudit(ctx, db.AddAuditParams{ID: job.Workflow, Node: &job.Node, Action: "signal not taken", Note: "another signal arrived first", Author: access.From(ctx).Name})
}

// auditDecision records the decision that counts. It does nothing if d is nil. The note begins with the answer and a colon,
// which the trigger keep_audit relies on.
func auditDecision(ctx context.Context, q *db.Queries, job uid.Job, d *model.DecisionAudit) error {
	if d == nil {
		return nil
	}
	note := d.Answer + ": " + d.Subject
	if d.Remark != "" {
		note += ": " + d.Remark
	}
	return q.AddAudit(ctx, db.AddAuditParams{ID: job.Workflow, Node: &job.Node, Action: d.Action, Note: note, Author: d.Author})
}

// auditIgnoredDecision is auditDecision for one that came too late. It omits the remark and any duplicate entry, so that
// nobody can fill the audit by repeating the request.
func auditIgnoredDecision(ctx context.Context, q *db.Queries, job uid.Job, d *model.DecisionAudit) error {
	if d == nil {
		return nil
	}
	note := d.Answer + " " + audit.Ignored + ": " + d.Subject
	return q.AddAuditOnce(ctx, db.AddAuditOnceParams{ID: job.Workflow, Node: job.Node, Action: d.Action, Note: note, Author: d.Author})
}
