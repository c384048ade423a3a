package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// To rewind a flow is to retry it from one of its calls: it forgets that call and all later ones, and runs again.

// RetryFrom rewinds a flow to the call that has the name from.Call. It returns how many jobs run again.
func (s *Store) RetryFrom(ctx context.Context, reign model.Reign, id uid.Workflow, node dag.ID, from model.Rewind, leases Leases) (jobs int, effects model.Effects, err error) {
	findByName := func(calls []*heddlev1.Call) int {
		return slices.IndexFunc(calls, func(call *heddlev1.Call) bool { return call.GetName() == from.Call })
	}
	c := command{name: nameRetry, id: id, node: node, leases: leases}
	c.prepare = func(cmd *lockedCommand) error {
		if err := cmd.narrowToFlow(); err != nil {
			return err
		}
		return cmd.planRewind(rewindRequest{Rewind: from, flow: cmd.node, findCall: findByName})
	}
	ctx = access.WithNote(ctx, noteFromCall(from.Call, access.Note(ctx)))
	effects, jobs, err = s.runCommand(ctx, reign, &c)
	return jobs, effects, err
}

// noteFromCall returns the note in the audit for a retry from a call. authorsNote may be empty.
func noteFromCall(call, authorsNote string) string {
	return strings.TrimSuffix(fmt.Sprintf("from the call %q: %s", call, authorsNote), ": ")
}

// planRetry adds the event of a retry of the command's node. If that is a call of a flow, what is downstream of it are
// the later calls. So a retry with downstream then rewinds the flow to that call.
func (cmd *lockedCommand) planRetry(downstream, fresh bool) error {
	if err := cmd.includeWait(); err != nil {
		return err
	}
	if err := cmd.loadNodes(cmd.node); err != nil {
		return err
	}
	node := cmd.graph.rows[cmd.node].before
	if node.Call && downstream {
		return cmd.planRewind(rewindRequest{
			Rewind:   model.Rewind{Call: fmt.Sprint("node ", node.ID), Downstream: true},
			flow:     node.Batch,
			findCall: func(calls []*heddlev1.Call) int { return indexOfCallWithNode(calls, node.ID) },
		})
	}
	cmd.graph.events = []dag.Event{{Kind: dag.Retry, Node: cmd.node, Downstream: downstream, Fresh: fresh, Repair: cmd.mayRepair}}
	return nil
}

// indexOfCallWithNode returns the index of the call that has a node, or -1.
func indexOfCallWithNode(calls []*heddlev1.Call, node dag.ID) int {
	return slices.IndexFunc(calls, func(call *heddlev1.Call) bool { return dag.ID(call.GetNode()) == node })
}

// rewindRequest says which flow to rewind, and to which call. Rewind.Call is used only in error messages.
type rewindRequest struct {
	model.Rewind
	flow dag.ID
	// findCall returns the index of the first call to forget, or -1 if the flow has no such call.
	findCall func(calls []*heddlev1.Call) int
}

// planRewind adds the events of a rewind to the graph, and has the writer forget the calls.
func (cmd *lockedCommand) planRewind(request rewindRequest) error {
	if err := cmd.loadNodes(request.flow); err != nil {
		return err
	}
	g := cmd.graph
	node := g.rows[request.flow].before
	remaining, forgotten, err := cmd.callsToForget(request, node)
	if err != nil {
		return err
	}
	children := nodesOfCalls(forgotten)
	attach := dag.Event{Kind: dag.Attach, Node: request.flow, Members: nodesOfCalls(flow.UnreadBatches(remaining))}
	if err := cmd.loadNodes(slices.Concat(children, attach.Members)...); err != nil {
		return err
	}
	// The children of those calls are marked as used, so that no retry brings them back.
	g.events = append(g.events, dag.Event{Kind: dag.Use, Node: request.flow, Members: children})
	cmd.writer.flows.rewind(g.id, node, forgotten[0].GetPlace())
	if g.rows[dag.Root].before.NumRepairs > 0 {
		for _, child := range children { // a cancel also reaches the repairs inside a call that has ended
			g.events = append(g.events, dag.Event{Kind: dag.Cancel, Node: child})
		}
	}
	if node.State != dag.Ended {
		g.events = append(g.events, attach)
		return cmd.planOpenRewind(request.flow, forgotten)
	}
	g.events = append(g.events, dag.Event{Kind: dag.Retry, Node: request.flow, Force: true, Downstream: request.Downstream}, attach)
	return nil
}

