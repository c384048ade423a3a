package store

import (
	"bytes"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// flowRow is what the row of an open flow has beyond a nodeRow.
type flowRow struct {
	writes      int32
	key         string
	listens     []byte
	lone        bool
	route       int32
	maxAttempts int16
	// callBytes is the size of the bodies of its calls.
	callBytes int32
	// hasStanding says that the row has where the flow stands now.
	hasStanding bool
	// round is what this transaction takes from a round of the flow; nil: nothing.
	round *roundMark
}

// roundMark is what a round changes in the row of its flow.
type roundMark struct {
	wrote    bool
	advanced bool // the attempts count anew
	parks    bool
	until    int64
	listens  []byte
	stuck    bool  // the round has failed through its code
	grown    int32 // by how many bytes the bodies of its calls grow
	// standing is where the flow stands now. If nil, the row keeps what it has.
	standing *flows.Standing
}

// The values of "how" in SetFlows.
const (
	flowStays int16 = iota
	flowParks
	flowDue
)

// encodeListens returns the column listens for signals.
func encodeListens(signals []string) []byte {
	var all []byte
	for _, s := range signals {
		all = append(append(all, s...), 0)
	}
	return all
}

// listensFor reports whether a message of a signal wakes the flow.
func (f *flowRow) listensFor(signal string) bool {
	for name := range bytes.SplitSeq(f.listens, []byte{0}) {
		if string(name) == signal {
			return true
		}
	}
	return false
}

// queueFlowReads queues the read of open jobs that should be flows. Their workflows are locked, or
// they are lone jobs and locked themselves. One that became part of a graph in between is left out.
func (graphs *graphSet) queueFlowReads(tx *pipelinedTx, jobs jobList) {
	queueQuery(tx, db.FlowRowsQuery, jobs.ids, jobs.nodes).forEach(func(r db.FlowRowsView) {
		g := graphs.get(r.WorkflowID())
		_, locked := g.rows[dag.Root]
		lone := r.BatchIsNull()
		if !lone && !locked {
			return
		}
		id := g.putNode(r.NodeView())
		if g.flows == nil {
			g.flows = map[dag.ID]*flowRow{}
		}
		g.flows[id] = &flowRow{
			writes: r.Writes(), key: r.Key(), listens: r.Listens(), lone: lone, callBytes: r.CallBytes(), hasStanding: r.HasStanding(),
			route: r.Route(), maxAttempts: r.MaxAttempts(),
		}
		if lone && !locked {
			g.rootImplied = true
			g.implyRoot(&promotedJob{kind: kindOpenJob}, g.rows[id].flags)
		}
	})
}

// isTopLevelFlow reports whether a node is a flow that was submitted alone.
func (g *graph) isTopLevelFlow(id dag.ID) bool {
	return id == 1 && g.rows[dag.Root].flags&tables.FlagFlow != 0
}

// flowWrites are the rows of released flows that a transaction changes.
type flowWrites struct {
	setFlows       db.SetFlowsParams
	newlyStopping  jobList
	forgottenCalls db.ForgetCallsParams
	rewoundOpen    db.RewindOpenFlowsParams
	marks          flowMarks
}

// addChange takes a flow that is released, and was so before.
func (fw *flowWrites) addChange(writer *decisionWriter, g *graph, c *dag.Change, row *nodeRow) {
	n, mark := &c.Node, roundMark{}
	if f := g.flows[n.ID]; f != nil && f.round != nil {
		mark, f.round = *f.round, nil
	}
	how, turns := flowStays, int32(0)
	switch {
	case c.Woken:
		how = flowDue
	case mark.parks:
		how = flowParks
	}
	switch {
	case mark.parks:
		turns = 1
	case !row.before.Parked && (c.Woken || n.Parked): // the dispatcher may have it, for another time
		turns = 1
		writer.effects.Gone = append(writer.effects.Gone, dispatch.JobTurn{Job: uid.Job{Workflow: g.id, Node: int32(n.ID)}, Turn: row.turn})
	}
	if n.Stopping && !row.before.Stopping {
		fw.newlyStopping.add(g.id, n.ID)
	}
	fw.addUpdate(g.id, n, withRuleFlags(n, row.flags), mark, how, turns)
}

func (fw *flowWrites) addUpdate(id uid.Workflow, n *dag.Node, flags int32, mark roundMark, how int16, turns int32) {
	writes := int32(0)
	if mark.wrote {
		writes = 1
	}
	p := &fw.setFlows
	p.Ids, p.Nodes, p.Flags, p.Lives = append(p.Ids, id), append(p.Nodes, int32(n.ID)), append(p.Flags, flags), append(p.Lives, n.Life)
	p.Awaits, p.Members = append(p.Awaits, int32(n.Awaits)), append(p.Members, n.Total)
	p.Writes, p.Turns, p.Advanced = append(p.Writes, writes), append(p.Turns, turns), append(p.Advanced, mark.advanced)
	p.Hows, p.Untils, p.Listens = append(p.Hows, how), append(p.Untils, create.Micros(mark.until)), append(p.Listens, mark.listens)
	p.Stuck, p.Grown = append(p.Stuck, mark.stuck), append(p.Grown, mark.grown)
	putStanding(p, mark.standing)
}

// addRoundsWithoutChange takes the flows of a graph that a round has written to, and the rules have left as they were.
func (fw *flowWrites) addRoundsWithoutChange(writer *decisionWriter, g *graph) {
	for id, f := range g.flows {
		if _, ends := g.reportedEnds[id]; f.round != nil && !ends {
			n, _ := g.region.Node(id)
			row := g.rows[id]
			fw.addChange(writer, g, &dag.Change{Node: n}, &row)
		}
	}
}

// forgetCalls lets a flow forget its calls from a place on; -1 also takes back every Again.
// With keep, their messages stay received.
func (fw *flowWrites) forgetCalls(id uid.Workflow, node dag.ID, place int32, keep bool) {
	p := &fw.forgottenCalls
	p.Ids, p.Nodes, p.Places, p.Keeps = append(p.Ids, id), append(p.Nodes, int32(node)), append(p.Places, place), append(p.Keeps, keep)
}

// rewind lets a flow that somebody runs again from a call forget the calls from that place on.
func (fw *flowWrites) rewind(id uid.Workflow, n dag.Node, place int32) {
	fw.forgetCalls(id, n.ID, place, false)
	if p := &fw.rewoundOpen; n.State != dag.Ended {
		p.Ids, p.Nodes, p.Places = append(p.Ids, id), append(p.Nodes, int32(n.ID)), append(p.Places, place)
	}
}

// queue comes after the statements for other nodes: it changes flows that those have revived.
func (fw *flowWrites) queue(tx *pipelinedTx, effects *effectsBuilder) {
	if p := &fw.rewoundOpen; len(p.Ids) > 0 {
		tx.queue(db.RewindOpenFlowsSQL, p.Ids, p.Nodes, p.Places)
	}
	if p := &fw.setFlows; len(p.Ids) > 0 {
		queueQuery(tx, db.SetFlowsQuery, p.Ids, p.Nodes, p.Flags, p.Lives, p.Awaits, p.Members, p.Writes, p.Turns, p.Advanced, p.Hows, p.Untils, p.Listens, p.Stuck, p.Grown,
			p.StandCalls, p.StandFors, p.StandUndoing, p.StandSince).forEach(func(r db.ReadyView) {
			if row := takeover.ReadyRow(r); row.Flags&tables.FlagParked == 0 {
				effects.addReady(row)
			} else {
				effects.Expect(row.ExpiresAt)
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
