package store

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
)

// preview returns the jobs that would run after the decision.
func (g *graph) preview() *model.Preview {
	preview := &model.Preview{Run: g.id}
	isSkipped := g.skipsAfterSuccess()
	planned := map[dag.ID]model.PlannedJob{}
	var leavesCancels bool
	for i := range g.decision.Changes {
		change := &g.decision.Changes[i]
		node, was := &change.Node, g.rows[change.Node.ID].before
		if node.State == dag.Ended || node.Replaced {
			continue
		}
		hasLaterSteps := node.PendingReset.Exists() && node.PendingReset != was.PendingReset
		runsAgain := !node.IsBatch && !node.LeftOut && (change.Reset || node.RetryOwed && !was.RetryOwed)
		addsJobs := node.Producer && runsAgain || hasLaterSteps && node.Producers.Total > 0 || node.IsBatch && node.Open && was.State == dag.Ended
		preview.MayGrow = preview.MayGrow || addsJobs && !isSkipped(node.ID)
		preview.HasBlocked = preview.HasBlocked || (change.Reset && node.State == dag.Blocked && !isSkipped(node.ID))
		// Stopped members, and those that later steps reach, still count as cancelled although they will run.
		leavesCancels = leavesCancels || (node.NumCancelled > node.NumStopped && !node.PendingReset.Exists())
		switch shown := g.outermostFlowOr(node.ID); {
		case hasLaterSteps && shown == node.ID:
			preview.Selections = append(preview.Selections, model.JobSelection{
				Lo: int32(node.Lo), Hi: int32(node.Hi), Batch: int32(node.ID), Restarts: change.RestartsLater, OnlyAfterFailure: isSkipped(node.ID),
			})
		case hasLaterSteps || runsAgain:
			hasSucceeded := planned[shown].HasSucceeded || runsAgain && !node.Wait && was.Outcome == dag.Succeeded
			planned[shown] = model.PlannedJob{Node: int32(shown), IsFlow: g.rows[shown].before.Flow, HasSucceeded: hasSucceeded, OnlyAfterFailure: isSkipped(shown)}
		}
	}
	preview.MayShrink = preview.HasBlocked && leavesCancels
	for _, job := range planned {
		preview.Jobs = append(preview.Jobs, job)
	}
	for _, span := range g.replaced.ranges {
		preview.Selections = append(preview.Selections, model.JobSelection{Lo: int32(span.From), Hi: int32(span.To), Batch: -1, Restarts: true})
	}
	for id := range g.rows {
		preview.Decided = append(preview.Decided, int32(id))
	}
	for _, job := range g.excepted {
		preview.Decided = append(preview.Decided, int32(job.id))
	}
	return preview
}

// outermostFlowOr returns the outermost flow around a node, or the node itself if there is none.
func (g *graph) outermostFlowOr(node dag.ID) dag.ID {
	for id := node; id > dag.Root; id = g.rows[id].before.Batch {
		if g.rows[id].before.Flow {
			node = id
		}
	}
	return node
}
