package store

import (
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
)

// storeRound plans the writes of all that a round brings: calls with their nodes, replies, published state and more.
func (p *roundPlanner) storeRound(round *model.Round) error {
	g := p.graph
	id := g.id
	p.flowRow.update.hasWritten = true
	p.flowRow.update.addedCallBytes = int32(p.found.conflicts.addedBytes(round))

	for _, batch := range round.Abandoned {
		p.rounds.abandonedBatches.add(id, batch)
	}
	filledEvents, err := p.addNodesOfCalls(round)
	if err != nil {
		return err
	}
	// A call is used once the flow has acted on its outcome, or has abandoned it. A retry then leaves it alone.
	usedCalls := slices.Clone(round.Abandoned)
	for i := range round.Calls {
		call := &round.Calls[i]
		if err := p.addCall(call); err != nil {
			return err
		}
		if flow.BeginsUndoing(call.Call) {
			p.stopRepairs()
		}
		if child := p.nodeOfCall(call); call.Used && child != 0 {
			usedCalls = append(usedCalls, child)
		}
	}
	if len(usedCalls) > 0 {
		g.events = append(g.events, dag.Event{Kind: dag.Use, Node: p.id, Members: usedCalls})
	}
	g.events = append(g.events, filledEvents...)

	p.rounds.mail.addRound(p.item.Job, round)
	p.details = flowDetails{published: round.Published, unreached: round.Unreached, undos: round.Undos}
	if round.Tags != nil {
		if err := p.storeTags(round.Tags); err != nil {
			return err
		}
	}
	p.writer.effects.Touched = append(p.writer.effects.Touched, id)
	p.flowRow.report = p.found.conflicts.reportAfter(round, p.flowRow.version, p.stored.Nodes)
	return p.addDeliveries(round)
}

// addCall stores a new or changed call.
func (p *roundPlanner) addCall(call *model.Call) error {
	notes, err := p.encodedNotesOf(call)
	if err != nil {
		return err
	}
	calls := &p.rounds.calls
	calls.Ids = append(calls.Ids, p.graph.id)
	calls.Nodes = append(calls.Nodes, int32(p.id))
	calls.Places = append(calls.Places, call.Place)
	calls.Children = append(calls.Children, p.stored.Nodes[call.Place]) // 0 unless the call gets its node now
	calls.Bodies = append(calls.Bodies, call.Body)
	calls.Names = append(calls.Names, call.UniqueName())
	calls.Notes = append(calls.Notes, notes)
	calls.AreNew = append(calls.AreNew, p.found.conflicts.history.AtPlace[call.Place] == nil)
	return nil
}

// nodeOfCall returns the node of a call, which it may have got in this transaction. It returns 0 if the call has none.
func (p *roundPlanner) nodeOfCall(call *model.Call) dag.ID {
	if node, isNew := p.stored.Nodes[call.Place]; isNew {
		return dag.ID(node)
	}
	return dag.ID(call.Node)
}

// addNodesOfCalls adds the nodes that a round brings to the graph: those of new calls, and more jobs for the batches
// that the flow is filling. It notes the node of each new call in p.stored.Nodes.
//
// It returns the events for the batches that are complete now. The caller adds those last.
func (p *roundPlanner) addNodesOfCalls(round *model.Round) (filledEvents []dag.Event, err error) {
	if len(round.Nodes) == 0 {
		return nil, nil
	}
	g := p.graph
	p.stored.Nodes = map[int32]int32{}
	callAt := make(map[int32]*model.Call, len(round.Calls))
	for i := range round.Calls {
		callAt[round.Calls[i].Place] = &round.Calls[i]
	}
	getsMoreJobs := map[int32]bool{} // by the place of the call
	for i := range round.Nodes {
		if !beginsWithNodeOfCall(&round.Nodes[i]) {
			getsMoreJobs[round.Nodes[i].Place] = true
		}
	}
	ownRow := g.rows[p.id]
	inherited := &inheritance{headers: decodeJobOptions(ownRow.opts).GetHeaders(), packedKey: p.flowRow.key, priority: ownRow.priority}
	idempotencyKeys, err := g.newCallKeys(p.id)
	if err != nil {
		return nil, err
	}

	for i := range round.Nodes {
		nodes := &round.Nodes[i]
		call := callAt[nodes.Place]
		container := p.id
		if !beginsWithNodeOfCall(nodes) {
			container = p.nodeOfCall(call) + dag.ID(nodes.Into)
		}
		inherited.maxNodes = flow.MaxNodes(p.flush.store.config.MaxNodes, call.Call)
		event, err := g.planAppendInheriting(p.flush.store, p.flush.now, container, &nodes.Chunk, inherited)
		if err != nil {
			return nil, err
		}
		idempotencyKeys.stamp(call.Name, nodes, &event)
		event.Kind = dag.Call
		event.Flow = p.id
		if beginsWithNodeOfCall(nodes) {
			callNode := &event.New[0]
			callNode.Filling = callNode.IsBatch && (call.Filling || getsMoreJobs[nodes.Place])
			p.stored.Nodes[nodes.Place] = int32(callNode.ID)
		}
		if len(event.New) > 0 {
			g.events = append(g.events, event)
		}
	}

	for i := range round.Calls {
		if call := &round.Calls[i]; getsMoreJobs[call.Place] && !call.Filling {
			filledEvents = append(filledEvents, dag.Event{Kind: dag.Filled, Node: p.nodeOfCall(call)})
		}
	}
	if p.flowRow.isLone { // with its first child, the flow becomes node 1 of a workflow
		g.addition.promoted = &promotedJob{kind: kindOpenJob, rootFlags: g.rows[dag.Root].flags}
		g.rootImplied = false
	}
	return filledEvents, nil
}

// beginsWithNodeOfCall reports whether some nodes are those of a new call. Otherwise they are more jobs for its batch.
func beginsWithNodeOfCall(nodes *model.CallNodes) bool { return nodes.Into < 0 }
