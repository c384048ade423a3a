package store

import (
	"context"
	"slices"
	"strconv"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/outofdate"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/uid"
)

// addOutdatedContinuations adds to findings what the decisions leave out of date. It must be called before they are written.
func addOutdatedContinuations(ctx context.Context, tx *pipelinedTx, findings *model.RetryFindings, graphs []*graph) error {
	graphs, err := graphsToForecast(ctx, tx, graphs)
	if err != nil {
		return err
	}
	addPaths := func(names *model.Names, nodes []outofdate.Node) {
		for _, n := range nodes {
			names.Add(strconv.Quote(n.Path))
		}
	}
	for _, g := range graphs {
		if !findings.AdmitForecast(g.id, tx.reads.ForecastRuns) {
			continue
		}
		forecast, err := outofdate.Predict(ctx, tx.queries(), tx.reads, g.id, g.effectsOnResults())
		if err != nil {
			return err
		}
		findings.MoreOutOfDate = findings.MoreOutOfDate || forecast.More
		addPaths(&findings.OutOfDate, forecast.Caused)
		if len(forecast.Behind) > 0 {
			addPaths(&findings.BehindOutOfDate, forecast.Behind)
			addPaths(&findings.AlreadyOutOfDate, forecast.Earlier)
		}
	}
	return nil
}

// graphsToForecast omits the graphs that cannot have an out-of-date result: no reset node has a child that
// has been released, and no earlier repair affects them.
func graphsToForecast(ctx context.Context, tx *pipelinedTx, graphs []*graph) ([]*graph, error) {
	isNeeded := map[uid.Workflow]bool{}
	var others []uid.Workflow
	for _, g := range graphs {
		switch {
		case slices.ContainsFunc(g.decision.Changes, g.resetsParentOfReleased):
			isNeeded[g.id] = true
		case slices.ContainsFunc(g.decision.Changes, g.resetsNodeWithEdges):
			others = append(others, g.id)
		}
	}
	affected, err := outofdate.Affected(ctx, tx.queries(), others...)
	for _, id := range affected {
		isNeeded[id] = true
	}
	return slices.DeleteFunc(slices.Clone(graphs), func(g *graph) bool { return !isNeeded[g.id] }), err
}

func (g *graph) resetsParentOfReleased(change dag.Change) bool {
	edges, _ := g.region.Out(change.Node.ID)
	return change.Reset && slices.ContainsFunc(edges, func(e dag.Edge) bool { return e.On&dag.Succeeded != 0 && g.rows[e.Child].before.Released })
}

func (g *graph) resetsNodeWithEdges(change dag.Change) bool {
	edges, _ := g.region.In(change.Node.ID)
	return change.Reset && (change.Node.HasChildren || len(edges) > 0 || change.Node.ReleasedBy != 0)
}

// effectsOnResults translates the decision for package outofdate.
func (g *graph) effectsOnResults() outofdate.Repair {
	isFresh := slices.ContainsFunc(g.events, func(e dag.Event) bool { return e.Fresh })
	isSkipped := g.skipsAfterSuccess()
	repair := make(outofdate.Repair, len(g.decision.Changes))
	for i := range g.decision.Changes {
		change := &g.decision.Changes[i]
		node, was := &change.Node, g.rows[change.Node.ID].before
		if !change.Reset {
			repair[int32(node.ID)] = outofdate.Effect{DiscardsWork: node.Replaced || change.Ended, IsHeldBack: node.Queued}
			continue
		}
		succeeds := node.Outcome == dag.Succeeded || node.SelfSkipped || (node.State != dag.Ended && !isSkipped(node.ID))
		startsOver := !node.Released || change.Released
		if !node.IsBatch {
			startsOver = isFresh || node.Outcome == dag.Succeeded || change.OtherInputs(&was)
		}
		repair[int32(node.ID)] = outofdate.Effect{
			Succeeds: succeeds && !node.Replaced, DiscardsWork: startsOver || node.Replaced, IsHeldBack: true, HasChildren: node.HasChildren,
			IsUnfinished: node.State != dag.Ended,
		}
	}
	for _, lease := range g.leases {
		effect := repair[lease.Job.Node]
		effect.IsRunning = true
		repair[lease.Job.Node] = effect
	}
	return repair
}

// skipsAfterSuccess returns a function that reports whether a reset node is skipped if the work before it succeeds.
func (g *graph) skipsAfterSuccess() func(dag.ID) bool {
	skips := newSkipForecast(g)
	for i := range g.decision.Changes {
		if change := &g.decision.Changes[i]; change.Reset && change.Node.State == dag.Blocked {
			skips.waiters[change.Node.ID] = true // it depends on its edges just as a waiter does
		}
	}
	return func(id dag.ID) bool {
		for ; id > dag.Root; id = g.rows[id].before.Batch {
			if skips.isSkippedAfterSuccess(id) {
				return true
			}
		}
		return false
	}
}
