package store

import (
	"context"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/uid"
)

// A command must not see half of an earlier change. It therefore fails with model.ErrBeingUpdated while its run has
// unfinished chunks, and the leader repeats it once they are done.

// checkNotBeingUpdated returns model.ErrBeingUpdated if one of the locked graphs has unfinished chunks.
func (graphs *graphSet) checkNotBeingUpdated(ctx context.Context, tx *pipelinedTx) error {
	var ids []uid.Workflow
	for id, g := range graphs.byID {
		if g.lone == nil {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	updated, err := tx.queries().RunsBeingUpdated(ctx, ids)
	if err == nil && len(updated) > 0 {
		return model.ErrBeingUpdated
	}
	return err
}

// checkJobNotBeingUpdated is checkNotBeingUpdated for a command that is immediate if it names a whole run or batch.
func (cmd *lockedCommand) checkJobNotBeingUpdated() error {
	if cmd.node == dag.Root || cmd.graph.isTopLevelFlow(cmd.node) {
		return nil
	}
	if err := cmd.loadNodes(cmd.node); err != nil || cmd.graph.rows[cmd.node].before.IsBatch {
		return err
	}
	return cmd.graphs.checkNotBeingUpdated(cmd.ctx, cmd.tx)
}
