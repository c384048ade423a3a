package store

import (
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// A retry with downstream starts all members of a batch again. A job among them then adds its nodes once more, so the
// nodes that it has added before must not run again as well. If those have succeeded, they are hidden from the rules.

// retriesDownstream reports whether one of the events is a retry with downstream.
func (g *graph) retriesDownstream() bool {
	return slices.ContainsFunc(g.events, func(e dag.Event) bool { return e.Downstream })
}

// queueAdditionsRead queues the read of which job has added which nodes. Only a retry with downstream needs that.
func (g *graph) queueAdditionsRead(tx *pipelinedTx) {
	if g.additionsReadQueued || !g.retriesDownstream() {
		return
	}
	g.additionsReadQueued = true
	const onlyReplaced = false
	queueQuery(tx, db.AdditionsQuery, g.id, onlyReplaced).forEach(func(r db.AdditionsView) {
		g.storedAdditions = append(g.storedAdditions, db.AdditionsRow{FirstNode: r.FirstNode(), Nodes: r.Nodes(), ByNode: r.ByNode()})
	})
}

// withoutReplacedMembers removes the members of a batch that another member has added, if nothing in them has failed
// or was cancelled.
func (g *graph) withoutReplacedMembers(members []dag.ID) []dag.ID {
	return slices.DeleteFunc(members, func(id dag.ID) bool {
		stored, wasAdded := db.AdditionOf(g.storedAdditions, int32(id))
		if !wasAdded {
			return false
		}
		member := g.rows[id].before
		adder, loaded := g.rows[dag.ID(stored.ByNode)]
		addedBySibling := loaded && adder.before.Batch == member.Batch
		isDone := member.Outcome == dag.Succeeded || member.SelfSkipped
		return addedBySibling && isDone && member.NumFailed+member.NumCancelled == 0
	})
}
