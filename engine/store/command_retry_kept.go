package store

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// queueWaitCleanup removes what was stored for the waits that the decision gives a new life. They lose the signals that
// were kept for them. A wait that has to wait for its parents again also loses its links for approvals, because its
// question was about results that are now replaced.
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
