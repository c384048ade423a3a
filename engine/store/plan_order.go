package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// addOrderFindings adds the nodes that a repair skips or runs although they are obsolete, the half-done compensations that
// it may skip later, and the jobs that it retries once they have stopped. It reads only to describe such nodes.
func addOrderFindings(ctx context.Context, tx *pipelinedTx, findings *model.RetryFindings, g *graph) error {
	skips := newSkipForecast(g)
	var skipped, compensations, selected []int32
	for i := range g.decision.Changes {
		node := &g.decision.Changes[i].Node
		if node.RetryOwed && !node.IsBatch && !g.rows[node.ID].before.RetryOwed {
			findings.StoppingJobs++
			findings.CancelsTakenBack++
			findings.HasUndoingFlow = findings.HasUndoingFlow || node.Begun && !node.FreshOwed
		}
		if g.decision.Changes[i].Reset && skips.runsAlthoughObsolete(node) {
			selected = append(selected, int32(node.ID))
		}
		isSkipped := skips.now[node.ID] && !skips.now[node.Batch]
		if isSkipped {
			skipped = append(skipped, int32(node.ID))
		}
		if (isSkipped || skips.isSkippedAfterSuccess(node.ID)) && g.acceptsFailure(node.ID) {
			compensations = append(compensations, int32(node.ID))
		}
	}
	var halfDone []int32
	if len(compensations) > 0 {
		var err error
		halfDone, err = tx.queries().HalfDoneAmong(ctx, db.HalfDoneAmongParams{WorkflowID: g.id, Nodes: compensations, MaxRows: maxFollowersRead})
		if err != nil {
			return err
		}
	}
	others := slices.DeleteFunc(skipped, func(node int32) bool { return slices.Contains(halfDone, node) })
	isSkippedNow := func(node int32) bool { return skips.now[dag.ID(node)] }
	waiting := slices.DeleteFunc(slices.Clone(halfDone), isSkippedNow)
	halfDone = slices.DeleteFunc(halfDone, func(node int32) bool { return !isSkippedNow(node) })
	return errors.Join(
		g.addPaths(ctx, tx, &findings.HalfDoneSkipped, halfDone),
		g.addPaths(ctx, tx, &findings.HalfDoneWaiting, waiting),
		g.addPaths(ctx, tx, &findings.Obsolete, others),
		g.addPaths(ctx, tx, &findings.ObsoleteButSelected, selected),
	)
}

// addPaths adds the quoted paths of the first few nodes to names. A node without a path is named by its number.
func (g *graph) addPaths(ctx context.Context, tx *pipelinedTx, names *model.Names, nodes []int32) error {
	for _, node := range nodes[:min(len(nodes), maxFollowersRead)] {
		path, err := tx.queries().NodePath(ctx, db.NodePathParams{WorkflowID: g.id, Node: node})
		if err != nil {
			return err
		}
		if path == "" {
			names.Add(fmt.Sprint("node ", node))
		} else {
			names.Add(strconv.Quote(path))
		}
	}
	return nil
}

// acceptsFailure reports whether an edge into a node accepts an outcome other than success.
func (g *graph) acceptsFailure(node dag.ID) bool {
	edges, _ := g.region.In(node)
	return slices.ContainsFunc(edges, func(edge dag.Edge) bool { return edge.On != dag.Succeeded })
}

// skipForecast knows which nodes a decision skips as obsolete, and which of its waiters a success would make obsolete.
type skipForecast struct {
	g            *graph
	now          map[dag.ID]bool
	waiters      map[dag.ID]bool
	afterSuccess map[dag.ID]bool        // the results of isSkippedAfterSuccess
	outcomes     map[dag.ID]dag.Outcome // only for the changed nodes that have children
}

func newSkipForecast(g *graph) *skipForecast {
	f := &skipForecast{g: g, now: map[dag.ID]bool{}, waiters: map[dag.ID]bool{}, afterSuccess: map[dag.ID]bool{}, outcomes: map[dag.ID]dag.Outcome{}}
	for i := range g.decision.Changes {
		node := &g.decision.Changes[i].Node
		if node.HasChildren {
			f.outcomes[node.ID] = node.ForEdges()
		}
		switch {
		case node.AwaitsUpstream && node.Released:
			f.waiters[node.ID] = true
		case node.Obsolete && (node.State == dag.Ended || node.Cancelled) && g.rows[node.ID].before.Outcome != dag.Skipped:
			f.now[node.ID] = true
		}
	}
	return f
}

// isSkippedAfterSuccess reports whether a node is a waiter whose conditions fail if all unfinished work before it succeeds.
func (f *skipForecast) isSkippedAfterSuccess(node dag.ID) bool {
	if isSkipped, known := f.afterSuccess[node]; known || !f.waiters[node] {
		return isSkipped
	}
	edges, _ := f.g.region.In(node)
	missing := cmp.Or(int(f.g.rows[node].before.Join), len(edges))
	for _, edge := range edges {
		if edge.On&f.expectedOutcome(edge.Parent) != 0 {
			missing--
		}
	}
	f.afterSuccess[node] = missing > 0
	return missing > 0
}

// runsAlthoughObsolete reports whether a node may start although too many of its parents have finished with other outcomes.
func (f *skipForecast) runsAlthoughObsolete(node *dag.Node) bool {
	if node.State != dag.Released || node.AwaitsUpstream || node.Cancelled || node.Replaced {
		return false
	}
	edges, _ := f.g.region.In(node.ID)
	missing := cmp.Or(int(node.Join), len(edges))
	for _, edge := range edges {
		if outcome := f.outcomeOf(edge.Parent); outcome == dag.None || edge.On&outcome != 0 {
			missing--
		}
	}
	return len(edges) > 0 && missing > 0
}

// outcomeOf returns the outcome that the edges out of a parent see after the decision.
func (f *skipForecast) outcomeOf(parent dag.ID) dag.Outcome {
	if outcome, isChanged := f.outcomes[parent]; isChanged {
		return outcome
	}
	before := f.g.rows[parent].before
	return before.ForEdges()
}

// expectedOutcome returns the outcome that a parent has if all unfinished work succeeds.
func (f *skipForecast) expectedOutcome(parent dag.ID) dag.Outcome {
	outcome := f.outcomeOf(parent)
	if f.now[parent] || f.isSkippedAfterSuccess(parent) {
		return cmp.Or(outcome, dag.Skipped)
	}
	return cmp.Or(outcome, dag.Succeeded)
}
