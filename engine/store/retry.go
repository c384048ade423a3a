package store

import (
	"context"
	"errors"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/uid"
)

// Every retry takes the same path, whether it comes from a command (command_retry.go) or from a bulk operation
// (operation_retry.go), and whether or not it is a dry run:
//
//  1. The caller locks the runs, and makes a runRetry for each.
//  2. retrySet.selectTargets chooses the nodes to retry (retry_select.go).
//  3. retrySet.decide builds their events, and drops those that are refused.
//  4. retrySet.refuseConflicts drops the runs whose failure branches are in the way (repair_conflicts.go).
//  5. The caller writes the decisions, or describes them (retry_plan.go).

// maxUngroupedTargets is the number of jobs in one run above which a retry has one event for each of their batches.
const maxUngroupedTargets = 500

// runRetry is the retry of one locked run.
type runRetry struct {
	*lockedCommand
	request model.Retry
	// coversWait is true if the retry of a job from SubmitAfter is extended to its run; see includeWait.
	coversWait bool
	// namesJobAfterRun is true if the request names such a job by the ID of its run.
	namesJobAfterRun bool
	// isTrial is true if more jobs of the run will follow after a trial. continuesTrial is true for those later jobs.
	isTrial, continuesTrial bool

	// failures are the failed and cancelled jobs within the reach of the retry, in ascending order. They are read only if needed.
	failures []failedJob
	// targets are the nodes that get events, in ascending order. isSelected says that they have been chosen.
	targets    []dag.ID
	isSelected bool
	// selectedJobs is how many failed or cancelled jobs the targets cover. It is 0 unless the failures were read.
	selectedJobs int
	// omittedBatches are the batches that stay cancelled. So do the jobs in omittedStopping, once they have stopped.
	omittedBatches, omittedStopping []dag.ID
	omitted                         model.Omissions
	// stopping has the stopping jobs that a person's cancellation may cover.
	stopping []dag.ID
	// isStillCancelled has the nodes whose own cancellation still holds, although a batch or run around them was cancelled too.
	isStillCancelled map[dag.ID]bool
	// hasBlockingDoubts is true if the run cannot succeed without the omitted emails in doubt.
	hasBlockingDoubts bool
	// refused says why nodes of the request, or targets, are not retried.
	refused map[dag.ID]error
	// conflict is why the retry of the whole run is refused. It is nil unless it wraps a *conflict.Error.
	conflict error

	// rewinds are the flows that restart from a call. Their events come before those of the targets.
	rewinds      []rewind
	rewindEvents []dag.Event
}

func newRunRetry(cmd *lockedCommand, request model.Retry) *runRetry {
	return &runRetry{lockedCommand: cmd, request: request, refused: map[dag.ID]error{}}
}

// retrySet has the retries of one transaction. They share their round trips.
type retrySet struct {
	ctx    context.Context
	tx     *pipelinedTx
	graphs *graphSet
	runs   []*runRetry
	byID   map[uid.Workflow]*runRetry
}

func newRetrySet(ctx context.Context, tx *pipelinedTx, graphs *graphSet, runs ...*runRetry) *retrySet {
	set := &retrySet{ctx: ctx, tx: tx, graphs: graphs, runs: runs, byID: map[uid.Workflow]*runRetry{}}
	for _, r := range runs {
		set.byID[r.graph.id] = r
	}
	return set
}

func (set *retrySet) leasesOf(id uid.Workflow) (Leases, error) { return set.byID[id].leases, nil }

// selectAndDecide leaves each graph with the decision about all that can be retried, or without events.
func (set *retrySet) selectAndDecide() error {
	// The selection reads the batch around each failure, even a tolerated one. Those must not use up the rows of the plan.
	if err := set.tx.withSelectionRowLimit(set.selectTargets); err != nil {
		return err
	}
	for _, r := range set.runs {
		if err := r.rewindFlows(); err != nil {
			return err
		}
	}
	if err := set.decide(set.runs); err != nil {
		return err
	}
	return set.refuseConflicts()
}

