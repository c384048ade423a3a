package store

import (
	"context"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// whyCancelIsTooLate returns "" if a decided cancel stops any work. Otherwise, resolves reports whether the cancel still needs
// its entry of the audit, because that resolves failed or cancelled jobs; see the query ResolvedAmong.
func (cmd *lockedCommand) whyCancelIsTooLate() (why string, resolves bool) {
	g := cmd.graph
	node := g.rows[cmd.node].before
	isEndedJob := node.State == dag.Ended && !node.IsBatch && !node.Flow
	onlyLosesHold := node.State == dag.Ended && node.Outcome != dag.Failed && node.Hold && len(g.decision.Changes) == 1
	if hasChanges := len(g.decision.Changes) > 0 || len(cmd.writer.effects.Resumed) > 0; hasChanges && !isEndedJob && !onlyLosesHold {
		return "", false
	}
	switch {
	case node.Outcome == dag.Failed && cmd.node != dag.Root:
		return "it had already failed, and that failure is now resolved", true
	case node.Outcome == dag.Failed:
		return "it had already failed", false
	case node.Outcome == dag.Succeeded:
		return "it had already succeeded", node.IsBatch && cmd.node != dag.Root
	case node.Outcome == dag.Skipped:
		return "it had already been skipped", false
	}
	isWholeRun := cmd.node == dag.Root || cmd.lone != nil || g.isTopLevelFlow(cmd.node)
	return "it had already been cancelled", !isWholeRun
}

// resetsWhilePaused reports whether the decision runs work again that a pause keeps from starting.
func (g *graph) resetsWhilePaused() bool {
	return g.rows[dag.Root].flags&tables.FlagPaused != 0 && slices.ContainsFunc(g.decision.Changes, func(c dag.Change) bool { return c.Reset })
}

// queueRepairAudits records a repair of some nodes of a run by the context's caller. requestID may be zero.
func queueRepairAudits[Node dag.ID | int32](ctx context.Context, tx *pipelinedTx, action string, run uid.Workflow, nodes []Node, requestID uid.Workflow) {
	params := db.AddRepairAuditsParams{ID: run, Action: action, Note: access.Note(ctx), Author: access.From(ctx).Name, RequestID: requestID}
	for _, node := range nodes {
		params.Nodes = append(params.Nodes, int32(node))
	}
	queueGenerated(tx, func(ctx context.Context, q *db.Queries) error { return q.AddRepairAudits(ctx, params) })
}
