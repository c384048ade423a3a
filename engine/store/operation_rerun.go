package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/rules/conflict"
	"github.com/heddle-io/heddle/internal/uid"
)

// runRerun is the part of a bulk rerun that concerns one locked run.
type runRerun struct {
	*lockedCommand
	turn model.Turn
	// starts are the jobs of the turn at which the rerun begins. omitted says why the others are not.
	starts  []dag.ID
	omitted map[dag.ID]error
	// refusal is why none of starts is rerun, or nil.
	refusal error
}

// rerunSelected carries out a step of a bulk rerun. Like a bulk retry, it takes the selected jobs of each run together.
func (s *Store) rerunSelected(ctx context.Context, tx *pipelinedTx, graphs *graphSet, op *model.Operation, step *OperationStep, result *stepResult) (model.Effects, error) {
	var runs []*runRerun
	for _, turn := range step.byRun() {
		if len(step.Turns) > 0 {
			result.usedTurns = append(result.usedTurns, turn)
		}
		result.passedOver += int64(len(turn.Stale))
		switch g := graphs.byID[turn.Run]; {
		case step.Failed > 0 || len(turn.Nodes) == 0:
		case g == nil: // the run was deleted
			result.passedOver += int64(len(turn.Nodes))
		default:
			g.events = []dag.Event{{Kind: dag.SelectReruns, Members: turn.Nodes, Only: op.Request.GetOnly(), Unstarted: op.Request.GetUnstarted()}}
			runs = append(runs, &runRerun{lockedCommand: &lockedCommand{ctx: ctx, tx: tx, graphs: graphs, graph: g, leases: step.Leased[g.id]}, turn: turn})
		}
	}
	if err := s.decideReruns(ctx, tx, graphs, op, step, runs); err != nil {
		return model.Effects{}, err
	}
	for _, r := range runs {
		r.addTo(result)
		if r.refusal == nil && tx.plan == nil {
			if err := r.storeAnswers(); err != nil {
				return model.Effects{}, err
			}
		}
	}
	return graphs.writeStep(ctx, tx, &decisionWriter{})
}

// decideReruns selects the starts of each run, and leaves its graph with the decision about them, or without events.
func (s *Store) decideReruns(ctx context.Context, tx *pipelinedTx, graphs *graphSet, op *model.Operation, step *OperationStep, runs []*runRerun) error {
	leasesOf := func(id uid.Workflow) (Leases, error) { return step.Leased[id], nil }
	refused, err := graphs.decide(ctx, tx, leasesOf)
	if err != nil {
		return err
	}
	for _, r := range runs {
		r.takeSelection(refused[r.graph.id])
	}
	refused, err = graphs.decide(ctx, tx, leasesOf)
	if err != nil {
		return err
	}
	for _, r := range runs {
		if err := r.checkDecided(refused[r.graph.id]); err != nil {
			return err
		}
	}
	refused, err = graphs.completeRetries(ctx, tx, s.turnPolicyOf(step), leasesOf)
	for _, r := range runs {
		r.refuse(refused[r.graph.id])
	}
	return err
}

// takeSelection replaces the event that has selected the starts with the one that reruns them.
func (r *runRerun) takeSelection(refusal error) {
	g := r.graph
	asked := g.events[0]
	r.starts, r.omitted, g.events = g.decision.Selected, g.decision.Omitted, nil
	g.forgetDecision()
	if refusal != nil {
		r.starts = r.turn.Nodes
		r.refuse(refusal)
	} else if len(r.starts) > 0 {
		g.events = []dag.Event{{Kind: dag.Rerun, Node: r.starts[0], Members: r.starts[1:], Only: asked.Only, Unstarted: asked.Unstarted}}
	}
}

// checkDecided applies the checks of the command Rerun to the decision. refusal is that of the rules, or nil.
func (r *runRerun) checkDecided(refusal error) error {
	r.refuse(refusal)
	for _, check := range []func() error{func() error { return r.checkFlowIsLive(r.starts) }, r.checkRerunConflicts, r.checkRepairs} {
		if len(r.graph.events) == 0 {
			break
		}
		if err := check(); isCallersFault(err) {
			r.refuse(err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// refuse drops the rerun of the whole run, unless why is nil.
func (r *runRerun) refuse(why error) {
	if why != nil && r.refusal == nil {
		r.refusal, r.graph.events = why, nil
		r.graph.forgetDecision()
	}
}

// addTo records what becomes of the run's jobs. A dry run treats a run that waits for its turn like one that is rerun now.
func (r *runRerun) addTo(result *stepResult) {
	run, plan := r.turn.Run, r.tx.plan
	later, waits := errors.AsType[*notItsTurnError](r.refusal)
	if waits && plan == nil {
		result.newTurns = append(result.newTurns, model.Turn{Run: run, Schedule: later.schedule, FireAt: later.fireAt, Nodes: r.turn.Nodes})
		return
	}
	for _, node := range r.turn.Nodes {
		switch why := r.omitted[node]; {
		case errors.Is(why, dag.ErrDependentStarted):
			result.passedOver++
			result.omittedStarted++
		case why != nil:
			result.passOver(uid.Job{Workflow: run, Node: int32(node)}, toModelError(run, why))
		case r.refusal != nil && !waits:
			result.passOver(uid.Job{Workflow: run, Node: int32(node)}, r.refusal)
		default:
			result.addChanged(run, int32(node))
		}
	}
	switch {
	case waits:
		plan.AddTurn(later.schedule, run)
	case errors.Is(r.refusal, dag.ErrRefused):
		result.noteConflict(run, fmt.Errorf("%w: %w", model.ErrRefused, &conflict.Error{Cause: conflict.RerunBlocked}))
	default:
		result.noteConflict(run, r.refusal)
	}
}
