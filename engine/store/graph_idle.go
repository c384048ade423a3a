package store

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// idleWrites records how long finished runs have waited for their repairs, so that their durations can omit that time.
type idleWrites struct {
	reopened []uid.Workflow
	reruns   []db.BackdateRunEndParams
}

// add examines the change of a run's root.
func (w *idleWrites) add(g *graph, root, was *dag.Node) {
	if was.State != dag.Ended || root.Life == was.Life {
		return
	}
	w.reopened = append(w.reopened, g.id)
	if !g.isRerun() || g.events[0].Only { // the rerun of an item adds to the duration, as a retry does
		return
	}
	discarded := append(nodeRanges{}, g.replaced.ranges...) // with the members that only later steps reset
	for i := range g.decision.Changes {
		if change := &g.decision.Changes[i]; change.RestartsLater {
			discarded.add(change.Node.Lo, change.Node.Hi)
		}
	}
	discarded.merge()
	bounds := []int32{}
	for _, span := range discarded {
		bounds = append(bounds, int32(span.From), int32(span.To)+1)
	}
	w.reruns = append(w.reruns, db.BackdateRunEndParams{ID: g.id, Life: was.Life, Discarded: bounds})
}

// queue must be called after the statements that change jobs, and before the one that changes workflows.
func (w *idleWrites) queue(tx *pipelinedTx) {
	if len(w.reopened) > 0 {
		tx.queue(db.KeepRunEndsSQL, w.reopened)
	}
	for _, p := range w.reruns {
		tx.queue(db.BackdateRunEndSQL, p.ID, p.Discarded, p.Life)
	}
}
