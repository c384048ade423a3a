package store

import (
	"maps"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxStrayWakes bounds the memory of strayWakes. Beyond it, the earlier entries are forgotten.
const maxStrayWakes = 100_000

// strayWakes remembers when a message that a flow does not await has last woken it, or will wake it next. A lost entry
// only costs a round.
type strayWakes map[uid.Job]time.Time

// remember adds the wakes of a transaction that has committed.
func (wakes strayWakes) remember(committed strayWakes) {
	if len(wakes)+len(committed) > maxStrayWakes {
		clear(wakes)
	}
	maps.Copy(wakes, committed)
}

// laterWakes are the flows that a transaction lets wake at a later time.
type laterWakes db.WakeFlowsAtParams

// wakeForStrayMessage wakes a parked flow for a message that it does not await: now, or by an entry in later.
// planned has the stray wakes of the transaction so far, and now is the time of the database.
func (s *Store) wakeForStrayMessage(g *graph, id dag.ID, now time.Time, planned strayWakes, later *laterWakes, effects *effectsBuilder) {
	if node := g.rows[id].before; !node.Parked || node.Cancelled {
		return
	}
	job := uid.Job{Workflow: g.id, Node: int32(id)}
	last, isPlanned := planned[job]
	if !isPlanned {
		last = s.strayWakes[job]
	}
	at := flow.NextStrayWake(last, now)
	planned[job] = at
	if !at.After(now) {
		g.events = append(g.events, dag.Event{Kind: dag.Wake, Node: id})
		return
	}
	later.Ids = append(later.Ids, g.id)
	later.Nodes = append(later.Nodes, int32(id))
	later.Times = append(later.Times, create.TimestampOfMicros(at.UnixMicro()))
	effects.NoteTimer(at.UnixMicro())
}

func (later *laterWakes) queue(tx *pipelinedTx) {
	if len(later.Ids) > 0 {
		tx.queue(db.WakeFlowsAtSQL, later.Ids, later.Nodes, later.Times)
	}
}
