package store

import (
	"context"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/uid"
)

// giveUpSelected resolves the failed jobs of a step. Their entries of the audit do that, so only a hold needs the rules.
func giveUpSelected(ctx context.Context, tx *pipelinedTx, graphs *graphSet, step *OperationStep, result *stepResult) (model.Effects, error) {
	for _, job := range step.Jobs {
		g := graphs.byID[job.Workflow]
		if g == nil {
			result.passedOver++
			continue
		}
		row := g.rows[dag.ID(job.Node)]
		if row.rowKind != kindFinishedJob || row.before.Outcome != dag.Failed {
			result.passedOver++
			continue
		}
		if row.before.Hold {
			g.events = append(g.events, dag.Event{Kind: dag.GiveUp, Node: dag.ID(job.Node)})
		}
		result.addChanged(job.Workflow, job.Node)
	}
	refused, err := graphs.decide(ctx, tx, func(id uid.Workflow) (Leases, error) { return step.Leased[id], nil })
	if err != nil {
		return model.Effects{}, err
	}
	for id, refusal := range refused {
		return model.Effects{}, toModelError(id, refusal)
	}
	effects, err := graphs.writeStep(ctx, tx, &decisionWriter{})
	effects.Touched = slices.Compact(slices.SortedFunc(slices.Values(append(effects.Touched, result.changedIDs...)), uid.Compare))
	return effects, err
}

// EndHold gives up a node that is on hold after a failure. Unlike GiveUp, it is refused if somebody has repaired or given
// up the node in the meantime.
func (s *Store) EndHold(ctx context.Context, reign model.Reign, node uid.Job, leases Leases) (model.Effects, error) {
	c := command{name: nameGiveUp, id: node.Workflow, node: dag.ID(node.Node), leases: leases}
	c.prepare = func(cmd *lockedCommand) error {
		if err := cmd.loadNodes(cmd.node); err != nil {
			return err
		}
		if n := cmd.graph.rows[cmd.node].before; !n.Hold || n.Outcome != dag.Failed {
			return model.ErrRefused
		}
		cmd.graph.events = []dag.Event{{Kind: dag.GiveUp, Node: cmd.node}}
		return nil
	}
	effects, _, err := s.runCommand(ctx, reign, &c)
	return effects, err
}
