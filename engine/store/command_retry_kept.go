package store

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// queueWaitCleanup queues the end of what was stored for the last life of the waits that a decision
// gives a new one: their kept signals, and the links to a question that was asked about
// results which are now made again.
func (g *graph) queueWaitCleanup(tx *pipelinedTx) {
	var restarted, blockedAgain []int32
	for i := range g.decision.Changes {
		n := &g.decision.Changes[i].Node
		if !n.Wait {
			continue
		}
		if was := g.rows[n.ID].before; n.Life != was.Life {
			restarted = append(restarted, int32(n.ID))
			if was.Released && n.State == dag.Blocked {
				blockedAgain = append(blockedAgain, int32(n.ID))
			}
		}
	}
	if len(restarted) > 0 {
		tx.queue(db.DropSignalsSQL, g.id, restarted)
	}
	if len(blockedAgain) > 0 {
		tx.queue(db.DropLinksSQL, g.id, blockedAgain)
	}
}
