package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// planOpenRewind plans that an open flow forgets calls, and runs again from the first of them. Those that are open are
// cancelled. The flow itself does not end, so nothing around it notices.
func (cmd *lockedCommand) planOpenRewind(node dag.ID, forgotten []*heddlev1.Call) error {
	n := cmd.graph.rows[node].before
	switch {
	case n.Stopping || n.Cancelled:
		return fmt.Errorf("%w: the flow is stopping; wait until it has ended", model.ErrRefused)
	case cmd.graph.isRunning(cmd.leases, int32(node)):
		return fmt.Errorf("%w: the flow is running right now; try again in a moment", model.ErrRefused)
	}
	var open []*heddlev1.Call
	for _, c := range forgotten {
		if child := dag.ID(c.GetNode()); child != 0 && cmd.graph.rows[child].before.State != dag.Ended {
			cmd.graph.events = append(cmd.graph.events, dag.Event{Kind: dag.Cancel, Node: child})
			open = append(open, c)
		}
	}
	n.Life++ // workers drop what they have cached
	cmd.graph.region.Put(n)
	cmd.graph.events = append(cmd.graph.events, dag.Event{Kind: dag.Wake, Node: node, Force: true})
	cmd.writer.revivedJobs++
	cmd.checkDecision = func() error {
		// A call that outlived the cancel would do its work beside the new one.
		for _, c := range open {
			if !cmd.graph.decisionEnds(dag.ID(c.GetNode())) {
				return fmt.Errorf("%w: its call %q cannot end at once, because it is running, is large, or may have work to undo; wait until that call has ended, or cancel the call first",
					model.ErrRefused, c.GetName())
			}
		}
		return nil
	}
	return nil
}

// decisionEnds reports whether the decision ends a node.
func (g *graph) decisionEnds(id dag.ID) bool {
	return slices.ContainsFunc(g.decision.Changes, func(c dag.Change) bool { return c.Node.ID == id && c.Node.State == dag.Ended })
}

// lastCallNamed returns the place of the last call that has a name, with any number, or -1. If only an undo
// function has made such a call, it is that one.
func lastCallNamed(calls []*heddlev1.Call, name string) int {
	found := -1
	for i, c := range calls {
		if flow.WithoutNumber(c.GetName()) == name && (found < 0 || !c.GetUndo()) {
			found = i
		}
	}
	return found
}

// rewindFlows lets each flow of an operation's step run again from a call. The rules decide about one flow after the
// other, since the events of one must be dropped together.
func rewindFlows(ctx context.Context, tx *pipelinedTx, graphs *graphSet, op *model.Operation, step *OperationStep, done *operated) (model.Effects, error) {
	from := model.Rewind{Call: op.Request.GetFromCall(), Downstream: op.Request.GetDownstream(), EvenOpen: true}
	leased := func(id uid.Workflow) (Leases, error) { return step.Leased[id], nil }
	accepted := map[uid.Workflow][]*lockedCommand{}
	for _, j := range step.Jobs {
		g := graphs.byID[j.Workflow]
		if g == nil {
			done.passedOver++
			continue
		}
		cmd := &lockedCommand{ctx: ctx, tx: tx, graphs: graphs, graph: g, writer: &decisionWriter{}, node: dag.ID(j.Node), leases: step.Leased[j.Workflow]}
		err := cmd.tryRewind(rewindRequest{
			Rewind: from, flow: cmd.node,
			findCall: func(calls []*heddlev1.Call) int { return lastCallNamed(calls, from.Call) },
		})
		switch {
		case isCallersFault(err):
			done.passOver(j, err)
		case err != nil:
			return model.Effects{}, err
		default:
			accepted[g.id] = append(accepted[g.id], cmd)
		}
	}
	if _, err := graphs.decide(ctx, tx, leased); err != nil { // anew, where the last flow of a graph was refused
		return model.Effects{}, err
	}
	refused, err := graphs.mayGoOn(ctx, tx, leased)
	if err != nil {
		return model.Effects{}, err
	}
	writer := &decisionWriter{}
	for _, g := range withEvents(graphs.sorted()) {
		for _, cmd := range accepted[g.id] {
			if why := refused[g.id]; why != nil {
				g.events = nil
				done.passOver(uid.Job{Workflow: g.id, Node: int32(cmd.node)}, why)
				continue
			}
			writer.flows.rewind(g.id, g.rows[cmd.node].before, cmd.writer.flows.forgottenCalls.Places[0])
			done.change(g.id, int32(cmd.node))
		}
	}
	return graphs.writeStep(ctx, tx, writer)
}

// tryRewind adds the events of one flow to those of its graph, unless they are refused.
func (cmd *lockedCommand) tryRewind(r rewindRequest) error {
	g := cmd.graph
	before := g.events
	node, known := g.region.Node(r.flow)
	err := cmd.planRewind(r)
	if err == nil {
		g.decision, g.decided = dag.Decision{}, false
		alone := &graphSet{byID: map[uid.Workflow]*graph{g.id: g}, cascadeLimit: cmd.graphs.cascadeLimit}
		refused, failed := alone.decide(cmd.ctx, cmd.tx, func(uid.Workflow) (Leases, error) { return cmd.leases, nil })
		err = errors.Join(failed, cmd.correctAdvice(refused[g.id]))
	}
	if err == nil && cmd.checkDecision != nil {
		err = cmd.checkDecision()
	}
	if err != nil {
		g.events, g.decision, g.decided = before, dag.Decision{}, false
		if known {
			g.region.Put(node)
		}
	}
	return err
}

// correctAdvice replaces the advice of a refusal where the rules cannot know that it would be refused as well.
func (cmd *lockedCommand) correctAdvice(refusal error) error {
	var goneOn *dag.GoneOnError
	if !errors.As(refusal, &goneOn) {
		return refusal
	}
	calls, err := cmd.readCalls(goneOn.Flow)
	if err != nil {
		return err
	}
	last, err := db.New(cmd.tx.conn).LastRun(cmd.ctx, cmd.graph.id)
	if err != nil {
		return err
	}
	marks, err := db.New(cmd.tx.conn).OpenMarksOf(cmd.ctx, cmd.graph.id)
	if err != nil {
		return err
	}
	var advice string
	switch place := slices.IndexFunc(calls, func(c *heddlev1.Call) bool { return dag.ID(c.GetNode()) == goneOn.Call }); {
	case slices.ContainsFunc(marks, func(m db.OpenMarksOfRow) bool { return dag.ID(m.Node) == goneOn.Call }):
		// To start over would leave the work of that call behind, and do it again.
		return fmt.Errorf("%w: flow %d is a call of flow %d, which has gone on after it; it has a mark, so %s", model.ErrRefused, goneOn.Call, goneOn.Flow, flow.UndoByHand)
	case last != cmd.graph.id:
		advice = fmt.Sprintf("the flow has begun anew as run %s, so nothing of this run can be repeated", last)
	case place < 0:
		advice = "the flow has forgotten this call, so there is nothing left to repeat"
	case place > 0 && slices.ContainsFunc(calls, beginsUndoing):
		advice = "the flow has begun to undo its work, so it can only start over: retry the flow with fresh"
	default:
		return refusal
	}
	return fmt.Errorf("%w: %s %s", model.ErrRefused, goneOn.Fact, advice)
}

func beginsUndoing(c *heddlev1.Call) bool { return c.GetType() == heddlev1.CallType_CALL_TYPE_UNDO }