// decide has the rules decide about the targets of some runs. It drops the targets that are refused, and asks again.
func (set *retrySet) decide(runs []*runRetry) error {
	for len(runs) > 0 {
		targetsOfEvents := make([][][]dag.ID, len(runs))
		for i, r := range runs {
			targetsOfEvents[i] = r.setEvents()
		}
		refusals, err := set.graphs.decide(set.ctx, set.tx, set.leasesOf)
		if err != nil {
			return err
		}
		var undecided []*runRetry
		for i, r := range runs {
			before := len(r.refused)
			if refusal := refusals[r.graph.id]; refusal != nil {
				r.refuseEvents(refusal, targetsOfEvents[i])
			} else if err := r.refuseForbiddenRepairs(); err != nil {
				return err
			}
			if len(r.refused) > before {
				undecided = append(undecided, r)
			}
		}
		runs = undecided
	}
	return nil
}

// event returns the event that retries a node. No other function of the engine builds one.
func (r *runRetry) event(node dag.ID, isRewind bool) dag.Event {
	return dag.Event{
		Kind: dag.Retry, Node: node, Force: isRewind, Optional: !isRewind,
		Downstream: r.request.Downstream, Fresh: r.request.Fresh && !isRewind, Recheck: r.skipsObsolete(),
		Repair: r.reachesFlowBatches() && !isRewind, Trial: r.isTrial,
	}
}

// reachesFlowBatches reports whether the retry may repair a batch that its flow has continued past. A search does so
// only if it is limited to such a batch.
func (r *runRetry) reachesFlowBatches() bool {
	selection := r.request.Selection
	return selection == nil || model.NamesJobsOrBatch(selection) || r.isInFlow(dag.ID(selection.GetFilter().GetWithin()))
}

// setEvents gives the graph the events for the targets that are not refused. It returns the targets of each event.
func (r *runRetry) setEvents() (targetsOfEvents [][]dag.ID) {
	g := r.graph
	r.targets = slices.DeleteFunc(r.targets, func(id dag.ID) bool { return r.refused[id] != nil })
	groups := r.groupTargets()
	except, atOnce := r.exceptions(groups)
	noResume := r.omittedStoppedJobs()
	g.forgetDecision()
	g.events = slices.Clone(r.rewindEvents)
	targetsOfEvents = make([][]dag.ID, len(g.events))
	for _, group := range groups {
		event := r.event(group.node, false)
		event.Siblings, event.Except, event.NoResume, event.Members = group.withSiblings, except, noResume, atOnce
		g.events = append(g.events, event)
		targetsOfEvents = append(targetsOfEvents, group.targets)
	}
	if len(groups) == 0 {
		return targetsOfEvents
	}
	for _, job := range r.request.Cancel {
		g.events = append(g.events, dag.Event{Kind: dag.Cancel, Node: job, Force: true})
		g.excepted = append(g.excepted, failedJob{id: job, batch: r.nodeOf(job).Batch})
	}
	return targetsOfEvents
}

// targetGroup has the targets that one event retries.
type targetGroup struct {
	node         dag.ID
	withSiblings bool
	targets      []dag.ID
}

// isLarge reports whether so many jobs are retried by batch, which lets the rules leave most of them to later steps.
func (r *runRetry) isLarge(jobs int) bool {
	limit := int(r.graph.region.ResetLimit)
	return jobs > min(limit, maxUngroupedTargets) && r.request.From == nil && !r.isTrial
}

// groupTargets divides the targets into events.
func (r *runRetry) groupTargets() []*targetGroup {
	var ofBatches, single []*targetGroup
	byBatch := map[dag.ID]*targetGroup{}
	for _, id := range r.targets {
		job := r.failure(id)
		if job == nil || !r.isLarge(len(r.targets)) {
			single = append(single, &targetGroup{node: id, targets: []dag.ID{id}})
			continue
		}
		job = r.outermostRestartedBy(job)
		isLikeItsSiblings := job.flags&(tables.FlagCall|tables.FlagCleanup) == 0 // the rules refuse all such jobs or none
		if isLikeItsSiblings {
			if byBatch[job.batch] == nil {
				byBatch[job.batch] = &targetGroup{node: job.id}
				ofBatches = append(ofBatches, byBatch[job.batch])
			}
			group := byBatch[job.batch]
			group.targets = append(group.targets, id)
			group.withSiblings = group.withSiblings || job.id != group.node
		}
		if !isLikeItsSiblings || job.hasParents && !r.skipsObsolete() { // an obsolete job runs only if an event names it
			single = append(single, &targetGroup{node: job.id, targets: []dag.ID{id}})
		}
	}
	return append(ofBatches, single...)
}

