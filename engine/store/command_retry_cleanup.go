package store

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// retryCleanup lists the jobs that begin a new life, by what has to be removed of their last one. Log lines and attempts
// stay, because they say which attempt they belong to. So do rows of done_jobs, which name their life.
type retryCleanup struct {
	progress    nodeList // these lose their progress
	failedSteps nodeList // these forget only their failed steps
	steps       nodeList // these forget all their steps
	additions   nodeList // the nodes that these have added count as replaced
	waits       nodeList // if these wait for other runs, the leader examines them again

	largeBatches nodeList // their replaced members are renamed by the steps of their pending resets
}

// add notes what has to be removed for a job that the rules have reset. If its parents may now give it other results,
// nothing that it has made from the old ones may stay.
func (cleanup *retryCleanup) add(id uid.Workflow, c *dag.Change, row *nodeRow, fresh bool) {
	n := &c.Node
	if n.Outcome == dag.Succeeded || n.SelfSkipped { // it was dismissed, and does not run again
		return
	}
	cleanup.progress.add(id, n.ID)
	otherInputs := c.OtherInputs(&row.before)
	if otherInputs {
		cleanup.additions.add(id, n.ID)
	}
	if otherInputs || fresh {
		cleanup.steps.add(id, n.ID)
	} else {
		cleanup.failedSteps.add(id, n.ID)
	}
}

func (cleanup *retryCleanup) queue(tx *pipelinedTx) {
	cleanup.progress.queue(tx, db.ForgetProgressSQL)
	cleanup.failedSteps.queue(tx, db.ForgetFailedStepsSQL)
	cleanup.steps.queue(tx, db.ForgetStepsSQL)
	if adders, large := &cleanup.additions, &cleanup.largeBatches; len(adders.ids) > 0 {
		tx.queue(db.ReplaceAdditionsSQL, adders.ids, adders.nodes, large.ids, large.nodes)
	}
	cleanup.waits.queue(tx, db.ReopenRunWaitsSQL)
}

// queueWaitCleanup removes what was stored for the waits that the decision gives a new life. They lose the signals that
// were kept for them, and the links to a question that was answered. A wait that has to wait for its parents again loses
// all its links, because its question was about results that are now replaced.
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
		tx.queue(db.DropUsedLinksSQL, g.id, restarted)
	}
	if len(blockedAgain) > 0 {
		tx.queue(db.DropLinksSQL, g.id, blockedAgain)
	}
}
