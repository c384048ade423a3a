package store

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// flowWrites is the part of a decisionWriter that is about flows.
type flowWrites struct {
	setFlows       db.SetFlowsParams
	newlyStopping  nodeList // their unread messages will no longer start or reach another run
	forgottenCalls db.ForgetCallsParams
	rewoundOpen    db.RewindOpenFlowsParams // open flows that run again from a call
	marks          flowMarks
}

// flowTiming says when a flow is due. Its values are those of the argument "how" of SetFlows.
type flowTiming int16

const (
	flowKeepsItsTime flowTiming = iota
	flowParksUntil              // the time is that of the roundUpdate, if it has one
	flowIsDueNow
)

// These say by how much SetFlows raises the turn of a flow.
const (
	sameTurn int32 = 0
	nextTurn int32 = 1
)

// addChange adds a flow that is released before and after the transaction; a parked flow counts as released. The change
// of the rules and the update of its round, if it has one, go into the row together.
func (fw *flowWrites) addChange(writer *decisionWriter, g *graph, change *dag.Change, row *nodeRow) {
	node := &change.Node
	var update roundUpdate
	if f := g.flows[node.ID]; f != nil && f.update != nil {
		update = *f.update
		f.update = nil
	}

	timing := flowKeepsItsTime
	switch {
	case change.Woken:
		timing = flowIsDueNow
	case update.parks:
		timing = flowParksUntil
	}

	turn := sameTurn
	switch {
	case update.parks:
		turn = nextTurn
	case !row.before.Parked && (change.Woken || node.Parked):
		// The flow was waiting in its queue, so the dispatcher may have its old row, with the old time. It must drop that.
		turn = nextTurn
		job := uid.Job{Workflow: g.id, Node: int32(node.ID)}
		writer.effects.Gone = append(writer.effects.Gone, dispatch.JobTurn{Job: job, Turn: row.turn})
	}

	if g.addition != nil && g.addition.promoted != nil {
		g.addition.promoted.isAdoptedBySetFlows = node.Total > 0
	}
	if node.Stopping && !row.before.Stopping {
		fw.newlyStopping.add(g.id, node.ID)
	}
	fw.addUpdate(g.id, node, withRuleFlags(node, row.flags), update, timing, turn)
}

// addUpdate adds a flow to the arguments of SetFlows. turn is sameTurn or nextTurn.
func (fw *flowWrites) addUpdate(id uid.Workflow, node *dag.Node, flags int32, update roundUpdate, timing flowTiming, turn int32) {
	var addedWrites int32
	if update.hasWritten {
		addedWrites = 1
	}
	p := &fw.setFlows
	p.Ids = append(p.Ids, id)
	p.Nodes = append(p.Nodes, int32(node.ID))
	p.Flags = append(p.Flags, flags)
	p.Lives = append(p.Lives, node.Life)
	p.Awaits = append(p.Awaits, int32(node.Awaits))
	p.Members = append(p.Members, node.Total)
	p.Writes = append(p.Writes, addedWrites)
	p.Turns = append(p.Turns, turn)
	p.Advanced = append(p.Advanced, update.resetsAttempts)
	p.Hows = append(p.Hows, int16(timing))
	p.Untils = append(p.Untils, create.TimestampOfMicros(update.untilMicros))
	p.Listens = append(p.Listens, update.listens)
	p.Stuck = append(p.Stuck, update.isStuck)
	p.Grown = append(p.Grown, update.addedCallBytes)
	appendStanding(p, update.standing)
}

// addRoundsWithoutChange adds the flows of a graph that still have the update of a round, because the rules have changed
// nothing about them. Flows that end need no update.
func (fw *flowWrites) addRoundsWithoutChange(writer *decisionWriter, g *graph) {
	for id, f := range g.flows {
		if _, ends := g.reportedEnds[id]; f.update != nil && !ends {
			node, _ := g.region.Node(id)
			row := g.rows[id]
			fw.addChange(writer, g, &dag.Change{Node: node}, &row)
		}
	}
}

// forgetEverything lets a flow start over. It forgets all its calls, and also every Again, so it gets its first
// arguments. The messages that it has received return to its mailbox.
func (fw *flowWrites) forgetEverything(id uid.Workflow, node dag.ID) {
	const beforeFirstLap = -1 // in place of the place of a call
	fw.forgetCalls(id, node, beforeFirstLap, returnMessages)
}

// forgetLap lets a flow that begins anew in its place forget all its calls. The messages that it has received stay received.
func (fw *flowWrites) forgetLap(id uid.Workflow, node dag.ID) {
	fw.forgetCalls(id, node, 0, keepMessages)
}

// rewind lets a flow that is retried from a call forget that call and all later ones. The messages that those have
// received return to its mailbox.
func (fw *flowWrites) rewind(id uid.Workflow, node dag.Node, fromPlace int32) {
	fw.forgetCalls(id, node.ID, fromPlace, returnMessages)
	if node.State != dag.Ended {
		p := &fw.rewoundOpen
		p.Ids = append(p.Ids, id)
		p.Nodes = append(p.Nodes, int32(node.ID))
		p.Places = append(p.Places, fromPlace)
	}
}

// The values of messagesStayReceived.
const (
	returnMessages = false
	keepMessages   = true
)

func (fw *flowWrites) forgetCalls(id uid.Workflow, node dag.ID, fromPlace int32, messagesStayReceived bool) {
	p := &fw.forgottenCalls
	p.Ids = append(p.Ids, id)
	p.Nodes = append(p.Nodes, int32(node))
	p.Places = append(p.Places, fromPlace)
	p.Keeps = append(p.Keeps, messagesStayReceived)
}

// queue must come after ReviveJobs, because SetFlows also changes flows which that statement brings back.
func (fw *flowWrites) queue(tx *pipelinedTx, effects *effectsBuilder) {
	if p := &fw.rewoundOpen; len(p.Ids) > 0 {
		tx.queue(db.RewindOpenFlowsSQL, p.Ids, p.Nodes, p.Places)
	}
	if p := &fw.setFlows; len(p.Ids) > 0 {
		queueQuery(tx, db.SetFlowsQuery, p.Ids, p.Nodes, p.Flags, p.Lives, p.Awaits, p.Members, p.Writes, p.Turns, p.Advanced, p.Hows, p.Untils,
			p.Listens, p.Stuck, p.Grown, p.StandCalls, p.StandFors, p.StandUndoing, p.StandSince).forEach(func(row db.ReadyView) {
			if row.Flags()&tables.FlagParked != 0 {
				effects.NoteTimer(row.ExpiresAt()) // the leader has to wake it when its timer is due
			} else {
				effects.addReadyView(row)
			}
		})
	}
	fw.newlyStopping.queue(tx, db.DropStartsSQL)
	if p := &fw.forgottenCalls; len(p.Ids) > 0 {
		tx.queue(db.CountForgottenCallsSQL, p.Ids, p.Nodes, p.Places, p.Keeps)
		tx.queue(db.ForgetCallsSQL, p.Ids, p.Nodes, p.Places, p.Keeps)
	}
	fw.marks.queue(tx)
}
