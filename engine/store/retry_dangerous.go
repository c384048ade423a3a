package store

import (
	"maps"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/doubts"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// A job is dangerous to retry if its work may be done already: it is an email that may have been delivered, or a person
// has resolved it. A retry omits such a job unless it names the job, or asks for it. Likewise, only a retry that names
// an obsolete job runs it.

func (j *failedJob) isDangerous() bool {
	return j.omission == model.OmittedInDoubt || j.omission == model.OmittedResolved
}

// isSearch reports whether a filter has found the requested nodes, so that nobody has named them.
func (r *runRetry) isSearch() bool {
	_, isSearch := model.SearchedStates(r.request.Selection)
	return isSearch
}

// searchesFor reports whether a search lists a state.
func (r *runRetry) searchesFor(state heddlev1.State) bool {
	states, _ := model.SearchedStates(r.request.Selection)
	return slices.Contains(states, state)
}

// skipsObsolete reports whether the requested nodes are skipped if they are obsolete. During a trial, they may have become so.
func (r *runRetry) skipsObsolete() bool {
	isUnnamed := r.isBulkRetry() && (r.isSearch() || r.continuesTrial)
	return r.request.Recommended || (isUnnamed && !r.searchesFor(heddlev1.State_STATE_SKIPPED))
}

// omitsByDefault reports whether the retry omits the dangerous jobs that it does not name.
func (r *runRetry) omitsByDefault() bool {
	return !r.request.IncludeOmitted && !r.request.Fresh && r.request.From == nil
}

// asksToOmit reports whether the request has an option that omits jobs.
func (r *runRetry) asksToOmit() bool {
	return r.request.Recommended || r.request.SkipInDoubt || r.request.SkipResolved
}

func (r *runRetry) omitsAllDoubts() bool   { return r.request.Recommended || r.request.SkipInDoubt }
func (r *runRetry) omitsAllResolved() bool { return r.request.Recommended || r.request.SkipResolved }

func (r *runRetry) omitsUnnamedResolved() bool {
	searchesCancelled := r.searchesFor(heddlev1.State_STATE_CANCELLED) && !r.searchesFor(heddlev1.State_STATE_FAILED)
	return r.omitsAllResolved() || (r.omitsByDefault() && !searchesCancelled && !r.request.Selection.GetFilter().GetResolved())
}

// reachesUnnamedJobs reports whether the retry can repeat a failed or cancelled job that it does not name. A named job
// can restart its flow, or let its batch resume.
func (r *runRetry) reachesUnnamedJobs() bool {
	return r.isSearch() || slices.ContainsFunc(r.request.Nodes, func(requested dag.ID) bool {
		for id := range r.outwardsFrom(requested) {
			if node := r.nodeOf(id); node.Flow || node.FailedFast {
				return true
			}
		}
		return r.nodeOf(requested).IsBatch
	})
}

// namedJobs returns the jobs and flows that the request names. That includes those that it cancels instead.
func (r *runRetry) namedJobs() map[dag.ID]bool {
	named := map[dag.ID]bool{}
	for _, id := range slices.Concat(r.request.Nodes, r.request.Cancel) {
		if !r.isSearch() && !r.nodeOf(id).IsBatch {
			named[id] = true
		}
	}
	if r.namesJobAfterRun {
		named[jobAfterRunNode] = true
	}
	return named
}

// findDangerousJobs sets the omissions of the dangerous jobs, for a set that selects no targets.
func (set *retrySet) findDangerousJobs() error {
	if err := set.loadRequestedNodes(); err != nil {
		return err
	}
	if err := set.omitResolved(); err != nil {
		return err
	}
	return set.omitInDoubt()
}

func (set *retrySet) omitInDoubt() error {
	var search doubts.Search
	for _, r := range set.runs {
		if n := len(r.failures); n > 0 && (r.omitsAllDoubts() || r.omitsByDefault()) {
			search.AddRange(r.graph.id, r.failures[0].id, r.failures[n-1].id)
		}
	}
	jobs, err := search.Find(set.ctx, set.tx.queries())
	inDoubt := map[*runRetry][]dag.ID{}
	for _, id := range jobs {
		r := set.byID[id.Workflow]
		inDoubt[r] = append(inDoubt[r], dag.ID(id.Node))
	}
	for r, ids := range inDoubt {
		r.omitEmails(ids)
	}
	return err
}

// omitEmails omits jobs in doubt. A flow stands for a step of its own, which the request cannot name. Its failed calls
// are omitted with it, because their retry would restart it.
func (r *runRetry) omitEmails(inDoubt []dag.ID) {
	named, hasStepInDoubt := r.namedJobs(), map[dag.ID]bool{}
	for _, id := range inDoubt {
		job, isFlow := r.failure(id), r.nodeOf(id).Flow
		if job == nil || job.omission == model.OmittedHandled || (named[id] && !isFlow && !r.omitsAllDoubts()) {
			continue
		}
		job.omission, job.isImplied = model.OmittedInDoubt, !r.request.Recommended && r.isInUsedCall(id)
		if isFlow {
			hasStepInDoubt[id] = true
		}
	}
	for i := 0; len(hasStepInDoubt) > 0 && i < len(r.failures); i++ {
		job := &r.failures[i]
		for flow := r.flowRestartedBy(job); flow != nil && job.omission == model.NotOmitted; flow = r.flowRestartedBy(flow) {
			if hasStepInDoubt[flow.id] {
				job.omission, job.isImplied = model.OmittedInDoubt, true
			}
		}
	}
}

// isInUsedCall reports whether the targets cannot reach a job, because a flow has acted on it or on a call around it.
// That includes the calls that a flow has forgotten.
func (r *runRetry) isInUsedCall(job dag.ID) bool {
	for id := range r.outwardsFrom(job) {
		if r.hasTarget(id) {
			return false
		}
		if r.nodeOf(id).Used {
			return true
		}
	}
	return false
}

func (set *retrySet) omitResolved() error {
	ids := set.idsWhere(func(r *runRetry) bool {
		return r.omitsUnnamedResolved() && (len(r.failures) > 0 || r.needsFailures())
	})
	if len(ids) == 0 {
		return nil
	}
	rows, err := set.tx.queries().NodesWithDecisions(set.ctx, ids)
	if err != nil {
		return err
	}
	for _, row := range rows {
		r := set.byID[row.ID]
		r.isStillCancelled = map[dag.ID]bool{}
		for _, number := range row.StillCancelled {
			r.isStillCancelled[dag.ID(number)] = true
		}
	}
	if err := set.omitResolvedStopping(rows); err != nil {
		return err
	}
	var candidates nodeList
	for _, row := range rows {
		set.byID[row.ID].addPossiblyResolved(&candidates, row)
	}
	resolved, err := resolvedAmong(set.ctx, set.tx, candidates)
	for _, id := range resolved {
		if job := set.byID[id.Workflow].failure(dag.ID(id.Node)); job != nil {
			job.omission, job.isImplied = model.OmittedResolved, false
		}
	}
	for _, id := range ids {
		set.byID[id].dropBatchesCancelledFromOutside()
		set.byID[id].countStoppingInOmittedBatches()
	}
	return err
}

// addPossiblyResolved lists the jobs that a person's decision covers, and omits the batches that a person has cancelled.
// It ignores the cancellation of a requested batch or flow, since that is what the retry is asked to revert.
func (r *runRetry) addPossiblyResolved(candidates *nodeList, decisions db.NodesWithDecisionsRow) {
	isDecided, named := map[dag.ID]bool{}, r.namedJobs()
	for _, number := range decisions.Cancelled {
		node := r.nodeOf(dag.ID(number))
		if isDecided[node.ID] || (node.IsBatch && r.hasTarget(node.ID)) || (node.Flow && named[node.ID] && !r.omitsAllResolved()) {
			continue
		}
		isDecided[node.ID] = true
		if node.IsBatch && node.Cancelled {
			r.omittedBatches = append(r.omittedBatches, node.ID)
		}
	}
	isSettled := map[dag.ID]bool{}
	for _, number := range decisions.Settled {
		isDecided[dag.ID(number)], isSettled[dag.ID(number)] = true, true
	}
	wanted := r.wantedAlthoughResolved()
	r.graph.omitsResolved = len(wanted) == 0
	for i := 0; len(isDecided) > 0 && i < len(r.failures); i++ {
		job := &r.failures[i]
		if wanted[job.id] || wanted[dag.Root] || job.omission != model.NotOmitted || job.owesCompensation() {
			continue
		}
		restartsAnyway := false // a named call reverts the cancellation of its flow, but names none of the other calls
		for id := range r.outwardsFrom(job.id) {
			restartsAnyway = restartsAnyway || wanted[id]
			if isSettled[id] || (isDecided[id] && !restartsAnyway) {
				candidates.add(r.graph.id, job.id)
				break
			}
		}
	}
}

// wantedAlthoughResolved returns the named jobs, and the nodes that must restart with them. It does not matter whether
// a person has resolved one of these, or a batch around it. The name of a flow does not name its calls, such as a refund.
func (r *runRetry) wantedAlthoughResolved() map[dag.ID]bool {
	if r.omitsAllResolved() {
		return nil
	}
	wanted := r.namedJobs()
	maps.DeleteFunc(wanted, func(id dag.ID, _ bool) bool { return r.nodeOf(id).Flow })
	for _, id := range r.request.Nodes {
		for job := r.failure(id); wanted[id] && job != nil; job = r.flowRestartedBy(job) {
			wanted[job.id] = true
		}
	}
	if (r.coversWait || r.namesJobAfterRun) && len(wanted) > 0 {
		wanted[dag.Root] = true
	}
	return wanted
}

// dropBatchesCancelledFromOutside removes the batches from r.omittedBatches whose own cancellation a retry has reverted.
// Such a batch is inside a cancelled one, has no resolved job, and may have been reached by a later cancel or by FailFast.
func (r *runRetry) dropBatchesCancelledFromOutside() {
	hasOmittedJob := map[dag.ID]bool{}
	for i := 0; len(r.omittedBatches) > 0 && i < len(r.failures); i++ {
		for id := range r.outwardsFrom(r.failures[i].batch) {
			hasOmittedJob[id] = hasOmittedJob[id] || r.failures[i].omission != model.NotOmitted
		}
	}
	r.omittedBatches = slices.DeleteFunc(r.omittedBatches, func(batch dag.ID) bool {
		isStillCancelled := r.isStillCancelled[batch] && !r.nodeOf(batch).Stopped
		return !isStillCancelled && !hasOmittedJob[batch] && r.nodeOf(r.nodeOf(batch).Batch).Cancelled
	})
}
