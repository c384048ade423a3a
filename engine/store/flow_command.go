package store

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// CancelCalls cancels calls of a flow because its function asks for that. It returns model.ErrStale unless the lease of
// the round is still current. leases are those of the flow's workflow.
func (s *Store) CancelCalls(ctx context.Context, reign model.Reign, lease fsm.Lease, calls []dag.ID, leases Leases) (model.Effects, error) {
	flowNode := dag.ID(lease.Job.Node)
	c := command{name: "cancel", id: lease.Job.Workflow, isImmediate: true, node: flowNode, leases: leases, skipAudit: true}
	c.prepare = func(cmd *lockedCommand) error {
		g := cmd.graph
		if err := cmd.loadNodes(append([]dag.ID{flowNode}, calls...)...); err != nil {
			return err
		}
		if row, found := g.rows[flowNode]; !found || row.rowKind != kindOpenJob || row.turn != lease.Turn {
			return fmt.Errorf("%w: %s", model.ErrStale, lease.Job)
		}
		for _, id := range calls {
			if node := g.rows[id].before; !node.Call || node.Batch != flowNode {
				return tables.Invalid("node %d is not a call of the flow", id)
			}
			g.events = append(g.events, dag.Event{Kind: dag.Cancel, Node: id})
		}
		return nil
	}
	effects, _, err := s.runCommand(ctx, reign, &c)
	return effects, err
}

// StopOverdue cancels a flow whose deadline has passed, so that it undoes its work. It then ends as failed, unless it
// succeeds after all. StopOverdue changes nothing if the flow is stopping already, or has no work to undo.
func (s *Store) StopOverdue(ctx context.Context, reign model.Reign, job uid.Job, leases Leases) (model.Effects, error) {
	c := command{name: "cancel", id: job.Workflow, isImmediate: true, node: dag.ID(job.Node), leases: leases, skipAudit: true}
	c.prepare = func(cmd *lockedCommand) error {
		if err := cmd.loadNodes(cmd.node); err != nil {
			return err
		}
		node := cmd.graph.rows[cmd.node].before
		mayHaveWorkToUndo := node.Begun || cmd.graph.isRunning(leases, job.Node)
		if node.State == dag.Released && !node.Stopping && mayHaveWorkToUndo {
			cmd.graph.events = []dag.Event{{Kind: dag.Cancel, Node: cmd.node}}
			c.queueExtraWrites = func(tx *pipelinedTx, id dag.ID) { tx.queue(db.MarkOverdueSQL, job.Workflow, int32(id)) }
		}
		return nil
	}
	effects, _, err := s.runCommand(ctx, reign, &c)
	return effects, err
}

// liftFlowPause lifts the pause of a flow that was submitted alone, and that the command cancels. Otherwise it could not
// run its undo functions. For other workflows the decisionWriter does that, but the cancel of a flow does not reach the root.
func (cmd *lockedCommand) liftFlowPause() {
	g := cmd.graph
	root := g.rows[dag.Root]
	if !g.isTopLevelFlow(cmd.node) || root.flags&tables.FlagPaused == 0 {
		return
	}
	root.flags &^= tables.FlagPaused
	g.rows[dag.Root] = root
	cmd.tx.queue(db.SetWorkflowFlagsSQL, root.flags, g.id)
	cmd.writer.effects.Resumed = append(cmd.writer.effects.Resumed, g.id)
}
