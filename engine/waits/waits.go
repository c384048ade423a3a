// Package waits (internal to the engine, not API) ends the nodes that wait for signals, and
// those that wait for somebody's decision, which is a signal, too. Only the leader does so.
// The package starts no goroutine.
package waits

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/approval"
	"github.com/heddle-io/heddle/internal/uid"
)

// Waits writes signals.
type Waits struct {
	store *store.Store
	read  *db.Queries
}

// New gives the waits of a database.
func New(s *store.Store, server *pg.Server) *Waits {
	return &Waits{store: s, read: db.New(server.Flush)}
}

// Send ends the node that waits, or keeps the signal for it. A node takes the first signal
// that is sent to it; a later one learns what became of the node, and whether it was another.
func (ws *Waits) Send(ctx context.Context, reign model.Reign, job uid.Job, s model.Signal) (a model.Signalled, eff model.Effects, err error) {
	err = ws.store.InFencedTx(ctx, reign, func(tx pgx.Tx) error {
		q := db.New(tx)
		node, err := lockWait(ctx, q, job)
		if err != nil {
			return err
		}
		wait, err := node.awaited()
		if err != nil {
			return err
		}
		answer, err := wait.Accept(approval.Signal{Name: s.Name, Value: s.Value, IsYes: s.Decided, Reject: s.Reject, By: access.From(ctx).Name})
		if err != nil {
			return fmt.Errorf("%w: %w", model.ErrRefused, err)
		}
		if node.State == tables.StateEnded {
			a, err = respondToLate(ctx, q, job, &node, wait, answer)
			if err == nil && a.NotTaken {
				err = auditIgnoredDecision(ctx, q, job, s.Audit)
			}
			return err
		}
		if s.Link != nil {
			n, err := q.UseLink(ctx, db.UseLinkParams{ID: job.Workflow, Node: job.Node, Hash: s.Link})
			if err != nil {
				return err
			}
			if n == 0 {
				return fmt.Errorf("%w: this link has already been used", model.ErrRefused)
			}
		}
		isFirst, counts, err := storeIfFirst(ctx, q, job, wait, answer)
		if err != nil {
			return err
		}
		a.State = heddlev1.State_STATE_BLOCKED
		if node.State != tables.StateBlocked {
			a, eff, err = ws.take(ctx, tx, job)
		}
		a.NotTaken = !counts
		switch {
		case err != nil:
			return err
		case isFirst:
			return auditDecision(ctx, q, job, s.Audit)
		case a.NotTaken:
			return auditIgnoredDecision(ctx, q, job, s.Audit)
		}
		return nil
	})
	if err != nil {
		return model.Signalled{}, model.Effects{}, fmt.Errorf("signal node %s: %w", job, err)
	}
	return a, eff, nil
}

// Link lets whoever has the secret with this hash decide about an approval, once.
func (ws *Waits) Link(ctx context.Context, reign model.Reign, job uid.Job, hash []byte, madeFor string) error {
	err := ws.store.InFencedTx(ctx, reign, func(tx pgx.Tx) error {
		q := db.New(tx)
		node, err := lockWait(ctx, q, job)
		switch {
		case err != nil:
			return err
		case node.Route != model.RouteApproval:
			return fmt.Errorf("%w: the node is not waiting for a decision on an approval request", model.ErrRefused)
		case node.State == tables.StateEnded:
			return fmt.Errorf("%w: the node has already finished", model.ErrRefused)
		}
		return q.AddLink(ctx, db.AddLinkParams{ID: job.Workflow, Node: job.Node, Hash: hash, MadeFor: madeFor})
	})
	if err != nil {
		return fmt.Errorf("link to node %s: %w", job, err)
	}
	return nil
}

// Take ends a node by the signal that was kept for it, if it waits by now.
func (ws *Waits) Take(ctx context.Context, reign model.Reign, job uid.Job) (eff model.Effects, err error) {
	err = ws.store.InFencedTx(ctx, reign, func(tx pgx.Tx) error {
		node, err := lockWait(ctx, db.New(tx), job)
		if err != nil || node.State != tables.StateReleased {
			return err
		}
		_, eff, err = ws.take(ctx, tx, job)
		return err
	})
	if err != nil {
		return model.Effects{}, fmt.Errorf("signal node %s: %w", job, err)
	}
	return eff, nil
}

