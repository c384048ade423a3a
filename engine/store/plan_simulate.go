package store

import (
	"context"
	"errors"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/dagtest"
	"github.com/heddle-io/heddle/engine/model"
)

// A decision has only the immediate effects of a command. Held and stopped work starts later, so a dry run finds it by
// playing the run to its end in memory, once with the decision and once without it.

// simulation says what becomes of a run's jobs if all of them succeed.
type simulation struct {
	// runs has the jobs that run after the decision.
	runs map[dag.ID]bool
	// runsAnyway has those that run without it.
	runsAnyway map[dag.ID]bool
	// skipped counts the jobs that are skipped only because of the decision.
	skipped int64
}

// simulate returns nil if the run is too large, or if dagtest.Restore does not support it. It loads the whole graph. It
// must be the last read of a dry run, because it ignores a timeout, which aborts the transaction.
func (cmd *lockedCommand) simulate() (*simulation, error) {
	g := cmd.graph
	if g.rootImplied || g.nextNode > cmd.tx.reads.SimulatedNodes || g.isTopLevelFlow(topLevelFlowNode) {
		return nil, nil
	}
	var nodes []dag.Node
	var edges []dag.Edge
	err := cmd.tx.withSelectionRowLimit(func() (err error) {
		nodes, edges, err = cmd.loadWholeGraph(cmd.ctx)
		return err
	})
	var with, without *dagtest.Sim
	result := &simulation{}
	play := func(changes []dag.Change) (sim *dagtest.Sim, runs map[dag.ID]bool, err error) {
		sim, err = dagtest.Restore(nodes, edges, g.region.Additions(), changes)
		if err != nil {
			return nil, nil, err
		}
		sim.IsDelayed = g.isDelayed
		runs, err = sim.SucceedAll()
		return sim, runs, err
	}
	if err == nil {
		with, result.runs, err = play(g.decision.Changes)
	}
	if err == nil {
		without, result.runsAnyway, err = play(nil)
	}
	if tooLargeToPlan(err) || errors.Is(err, dagtest.ErrNotRestorable) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, n := range with.Nodes() {
		if !n.IsBatch && n.SkippedWithoutRunning() && without.Node(n.ID).Outcome != dag.Skipped {
			result.skipped++
		}
	}
	return result, nil
}

// loadWholeGraph returns all nodes as they were before the decision, indexed by number, and all edges.
func (cmd *lockedCommand) loadWholeGraph(ctx context.Context) (nodes []dag.Node, edges []dag.Edge, err error) {
	g := cmd.graph
	missing := dag.Missing{AdditionsUpTo: dag.ID(g.nextNode - 1)}
	for id := range dag.ID(g.nextNode) {
		if _, loaded := g.rows[id]; !loaded {
			missing.Nodes = append(missing.Nodes, id)
		}
		if _, loaded := g.region.Out(id); !loaded && id != dag.Root {
			missing.Out = append(missing.Out, id)
		}
	}
	var request loadRequest
	request.add(g, missing)
	notFound, err := cmd.graphs.loadMissing(ctx, cmd.tx, &request)
	if err != nil {
		return nil, nil, err
	}
	if len(notFound) > 0 { // flows delete the calls that they forget, and uploads reserve numbers
		return nil, nil, dagtest.ErrNotRestorable
	}
	g.markRunning(cmd.leases)
	nodes = make([]dag.Node, g.nextNode)
	for id := range dag.ID(g.nextNode) {
		nodes[id], _ = g.region.Node(id)
		out, _ := g.region.Out(id)
		edges = append(edges, out...)
	}
	return nodes, edges, nil
}

// countDependents adds to the plan of a bulk retry what its runs start beyond the selected jobs. All its runs together
// may have maxNodes nodes.
func (set *retrySet) countDependents(maxNodes int32) error {
	found := &set.tx.plan.Dependents
	for _, r := range set.runs {
		g := r.graph
		if g.rootImplied || len(g.decision.Changes) == 0 {
			continue
		}
		plan := model.Plan{Preview: g.preview()}
		found.HasWaitingWork = found.HasWaitingWork || plan.Preview.HasWaitingWork()
		found.Nodes += int64(g.nextNode)
		if found.Nodes > int64(maxNodes) {
			continue
		}
		sim, err := r.simulate()
		if err != nil {
			return err
		}
		if sim == nil { // the total is no longer exact, and the transaction may be aborted
			found.Nodes = int64(maxNodes)
			continue
		}
		refinePreview(plan.Preview, sim)
		if extent := plan.Extent(nil); !extent.AtLeast && !extent.UpTo {
			found.CountedRuns++
			found.Jobs += extent.Jobs - int64(len(r.acceptedNodes()))
		}
	}
	return nil
}
