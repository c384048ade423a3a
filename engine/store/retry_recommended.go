package store

import (
	"cmp"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/tolerance"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// The recommended repair retries the failures that keep a run from succeeding, and failed compensation and cleanup.
// This file finds the other failures, which it omits.

// omitUnrecommended omits the jobs that the run can succeed without, or that a retry cannot repair.
func (set *retrySet) omitUnrecommended() error {
	var tolerated nodeList
	for _, r := range set.runs {
		for i := 0; r.request.Recommended && i < len(r.failures); i++ {
			job := &r.failures[i]
			job.omission, job.isImplied = r.whyNotRecommended(job, nil)
			if job.omission == model.OmittedTolerated {
				tolerated.addUnlessLast(r.graph.id, job.startOfUpstream())
			}
		}
	}
	// Only the edges show whether a tolerated job belongs to a failure branch.
	upstream, err := set.readUpstream(tolerated)
	for id, links := range upstream {
		r := set.byID[id]
		for i := range r.failures {
			if job := &r.failures[i]; job.omission == model.OmittedTolerated {
				job.omission, job.isImplied = r.whyNotRecommended(job, links)
			}
		}
	}
	return err
}

// whyNotRecommended follows a failure outwards, and returns the first reason to leave it alone. isImplied is true for
// work that the engine or a flow has stopped because of another failure. It continues when that failure is retried.
func (r *runRetry) whyNotRecommended(job *failedJob, links tolerance.Upstream) (reason model.Omission, isImplied bool) {
	var isCleanup bool
	path := tolerance.Path{Upstream: links, RunHasEnded: r.nodeOf(dag.Root).State == dag.Ended}
	for node := r.nodeOf(job.id); ; node = r.nodeOf(node.Batch) {
		failed := cmp.Or(r.failure(node.ID), &failedJob{})
		isCancelled := node.IsBatch && node.Cancelled && !isCleanup || failed.outcome == dag.Cancelled && !failed.owesCompensation()
		switch {
		case failed.mark != heddlev1.Mark_MARK_UNSPECIFIED && !failed.owesCompensation():
			return model.OmittedUndone, failed != job
		case isCancelled && node.Obsolete && node.State != dag.Ended: // the skip of an obsolete batch travels as a cancel
			return model.OmittedBeingSkipped, false
		case isCancelled && !node.Stopped && !r.isInFlow(node.ID):
			return model.OmittedCancelled, false
		case node.ID == dag.Root:
			return model.NotOmitted, isImplied
		}
		isImplied = isImplied || isCancelled
		outer := r.nodeOf(node.Batch)
		isPassed := node.Used || node.Outcome == dag.Succeeded || node.State == dag.Ended && r.failure(outer.ID) == nil
		if node.Call && isPassed && (!path.MustSucceed || !node.IsBatch) {
			return model.OmittedHandled, isImplied
		}
		isCleanup = isCleanup || node.Cleanup
		path.MustSucceed = path.MustSucceed || failed.owesCompensation()
		if path.Step(&node, &outer) && !r.continuesTrial { // a trial lowers the number of failures
			return model.OmittedTolerated, isImplied
		}
	}
}

func (r *runRetry) isInFlow(node dag.ID) bool {
	for id := range r.outwardsFrom(node) {
		if r.nodeOf(id).Call {
			return true
		}
	}
	return false
}

// omitBehindUnselectedFailures is for a request that covers only a part of the recommended repair. It omits the jobs
// that follow the other part, because they would run with incomplete input, or compensate work that is yet to be retried.
func (set *retrySet) omitBehindUnselectedFailures() error {
	var starts nodeList
	unselected := map[uid.Workflow]map[dag.ID]bool{}
	selected := map[uid.Workflow][]*failedJob{}
	for _, r := range set.runs {
		if !r.request.Recommended || r.continuesTrial || r.hasTarget(dag.Root) {
			continue
		}
		id := r.graph.id
		selected[id], unselected[id] = r.splitRecommended()
		for i := 0; len(unselected[id]) > 0 && i < len(selected[id]); i++ {
			starts.addUnlessLast(id, selected[id][i].startOfUpstream())
		}
	}
	upstream, err := set.readUpstream(starts)
	for id, links := range upstream {
		for _, job := range selected[id] {
			if links.FollowsAny(job.startOfUpstream(), unselected[id]) {
				job.omission = model.OmittedBehindFailure
			}
		}
	}
	return err
}

// splitRecommended returns the jobs of the recommended repair that the request covers, and the others with their batches.
func (r *runRetry) splitRecommended() (selected []*failedJob, unselected map[dag.ID]bool) {
	covered := r.coveredNodes()
	unselected = map[dag.ID]bool{}
	for i := range r.failures {
		job := &r.failures[i]
		if job.omission != model.NotOmitted || job.isImplied {
			continue
		}
		if _, isCovered := r.innermostOf(covered, job.id); isCovered {
			selected = append(selected, job)
			continue
		}
		for id := range r.outwardsFrom(job.id) {
			unselected[id] = true
		}
	}
	return selected, unselected
}

// startOfUpstream returns the job, or its batch if everything upstream of the job is also upstream of that batch.
func (j *failedJob) startOfUpstream() dag.ID {
	if j.hasParents {
		return j.id
	}
	return j.batch
}

func (set *retrySet) readUpstream(starts nodeList) (map[uid.Workflow]tolerance.Upstream, error) {
	if len(starts.ids) == 0 {
		return nil, nil
	}
	params := db.UpstreamLinksParams{Ids: starts.ids, Nodes: starts.nodes}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	rows, err := set.tx.queries().UpstreamLinks(set.ctx, params)
	return tolerance.UpstreamByRun(rows), err
}
