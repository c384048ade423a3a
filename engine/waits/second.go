package waits

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/rules/approval"
	"github.com/heddle-io/heddle/internal/uid"
)

// storeIfFirst stores an answer for a node, unless it has one, and reports whether this is the one that counts.
func storeIfFirst(ctx context.Context, q *db.Queries, job uid.Job, wait approval.Wait, answer approval.Answer) (counts bool, err error) {
	first, err := q.KeptSignal(ctx, db.KeptSignalParams{ID: job.Workflow, Node: job.Node})
	switch {
	case err != nil:
		return false, err
	case len(first) == 0:
		return true, q.KeepSignals(ctx, db.KeepSignalsParams{
			Ids: []uid.Workflow{job.Workflow}, Nodes: []int32{job.Node}, Rejected: answer.IsRejection,
			Bodies: [][]byte{answer.Body}, Senders: []string{access.From(ctx).Name},
		})
	case wait.IsRepeat(approval.Answer{IsRejection: first[0].Rejected, Body: first[0].Body}, answer):
		return true, nil
	}
	return false, auditNotTaken(ctx, q, job)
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
