package waits

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/approval"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// sent is a signal as the tables have it.
type sent struct {
	by       string
	decision bool
	rejected bool
	body     []byte // the value, or why the node fails
}

func stored(ctx context.Context, node *db.WaitingNodeRow, s *model.Signal) sent {
	out := sent{by: access.From(ctx).Name, decision: node.Route == model.RouteApproval, body: s.Value}
	if s.Reject != "" {
		out.rejected, out.body = true, []byte(s.Reject)
		if out.decision {
			out.body = []byte(approval.Rejected(out.by, s.Reject))
		}
	}
	return out
}

// compare returns how a signal stands to the one that came first.
func (s sent) compare(rejected bool, body []byte) approval.Likeness {
	switch {
	case s.rejected != rejected, rejected && string(s.body) != string(body):
		return approval.Different
	case rejected:
		return approval.Repeated
	}
	return approval.Compare(body, s.body, s.decision)
}

// keep keeps a signal for a node, unless it has one, and reports whether this is the one that counts.
func keep(ctx context.Context, q *db.Queries, job uid.Job, s sent) (counts bool, err error) {
	first, err := q.KeptSignal(ctx, db.KeptSignalParams{ID: job.Workflow, Node: job.Node})
	switch {
	case err != nil:
		return false, err
	case len(first) == 0:
		return true, q.KeepSignal(ctx, db.KeepSignalParams{ID: job.Workflow, Node: job.Node, Rejected: s.rejected, Body: s.body, SentBy: s.by})
	case s.compare(first[0].Rejected, first[0].Body) == approval.Repeated:
		return true, nil
	}
	return false, notTaken(ctx, q, job, s)
}

// late answers a signal for a node that has ended.
func late(ctx context.Context, q *db.Queries, job uid.Job, node *db.WaitingNodeRow, s sent) (a model.Signalled, err error) {
	a = model.Signalled{State: tables.OutcomeState(node.Outcome), Error: node.Error, NotTaken: true}
	if dag.Outcome(node.Outcome) == dag.Skipped && node.Flags&tables.FlagWithdrawn != 0 {
		a.Error = "what follows it has started without it"
	}
	if dag.Outcome(node.Outcome) != dag.Succeeded || s.rejected {
		// Its sender sees the outcome that it has, and may well try again and again.
		a.NotTaken = !s.rejected || string(s.body) != node.Error
		return a, nil
	}
	first, err := q.TakenSignal(ctx, db.TakenSignalParams{ID: job.Workflow, Node: job.Node})
	if err != nil {
		return a, err
	}
	likeness := s.compare(false, first)
	if likeness == approval.Repeated {
		a.NotTaken = false
		return a, nil
	}
	states, err := q.LockGraph(ctx, job.Workflow)
	if err != nil {
		return a, err
	}
	if likeness == approval.Different && len(states) > 0 && states[0] == tables.StateEnded {
		return a, fmt.Errorf("%w: the workflow has ended, and the node has taken another value; if this one is for a later run, send it again when that has been submitted", model.ErrRefused)
	}
	return a, notTaken(ctx, q, job, s)
}

// notTaken puts into the record that a signal came in vain.
func notTaken(ctx context.Context, q *db.Queries, job uid.Job, s sent) error {
	return q.AddAudit(ctx, db.AddAuditParams{ID: job.Workflow, Node: &job.Node, Action: "signal not taken", Note: "another one came first", Author: s.by})
}
