package store

import (
	"context"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// addFailedContinuations finds the other runs whose waits have already failed for the work that the decisions repair.
func addFailedContinuations(ctx context.Context, tx *pipelinedTx, found *model.FailedContinuations, graphs []*graph) error {
	q := db.New(tx.conn) // its queries take no locks, and have their own bound
	repaired, err := repairedTargets(ctx, q, graphs)
	if err != nil || len(repaired) == 0 {
		return err
	}
	found.HidesIDs = !access.From(ctx).Scope.IsZero()
	for _, g := range repaired {
		found.Repaired.Add(g.id)
	}
	targets := slices.SortedFunc(maps.Keys(repaired), uid.Compare)
	rows, err := q.WaitsForTargets(ctx, db.WaitsForTargetsParams{Targets: targets, MaxRows: tx.reads.PlanRows})
	if err != nil {
		return err
	}
	found.More = found.More || len(rows) == int(tx.reads.PlanRows)
	var waits db.RunsOfFailedWaitsParams
	for _, row := range rows {
		if row.IsUnsuccessful && repaired[row.Target].repairsNode(dag.ID(row.TargetNode)) {
			waits.Ids, waits.Nodes = append(waits.Ids, row.WorkflowID), append(waits.Nodes, row.Node)
		}
	}
	if len(waits.Ids) == 0 {
		return nil
	}
	waits.First, waits.Last = tables.BoundsOf(waits.Ids)
	runs, err := q.RunsOfFailedWaits(ctx, waits)
	found.Add(runs...)
	return err
}

// repairedTargets returns the graphs that are retried, rerun or dismissed, by the IDs under which waits for them are stored.
// A wait for a flow is stored under the first run of its chain.
func repairedTargets(ctx context.Context, q *db.Queries, graphs []*graph) (map[uid.Workflow]*graph, error) {
	repaired := map[uid.Workflow]*graph{}
	var flowRuns []uid.Workflow
	for _, g := range graphs {
		if !g.runsAgain() && !slices.ContainsFunc(g.events, func(e dag.Event) bool { return e.Kind == dag.Dismiss }) {
			continue
		}
		repaired[g.id] = g
		if g.isTopLevelFlow(topLevelFlowNode) {
			flowRuns = append(flowRuns, g.id)
		}
	}
	chains, err := flows.ResolveAll(ctx, q, flowRuns)
	for id, chain := range chains {
		repaired[chain.First] = repaired[id]
	}
	return repaired, err
}

// repairsNode reports whether a node that had finished may get another outcome. That is always so for the run itself, and for
// a member of a large batch whose reset is left to the chunks.
func (g *graph) repairsNode(id dag.ID) bool {
	return id == dag.Root || slices.ContainsFunc(g.decision.Changes, func(c dag.Change) bool {
		return c.Node.ID == id || (c.RetriesLater || c.RestartsLater) && c.Node.Lo <= id && id <= c.Node.Hi
	})
}
