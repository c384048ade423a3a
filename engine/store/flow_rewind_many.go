package store

import (
	"context"
	"errors"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// rewindFlows rewinds each flow in a step of an operation to the call that the operation names. It passes over the flows
// for which that is refused.
//
// A rewind has several events, which must be accepted or dropped together. So the rules decide after each flow.
func (s *Store) rewindFlows(ctx context.Context, tx *pipelinedTx, graphs *graphSet, op *model.Operation, step *OperationStep, done *stepResult) (model.Effects, error) {
	from := model.Rewind{Call: op.Request.GetFromCall(), Downstream: op.Request.GetDownstream(), EvenOpen: true}
	findCall := func(calls []*heddlev1.Call) int { return lastCallNamed(calls, from.Call) }
	leasesOf := func(id uid.Workflow) (Leases, error) { return step.Leased[id], nil }
	accepted := map[uid.Workflow][]*lockedCommand{}
	for _, job := range step.Jobs {
		g := graphs.byID[job.Workflow]
		if g == nil { // the transaction could not lock its run
			done.passedOver++
			continue
		}
		// Each command has a writer of its own, which is never queued. So a refused one leaves no writes behind.
		cmd := &lockedCommand{
			ctx: ctx, tx: tx, graphs: graphs, graph: g, writer: &decisionWriter{}, node: dag.ID(job.Node), leases: step.Leased[job.Workflow],
		}
		err := cmd.tryRewind(rewindRequest{Rewind: from, flow: cmd.node, findCall: findCall})
		switch {
		case isCallersFault(err):
			done.passOver(job, err)
		case err != nil:
			return model.Effects{}, err
		default:
			accepted[g.id] = append(accepted[g.id], cmd)
		}
	}
	// A graph whose last flow was refused has lost its decision, and is decided once more.
	if _, err := graphs.decide(ctx, tx, leasesOf); err != nil {
		return model.Effects{}, err
	}
	refused, err := graphs.completeRetries(ctx, tx, s.turnPolicyOf(op), leasesOf)
	if err != nil {
		return model.Effects{}, err
	}

	writer := &decisionWriter{}
	for _, g := range graphsWithEvents(graphs.sorted()) {
		for _, cmd := range accepted[g.id] {
			if !done.addOutcome(tx, uid.Job{Workflow: g.id, Node: int32(cmd.node)}, refused[g.id]) {
				g.events = nil
				continue
			}
			fromPlace := cmd.writer.flows.forgottenCalls.Places[0]
			writer.flows.rewind(g.id, g.rows[cmd.node].before, fromPlace)
		}
	}
	return graphs.writeStep(ctx, tx, writer)
}

// lastCallNamed returns the index of the last call that has a name, apart from the number at its end, or -1. The call
// of an undo function counts only if no such call comes before it.
func lastCallNamed(calls []*heddlev1.Call, name string) int {
	found := -1
	for i, call := range calls {
		if flow.WithoutNumber(call.GetName()) == name && (found < 0 || !call.GetUndo()) {
			found = i
		}
	}
	return found
}

// tryRewind adds the events of one rewind to the graph, and has the rules decide. After an error, the graph has its
// earlier events again, and is undecided.
func (cmd *lockedCommand) tryRewind(request rewindRequest) error {
	g := cmd.graph
	earlierEvents := g.events
	earlierNode, wasLoaded := g.region.Node(request.flow)
	err := cmd.planAndDecideRewind(request)
	if err != nil {
		g.events = earlierEvents
		g.forgetDecision()
		if wasLoaded {
			g.region.Put(earlierNode) // planOpenRewind may have raised its life
		}
	}
	return err
}

func (cmd *lockedCommand) planAndDecideRewind(request rewindRequest) error {
	if err := cmd.planRewind(request); err != nil {
		return err
	}
	g := cmd.graph
	g.forgetDecision()
	onlyThisGraph := &graphSet{byID: map[uid.Workflow]*graph{g.id: g}, cascadeLimit: cmd.graphs.cascadeLimit}
	refused, err := onlyThisGraph.decide(cmd.ctx, cmd.tx, func(uid.Workflow) (Leases, error) { return cmd.leases, nil })
	err = errors.Join(err, cmd.correctAdvice(refused[g.id]))
	if err != nil || cmd.checkDecision == nil {
		return err
	}
	return cmd.checkDecision()
}

// forgetDecision makes the rules decide the events of the graph again.
func (g *graph) forgetDecision() {
	g.decision = dag.Decision{}
	g.decided = false
}