// nodesOfCalls returns the nodes of those calls that have one.
func nodesOfCalls(calls []*heddlev1.Call) (nodes []dag.ID) {
	for _, call := range calls {
		if call.GetNode() != 0 {
			nodes = append(nodes, dag.ID(call.GetNode()))
		}
	}
	return nodes
}

// callsToForget returns the calls that a rewind leaves, and those that it makes the flow forget, at least one.
// The error says why the rewind is refused.
func (cmd *lockedCommand) callsToForget(request rewindRequest, node dag.Node) (remaining, forgotten []*heddlev1.Call, err error) {
	isOpen := node.State != dag.Ended
	switch {
	case !node.Flow:
		return nil, nil, fmt.Errorf("%w: this is not a flow, so it has no call %q", model.ErrNotFound, request.Call)
	case isOpen && !request.EvenOpen:
		return nil, nil, fmt.Errorf("%w: the flow has not finished; to rerun it from a call anyway, "+
			"specify the flow and set from_call, or use \"heddle retry ID --from CALL\" or Client.RetryFlowsFrom", model.ErrRefused)
	}
	calls, err := cmd.readCalls(request.flow)
	if err != nil {
		return nil, nil, err
	}
	first := request.findCall(calls)
	switch {
	case first < 0:
		return nil, nil, fmt.Errorf("%w: the flow has no call %q", model.ErrNotFound, request.Call)
	case isOpen && slices.ContainsFunc(calls, flow.BeginsUndoing):
		return nil, nil, fmt.Errorf("%w: the flow is undoing its work; wait until it has finished", model.ErrRefused)
	case !flow.CanRewind(calls, first):
		return nil, nil, cmd.refuseAfterUndoing(request.Call, calls[first].GetNode())
	}
	if err := cmd.refuseContinuedRun(); err != nil {
		return nil, nil, err
	}
	return calls[:first], calls[first:], nil
}

// refuseContinuedRun returns an error if Again has continued the run. Only the last run of a chain may be open.
func (cmd *lockedCommand) refuseContinuedRun() error {
	liveRun, err := db.New(cmd.tx.conn).LastRun(cmd.ctx, cmd.graph.id)
	if err == nil && liveRun != cmd.graph.id {
		return fmt.Errorf("%w: the flow continued as new in run %s; retry that run", model.ErrRefused, liveRun)
	}
	return err
}

// refuseAfterUndoing returns the error for a rewind of a flow that has begun to undo its work. child is the node of the
// call to rewind to, or 0 if that has none.
func (cmd *lockedCommand) refuseAfterUndoing(callName string, child int32) error {
	marks, err := db.New(cmd.tx.conn).OpenMarksOf(cmd.ctx, cmd.graph.id)
	if err != nil {
		return err
	}
	advice := "retry it with the fresh option (--fresh) to run all of it again"
	// The nodes inside a call have higher numbers than the call.
	if i := slices.IndexFunc(marks, func(m db.OpenMarksOfRow) bool { return child != 0 && m.Node >= child }); i >= 0 {
		advice = fmt.Sprintf("flow %d has a compensation status (mark), so %s", marks[i].Node, flow.UndoByHand)
	}
	return fmt.Errorf("%w: %w", model.ErrRefused, flow.ExplainNoRewind(callName, advice))
}

