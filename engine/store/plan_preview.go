package store

import (
	"maps"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
)

// preview returns the jobs that would run after the decision.
func (g *graph) preview() *model.Preview {
	preview := &model.Preview{Run: g.id}
	isSkipped := g.skipsAfterSuccess()
	planned := map[dag.ID]model.PlannedJob{}
	var leavesCancels, liftsHold bool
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
		liftsHold = liftsHold || (was.Hold && was.Outcome == dag.Failed && !node.StillFails())
		if node.Cascade == dag.CascadeResume && g.outermostFlowOr(node.ID) == node.ID {
			preview.Selections = append(preview.Selections, model.JobSelection{Lo: int32(node.Lo), Hi: int32(node.Hi), Batch: -1, Waiting: true})
		}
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
	if liftsHold {
		preview.Selections = append(preview.Selections, model.JobSelection{Lo: 1, Hi: g.nextNode - 1, Batch: -1, Waiting: true})
	}
	preview.MayShrink = (preview.HasBlocked && leavesCancels) || preview.HasWaitingWork()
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

// refinePreview replaces the estimates of a preview with the result of a simulation.
func refinePreview(preview *model.Preview, sim *simulation) {
	preview.Selections = slices.DeleteFunc(preview.Selections, func(s model.JobSelection) bool { return s.Waiting })
	preview.HasBlocked, preview.MayShrink = false, false
	preview.IsIdle = len(sim.runsAnyway) == 0
	started := maps.Clone(sim.runs)
	maps.DeleteFunc(started, func(id dag.ID, _ bool) bool { return sim.runsAnyway[id] })
	reset := preview.Jobs
	preview.Jobs = nil
	for _, job := range reset {
		delete(started, dag.ID(job.Node))
		switch {
		case sim.runs[dag.ID(job.Node)]:
			job.OnlyAfterFailure = false
		case job.OnlyAfterFailure:
		case job.HasSucceeded: // it counts among the repeats, because it runs once the other failures are repaired
			preview.MayShrink = true
		default:
			continue
		}
		preview.Jobs = append(preview.Jobs, job)
	}
	for id := range started {
		preview.Jobs = append(preview.Jobs, model.PlannedJob{Node: int32(id)})
	}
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