// exceptions returns the nodes that the events could reach but must not reset, and records the jobs among them in the
// graph. It also returns the jobs that must not be left to later steps, which know nothing of the exceptions inside flows.
func (r *runRetry) exceptions(groups []*targetGroup) (except map[dag.ID][]dag.ID, atOnce []dag.ID) {
	for i := range r.failures {
		r.failures[i].isTarget = false
	}
	isGrouped := map[dag.ID]bool{}
	for _, group := range groups {
		if group.withSiblings {
			batch := r.nodeOf(group.node).Batch
			isGrouped[batch] = !r.retriesAllOf(batch)
		}
		for _, id := range group.targets {
			for job := r.failure(id); job != nil; job = r.flowRestartedBy(job) {
				job.isTarget = true
			}
		}
	}
	except = map[dag.ID][]dag.ID{}
	r.graph.excepted = nil
	for i := range r.failures {
		job := &r.failures[i]
		if job.isTarget || job.omission == model.NotOmitted && !isGrouped[job.batch] {
			continue
		}
		except[job.batch] = append(except[job.batch], job.id)
		r.graph.excepted = append(r.graph.excepted, *job)
		for flow := r.flowRestartedBy(job); flow != nil && flow.omission == model.NotOmitted; flow = r.flowRestartedBy(flow) {
			atOnce = append(atOnce, flow.id)
		}
	}
	for _, node := range slices.Concat(r.omittedBatches, r.omittedStopping) {
		outer := r.nodeOf(node).Batch
		at, _ := slices.BinarySearch(except[outer], node)
		except[outer] = slices.Insert(except[outer], at, node)
	}
	return except, append(slices.Compact(atOnce), r.request.Cancel...)
}

// retriesAllOf reports whether a batch is a target, or lies inside one. The search ends at a flow, whose retry can omit a batch.
func (r *runRetry) retriesAllOf(batch dag.ID) bool {
	for id := range r.outwardsFrom(batch) {
		if r.nodeOf(id).Flow {
			return false
		}
		if r.hasTarget(id) {
			return true
		}
	}
	return false
}

// omittedStoppedJobs returns dag.Event.NoResume.
func (r *runRetry) omittedStoppedJobs() map[dag.ID][]dag.ID {
	jobs := map[dag.ID][]dag.ID{}
	for i := range r.failures {
		job := &r.failures[i]
		if job.isDangerous() && r.nodeOf(job.id).Stopped {
			jobs[job.batch] = append(jobs[job.batch], job.id)
		}
	}
	return jobs
}

// refuseEvents drops the targets of the events that a refusal is about.
func (r *runRetry) refuseEvents(refusal error, targetsOfEvents [][]dag.ID) {
	events, isAboutEvents := errors.AsType[*dag.RefusedEventsError](refusal)
	if !isAboutEvents {
		r.refuseAll(refusal)
		return
	}
	for i, why := range events.ByEvent {
		why = toModelError(r.graph.id, why)
		for _, id := range targetsOfEvents[i] {
			r.refused[id] = why
		}
	}
}

// refuseRun is refuseAll for a conflict.
func (r *runRetry) refuseRun(why error) {
	r.conflict = why
	r.refuseAll(why)
}

// refuseAll drops everything that is left of the retry.
func (r *runRetry) refuseAll(why error) {
	for _, id := range r.targets {
		r.refused[id] = why
	}
	for _, rewind := range r.rewinds {
		r.refused[rewind.target] = why
	}
	r.targets, r.rewinds, r.rewindEvents = nil, nil, nil
	r.setEvents()
}

// refuseForbiddenRepairs drops the targets in those batches of flows that must not be repaired.
func (r *runRetry) refuseForbiddenRepairs() error {
	r.graph.callsAfterFailure = nil
	forbidden := map[dag.ID]error{}
	for _, batch := range r.graph.decision.Repairs {
		if err := r.checkRepair(batch); isCallersFault(err) {
			forbidden[batch] = err
		} else if err != nil {
			return err
		}
	}
	if len(forbidden) == 0 {
		return nil
	}
	for _, target := range r.targets {
		for id := range r.outwardsFrom(target) {
			if why := forbidden[id]; why != nil {
				r.refused[target] = why
			}
		}
	}
	return nil
}

// addRewindsTo has a writer forget the calls of the rewound flows.
func (r *runRetry) addRewindsTo(writer *decisionWriter) {
	for _, rewind := range r.rewinds {
		flow := r.graph.rows[rewind.flow].before
		writer.flows.rewind(r.graph.id, flow, rewind.from.GetPlace())
		if flow.State != dag.Ended {
			writer.revivedJobs++
		}
	}
}
