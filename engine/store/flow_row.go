package store

import (
	"bytes"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// flowRow has the columns of an open flow that a nodeRow lacks.
type flowRow struct {
	isLone      bool
	route       int32
	key         string
	maxAttempts int16
	version     callsVersion // a round that knows another number of writes is outdated
	listens     []byte       // the signals that it is parked for, as encodeListens writes them
	hasStanding bool         // the row records the flow's current position

	// update is set by the roundPlanner, and is nil again once flowWrites has taken it.
	update *roundUpdate
	// report is set if the transaction stores a round of the flow.
	report *lastReport
}

// roundUpdate is what the report of a round changes in the row of its flow.
type roundUpdate struct {
	hasWritten     bool  // the round has stored something, so the column writes rises
	addedCallBytes int32 // by how much the bodies of the flow's calls grow
	resetsAttempts bool  // the flow has got further, so its attempts and lost workers count from 0 again
	isStuck        bool  // the round has failed through its code

	// If parks is true, the round is over. A message of a signal in listens wakes the flow, and so does the time
	// untilMicros, unless that is 0.
	parks       bool
	untilMicros int64
	listens     []byte

	// standing is where the flow stands now. If nil, the row keeps what it has.
	standing *flows.Standing
}

// encodeListens returns the value of the column listens: each signal is followed by a zero byte.
func encodeListens(signals []string) []byte {
	var encoded []byte
	for _, signal := range signals {
		encoded = append(encoded, signal...)
		encoded = append(encoded, 0)
	}
	return encoded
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

// queueFlowLocks queues the locks of flows, whether they are lone or in graphs, and then their read.
func (graphs *graphSet) queueFlowLocks(tx *pipelinedTx, jobs nodeList) {
	runs := slices.Clone(jobs.ids)
	slices.SortFunc(runs, uid.Compare)
	runs = slices.Compact(runs)
	graphs.queueLocks(tx, runs)
	tx.queue(db.LockLoneJobsSQL, runs)
	graphs.queueFlowReads(tx, jobs)
}

// queueFlowReads queues the read of jobs that the caller takes for open flows, into graph.flows. The locks of their
// workflows, and of those that are lone, must be queued before.
//
// A lone flow may become part of a graph between those two locks. Its workflow is not locked then, so it is left out.
func (graphs *graphSet) queueFlowReads(tx *pipelinedTx, jobs nodeList) {
	queueQuery(tx, db.FlowRowsQuery, jobs.ids, jobs.nodes).expect(rowsReadAhead(tx.hop, db.FlowRowsQuery, jobs)).forEach(func(row db.FlowRowsView) {
		g := graphs.get(row.WorkflowID())
		_, hasRoot := g.rows[dag.Root]
		isLone := row.BatchIsNull()
		if !isLone && !hasRoot {
			return
		}
		id := g.putNode(row.NodeView())
		if g.flows == nil {
			g.flows = map[dag.ID]*flowRow{}
		}
		g.flows[id] = &flowRow{
			isLone:      isLone,
			route:       row.Route(),
			key:         row.Key(),
			maxAttempts: row.MaxAttempts(),
			version:     callsVersion{writes: row.Writes(), bytes: row.CallBytes()},
			listens:     row.Listens(),
			hasStanding: row.HasStanding(),
		}
		if isLone && !hasRoot {
			g.rootImplied = true
			g.implyRoot(&promotedJob{kind: kindOpenJob}, g.rows[id].flags)
		}
	})
}

// topLevelFlowNode is the node of a flow that was submitted alone.
const topLevelFlowNode = 1

// isTopLevelFlow reports whether a node is a flow that was submitted alone. Unlike a lone flow, it may have children.
func (g *graph) isTopLevelFlow(id dag.ID) bool {
	return id == topLevelFlowNode && g.rows[dag.Root].flags&tables.FlagFlow != 0
}
