package store

import (
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// A retry with downstream starts all members of a batch again. A job among them then adds its nodes anew, so those
// that it has added before must not run again as well. The rules are not shown them, if they have succeeded.

// queueAdditionsRead queues the read of what jobs have added, if a retry with downstream is being decided.
func (g *graph) queueAdditionsRead(tx *pipelinedTx) {
	if g.additionsQueued || !slices.ContainsFunc(g.events, func(e dag.Event) bool { return e.Downstream }) {
		return
	}
	g.additionsQueued = true
	queueQuery(tx, db.AdditionsQuery, g.id, false).forEach(func(r db.AdditionsView) {
		g.storedAdditions = append(g.storedAdditions, db.AdditionsRow{FirstNode: r.FirstNode(), Nodes: r.Nodes(), ByNode: r.ByNode()})
	})
}

// withoutReplacedMembers leaves those members out that one of the others has added, and that are done with.
func (g *graph) withoutReplacedMembers(members []dag.ID) []dag.ID {
	return slices.DeleteFunc(members, func(id dag.ID) bool {
		a, added := db.AdditionOf(g.storedAdditions, int32(id))
		if !added {
			return false
		}
		n := g.rows[id].before
		by, known := g.rows[dag.ID(a.ByNode)]
		return known && by.before.Batch == n.Batch && n.Outcome == dag.Succeeded && n.NumFailed+n.NumCancelled == 0
	})
}