// planOpenRewind completes planRewind for a flow that has not ended. It cancels the forgotten calls that are open, and
// wakes the flow. The flow itself does not end, so the nodes around it are not affected.
func (cmd *lockedCommand) planOpenRewind(id dag.ID, forgotten []*heddlev1.Call) error {
	g := cmd.graph
	node := g.rows[id].before
	switch {
	case node.Stopping || node.Cancelled:
		return fmt.Errorf("%w: the flow is stopping; wait until it has finished", model.ErrRefused)
	case g.isRunning(cmd.leases, int32(id)):
		return fmt.Errorf("%w: %w", model.ErrRefused, flow.ErrRunning)
	}
	var openCalls []*heddlev1.Call
	for _, call := range forgotten {
		if child := dag.ID(call.GetNode()); child != 0 && g.rows[child].before.State != dag.Ended {
			g.events = append(g.events, dag.Event{Kind: dag.Cancel, Node: child})
			openCalls = append(openCalls, call)
		}
	}
	node.Life++ // this makes workers drop the calls that they have cached
	g.region.Put(node)
	g.events = append(g.events, dag.Event{Kind: dag.Wake, Node: id, Force: true})
	cmd.writer.revivedJobs++
	cmd.checkDecision = func() error { return g.checkCallsEnd(openCalls) }
	return nil
}

// checkCallsEnd refuses a rewind unless the decision ends all these calls. A call that outlived its cancel would do its
// work beside the one that replaces it.
func (g *graph) checkCallsEnd(calls []*heddlev1.Call) error {
	for _, call := range calls {
		if !g.decisionEnds(dag.ID(call.GetNode())) {
			return fmt.Errorf("%w: the flow's call %q cannot be stopped immediately, because it is running, "+
				"is large, or may have work to undo; wait until that call has finished, or cancel the call first",
				model.ErrRefused, call.GetName())
		}
	}
	return nil
}

// decisionEnds reports whether the decision of the rules ends a node.
func (g *graph) decisionEnds(id dag.ID) bool {
	return slices.ContainsFunc(g.decision.Changes, func(c dag.Change) bool { return c.Node.ID == id && c.Node.State == dag.Ended })
}

// retriesFromCall reports whether the events rewind a flow that has ended. Only planRewind forces a retry.
func (g *graph) retriesFromCall(flowNode dag.ID) bool {
	return slices.ContainsFunc(g.events, func(e dag.Event) bool { return e.Kind == dag.Retry && e.Force && e.Node == flowNode })
}

// correctAdvice is for the error with which the rules refuse to retry a call after which its flow has gone on. They
// advise to rewind the flow instead, but cannot know whether that is possible. If it is not, correctAdvice returns an
// error with other advice. It returns any other refusal, and nil, as they are.
func (cmd *lockedCommand) correctAdvice(refusal error) error {
	var goneOn *dag.GoneOnError
	if !errors.As(refusal, &goneOn) {
		return refusal
	}
	calls, err := cmd.readCalls(goneOn.Flow)
	if err != nil {
		return err
	}
	q := db.New(cmd.tx.conn)
	liveRun, err := q.LastRun(cmd.ctx, cmd.graph.id)
	if err != nil {
		return err
	}
	marks, err := q.OpenMarksOf(cmd.ctx, cmd.graph.id)
	if err != nil {
		return err
	}
	callHasMark := slices.ContainsFunc(marks, func(m db.OpenMarksOfRow) bool { return dag.ID(m.Node) == goneOn.Call })
	callIndex := indexOfCallWithNode(calls, goneOn.Call)
	var advice string
	switch {
	case callHasMark:
		// To start over would leave the work of that call behind, and do it again.
		return fmt.Errorf("%w: flow %d is a call of flow %d, which has already continued past that call; the child flow has a compensation status (mark), so %s", model.ErrRefused, goneOn.Call, goneOn.Flow, flow.UndoByHand)
	case liveRun != cmd.graph.id:
		advice = fmt.Sprintf("the flow continued as new in run %s, so nothing in this run can be repeated", liveRun)
	case callIndex < 0:
		advice = "the flow no longer stores this call, so there is nothing left to repeat"
	case !flow.CanRewind(calls, callIndex):
		advice = "the flow has started compensation, so it can only start over; retry the flow with the fresh option (--fresh)"
	default:
		return refusal
	}
	return fmt.Errorf("%w: %s %s", model.ErrRefused, goneOn.Fact, advice)
}
