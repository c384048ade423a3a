package store

import (
	"context"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// SubmitAfter makes a workflow of a job and a wait. Its user thinks of it as one job, and names it by either id.

const (
	jobAfterRunNode dag.ID = 1
	// nextNodeOfJobAfterRun is graph.nextNode while the workflow has only the job and its wait.
	nextNodeOfJobAfterRun = 3
)

// isJobAfterRun reports whether the workflow has the shape that SubmitAfter gives it.
func (g *graph) isJobAfterRun(ctx context.Context, tx *pipelinedTx) (bool, error) {
	if err := tx.send(ctx); err != nil {
		return false, err
	}
	return db.New(tx.conn).IsJobAfterRun(ctx, g.id)
}

// includeWait lets a cancel or retry of a job from SubmitAfter cover its whole run, if the job has not got past its wait.
// The wait would otherwise keep the run of a cancelled job open, and new submissions with its unique key would join it.
func (cmd *lockedCommand) includeWait() error {
	g := cmd.graph
	if cmd.node != jobAfterRunNode || g.nextNode != nextNodeOfJobAfterRun || g.rows[dag.Root].before.Open {
		return nil
	}
	if g.isTopLevelFlow(cmd.node) { // this saves an operation on many flows a round trip for each
		return nil
	}
	if err := cmd.loadNodes(cmd.node); err != nil || g.rows[cmd.node].before.Released {
		return err
	}
	isAfterRun, err := g.isJobAfterRun(cmd.ctx, cmd.tx)
	if isAfterRun {
		cmd.node = dag.Root
	}
	return err
}

// narrowToFlow lets a command that needs a flow find it by the id of a run from SubmitAfter.
func (cmd *lockedCommand) narrowToFlow() error {
	if cmd.node != dag.Root {
		return nil
	}
	isAfterRun, err := cmd.graph.isJobAfterRun(cmd.ctx, cmd.tx)
	if isAfterRun {
		cmd.node = jobAfterRunNode
	}
	return err
}
