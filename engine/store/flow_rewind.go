package store

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// To rewind a flow is to retry it from one of its calls: it forgets that call and all later ones, and runs again.

// noteFromCall returns the note in the audit for a retry from a call. authorsNote may be empty.
func noteFromCall(call, authorsNote string) string {
	return strings.TrimSuffix(fmt.Sprintf("from the call %q: %s", call, authorsNote), ": ")
}

// indexOfCallWithNode returns the index of the call that has a node, or -1.
func indexOfCallWithNode(calls []*heddlev1.Call, node dag.ID) int {
	return slices.IndexFunc(calls, func(call *heddlev1.Call) bool { return dag.ID(call.GetNode()) == node })
}

// rewind is the restart of one flow.
type rewind struct {
	model.Rewind
	// target is the node that was requested: the flow, or else the call from which it restarts.
	target, flow dag.ID

	// planRewind sets the rest.
	from        *heddlev1.Call // the first call to forget
	description string
	openCalls   []*heddlev1.Call // the forgotten calls that must be cancelled
}

// findCall returns the index of the first call to forget, or -1 if the flow has no such call.
func (rw *rewind) findCall(calls []*heddlev1.Call) int {
	if rw.target != rw.flow {
		return indexOfCallWithNode(calls, rw.target)
	}
	if !rw.Last {
		return slices.IndexFunc(calls, func(call *heddlev1.Call) bool { return call.GetName() == rw.Call })
	}
	found := -1
	for i, call := range calls { // the call of an undo function counts only if no such call comes before it
		if flow.WithoutNumber(call.GetName()) == rw.Call && (found < 0 || !call.GetUndo()) {
			found = i
		}
	}
	return found
}

// describeCall names the first forgotten call, and its position if the flow has several with that name.
func describeCall(remaining, forgotten []*heddlev1.Call) string {
	name := flow.WithoutNumber(forgotten[0].GetName())
	count := func(calls []*heddlev1.Call) (n int) {
		for _, call := range calls {
			if flow.WithoutNumber(call.GetName()) == name {
				n++
			}
		}
		return n
	}
	before := count(remaining)
	if all := before + count(forgotten); all > 1 {
		return fmt.Sprintf("%q (number %d of %d with that name)", name, before+1, all)
	}
	return strconv.Quote(name)
}

// rewindFlows turns the targets that ask for a rewind into rewinds. What is downstream of a call are the later calls, so
// a command that retries a call with downstream also rewinds its flow.
func (r *runRetry) rewindFlows() error {
	var others []dag.ID
	for _, id := range r.targets {
		rw := rewind{target: id, flow: id}
		switch node := r.nodeOf(id); {
		case r.refused[id] != nil:
			continue
		case r.request.From != nil:
			rw.Rewind = *r.request.From
		case node.Call && r.request.Downstream && r.request.Selection == nil:
			rw.Call, rw.flow = fmt.Sprint("node ", id), node.Batch
		default:
			others = append(others, id)
			continue
		}
		if err := r.tryRewind(&rw); isCallersFault(err) {
			r.refused[id] = err
		} else if err != nil {
			return err
		}
	}
	r.targets = others
	return nil
}

// tryRewind adds a rewind to the retry, unless it is refused. Its events must be accepted or dropped together, so the
// rules decide after each flow.
func (r *runRetry) tryRewind(rw *rewind) error {
	if err := r.loadNodes(rw.flow); err != nil {
		return err
	}
	if slices.ContainsFunc(r.rewinds, func(other rewind) bool { return other.flow == rw.flow }) {
		return nil // the flow already restarts from an earlier call
	}
	g := r.graph
	g.events = slices.Clone(r.rewindEvents)
	before, _ := g.region.Node(rw.flow)
	if err := r.planAndDecideRewind(rw); err != nil {
		g.region.Put(before) // planOpenRewind may have raised its life
		return err
	}
	r.rewinds, r.rewindEvents = append(r.rewinds, *rw), g.events
	return nil
}

func (r *runRetry) planAndDecideRewind(rw *rewind) error {
	if err := r.planRewind(rw); err != nil {
		return err
	}
	g := r.graph
	g.forgetDecision()
	onlyThisGraph := &graphSet{byID: map[uid.Workflow]*graph{g.id: g}}
	if err := onlyThisGraph.decideOne(r.ctx, r.tx, g.id, func(uid.Workflow) (Leases, error) { return r.leases, nil }); err != nil {
		return r.correctAdvice(err)
	}
	return g.checkCallsEnd(rw.openCalls)
}

// planRewind adds the events of a rewind to the graph.
func (r *runRetry) planRewind(rw *rewind) error {
	g := r.graph
	node := g.rows[rw.flow].before
	remaining, forgotten, err := r.callsToForget(rw, node)
	if err != nil {
		return err
	}
	rw.from, rw.description = forgotten[0], describeCall(remaining, forgotten)
	children := nodesOfCalls(forgotten)
	attach := dag.Event{Kind: dag.Attach, Node: rw.flow, Members: nodesOfCalls(flow.UnreadBatches(remaining))}
	if err := r.loadNodes(slices.Concat(children, attach.Members)...); err != nil {
		return err
	}
	// The children of those calls are marked as used, so that no retry brings them back.
	g.events = append(g.events, dag.Event{Kind: dag.Use, Node: rw.flow, Members: children})
	if g.rows[dag.Root].before.NumRepairs > 0 {
		for _, child := range children { // a cancel also reaches the repairs inside a call that has ended
			g.events = append(g.events, dag.Event{Kind: dag.Cancel, Node: child})
		}
	}
	if node.State != dag.Ended {
		g.events = append(g.events, attach)
		return r.planOpenRewind(rw, forgotten)
	}
	g.events = append(g.events, r.event(rw.flow, true), attach)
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
func (cmd *lockedCommand) callsToForget(request *rewind, node dag.Node) (remaining, forgotten []*heddlev1.Call, err error) {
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
func (cmd *lockedCommand) planOpenRewind(rw *rewind, forgotten []*heddlev1.Call) error {
	g, id := cmd.graph, rw.flow
	node := g.rows[id].before
	switch {
	case node.Stopping || node.Cancelled:
		return fmt.Errorf("%w: the flow is stopping; wait until it has finished", model.ErrRefused)
	case g.isRunning(cmd.leases, int32(id)):
		return fmt.Errorf("%w: %w", model.ErrRefused, flow.ErrRunning)
	}
	for _, call := range forgotten {
		if child := dag.ID(call.GetNode()); child != 0 && g.rows[child].before.State != dag.Ended {
			g.events = append(g.events, dag.Event{Kind: dag.Cancel, Node: child})
			rw.openCalls = append(rw.openCalls, call)
		}
	}
	node.Life++ // this makes workers drop the calls that they have cached
	g.region.Put(node)
	g.events = append(g.events, dag.Event{Kind: dag.Wake, Node: id, Force: true})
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