// lockedWait is a node that waits for a signal or a decision, and whose workflow is locked.
type lockedWait struct {
	db.WaitingNodeRow
	runHasEnded bool
}

// lockWait locks the workflow and reads the node.
func lockWait(ctx context.Context, q *db.Queries, job uid.Job) (lockedWait, error) {
	states, err := q.LockGraph(ctx, job.Workflow)
	if err != nil {
		return lockedWait{}, err
	}
	rows, err := q.WaitingNode(ctx, db.WaitingNodeParams{ID: job.Workflow, Node: job.Node})
	switch {
	case err != nil:
		return lockedWait{}, err
	case len(rows) == 0:
		return lockedWait{}, model.ErrNotFound
	case !model.AwaitsSignal(rows[0].Route):
		return lockedWait{}, fmt.Errorf("%w: the node does not wait for a signal; if it is a flow, use Post", model.ErrRefused)
	}
	return lockedWait{WaitingNodeRow: rows[0], runHasEnded: len(states) > 0 && states[0] == tables.StateEnded}, nil
}

// awaited returns what the node waits for.
func (node *lockedWait) awaited() (wait approval.Wait, err error) {
	if node.Route == model.RouteApproval {
		return approval.Wait{IsApproval: true}, nil
	}
	if err := json.Unmarshal(node.Args, &wait.Signal); err != nil {
		return wait, fmt.Errorf("read the name of the awaited signal: %w", err)
	}
	return wait, nil
}

// take ends an open wait by the signal that is kept for it: the one that came first.
func (ws *Waits) take(ctx context.Context, tx pgx.Tx, job uid.Job) (a model.Signalled, eff model.Effects, err error) {
	q := db.New(tx)
	signals, err := q.TakeSignal(ctx, db.TakeSignalParams{ID: job.Workflow, Node: job.Node})
	if err != nil || len(signals) == 0 {
		return a, eff, err
	}
	s, outcome := signals[0], dag.Succeeded
	if s.Rejected {
		outcome, a.Error = dag.Failed, string(s.Body)
	}
	a.State = tables.OutcomeState(int16(outcome))
	eff, err = ws.store.Decide(ctx, tx, job.Workflow, dag.Event{Kind: dag.Report, Node: dag.ID(job.Node), Outcome: outcome})
	if err != nil {
		return a, eff, err
	}
	action := "signal"
	if s.Rejected {
		action = "reject"
		err = q.SetError(ctx, db.SetErrorParams{ID: job.Workflow, Node: job.Node, Error: a.Error})
	} else {
		err = setResult(ctx, q, job, s.Body)
	}
	if err == nil {
		err = q.AddAudit(ctx, db.AddAuditParams{ID: job.Workflow, Node: &job.Node, Action: action, Author: s.SentBy})
	}
	return a, eff, err
}

func setResult(ctx context.Context, q *db.Queries, job uid.Job, result []byte) error {
	var results store.Results
	results.Add(job, result)
	return results.Write(ctx, q)
}

// Kept finds signals that were kept for nodes which wait by now: in these workflows, or with
// none in all.
func (ws *Waits) Kept(ctx context.Context, in []uid.Workflow) ([]uid.Job, error) {
	var jobs []uid.Job
	if len(in) > 0 {
		rows, err := ws.read.SignalsWaitedFor(ctx, in)
		for _, r := range rows {
			jobs = append(jobs, uid.Job{Workflow: r.WorkflowID, Node: r.Node})
		}
		return jobs, failed(err)
	}
	var last uid.Job
	for {
		rows, err := ws.read.AllSignalsWaitedFor(ctx, db.AllSignalsWaitedForParams{ID: last.Workflow, Node: last.Node, MaxRows: atOnce})
		for _, r := range rows {
			last = uid.Job{Workflow: r.WorkflowID, Node: r.Node}
			jobs = append(jobs, last)
		}
		if err != nil || len(rows) < atOnce {
			return jobs, failed(err)
		}
	}
}

// atOnce is how many kept signals one statement reads.
const atOnce = 10_000

func failed(err error) error {
	if err != nil {
		return fmt.Errorf("find kept signals: %w", err)
	}
	return nil
}
