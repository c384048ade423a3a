package sdktest

import (
	"cmp"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/payload/failedstep"
	"github.com/heddle-io/heddle/internal/rules/conflict"
)

// This file gathers the facts for package conflict, as engine/store/repair_conflicts.go does from its rows.

// despite is the work that the caller of a retry or dismissal accepts.
type despite struct {
	names []string
	// caller is the lease of the handler that makes the call, or nil.
	caller *heddlev1.LeaseRef
}

// checkConflicts returns the refusal of a retry or dismissal that the rules have decided, but not yet applied.
func (r *Run) checkConflicts(event dag.Event, d *dag.Decision, accepted despite) error {
	onlyUndoes := func(id dag.ID) bool {
		f := r.jobs[id].flow
		return f != nil && isReset(d, id) && (f.mark.Mark == heddlev1.Mark_MARK_UNDONE || f.mark.Mark == heddlev1.Mark_MARK_UNDO_FAILED)
	}
	isPlainRetry := event.Kind == dag.Retry && !event.Fresh && !event.Downstream
	if isPlainRetry && len(d.TooManyAdded) == 0 && conflict.OnlyContinuesUndo(d, r.sim.Node, onlyUndoes) {
		return nil
	}
	repair := &conflict.Repair{
		Decision: d, IsDismissal: event.Kind == dag.Dismiss, IsRerun: event.Kind == dag.Rerun,
		Despite: accepted.names, Callers: r.callersOf(accepted.caller),
		Batches: map[dag.ID]conflict.Batch{}, Calls: r.callsAfterFailure(d),
		Run: r.ID(), PathOf: func(id dag.ID) (string, error) { return r.path(id), nil },
	}
	for _, n := range r.sim.Nodes()[1:] { // a batch comes before its members
		j := r.jobs[n.ID]
		if n.IsBatch {
			repair.Batches[n.ID] = conflict.Batch{Parent: n.Batch, Name: j.name}
		}
		if j.spec == nil || !repair.IsInBranch(n.ID, n.Batch) {
			continue
		}
		job := conflict.Job{ID: n.ID, Batch: n.Batch, Name: j.name, Kind: j.spec.GetKind()}
		if n.State == dag.Released && !n.Queued {
			job.IsRunning, job.IsOpenFlow = n.Running && !n.Flow, n.Flow && (n.Running || n.Parked || n.Begun || n.Total > 0)
		}
		job.IsPending = !job.IsRunning && !job.IsOpenFlow && !r.hasDoneWork(n, repair)
		if !job.IsPending || n.State != dag.Ended || isReset(d, n.ID) {
			repair.Jobs = append(repair.Jobs, job)
		}
	}
	if j := r.jobs[event.Node]; repair.IsDismissal && onlyUndoes(event.Node) && repair.ContinuesWork() {
		repair.Undone = []conflict.Job{{ID: event.Node, Name: j.name, Kind: j.spec.GetKind()}}
	}
	_, err := repair.Check()
	return err
}

func isReset(d *dag.Decision, id dag.ID) bool {
	i, isChanged := slices.BinarySearchFunc(d.Changes, id, func(c dag.Change, id dag.ID) int { return cmp.Compare(c.Node.ID, id) })
	return isChanged && d.Changes[i].Reset
}

// callersOf returns the job of a lease and the flows around it, if that job is running in this run.
func (r *Run) callersOf(lease *heddlev1.LeaseRef) (callers []dag.ID) {
	job := dag.ID(lease.GetNode())
	if !slices.Equal(lease.GetWorkflowId(), r.id[:]) || job <= dag.Root || int(job) >= len(r.jobs) || !r.sim.Node(job).Running {
		return nil
	}
	return slices.DeleteFunc(slices.Collect(r.outwardsFrom(job)), func(id dag.ID) bool { return r.sim.Node(id).IsBatch })
}

// callsAfterFailure names the work that flows have started after they saw the failures that a decision repairs.
func (r *Run) callsAfterFailure(d *dag.Decision) (names []string) {
	for _, batch := range d.Repairs {
		for id := range r.outwardsFrom(batch) {
			if n := r.sim.Node(id); n.Call && cmp.Or(n.Answer, n.Outcome)&(dag.Failed|dag.Cancelled) != 0 {
				names = append(names, flow.WorkAfter(r.jobs[n.Batch].flow.calls, int32(id))...)
			}
		}
	}
	return names
}

// hasDoneWork reports whether a job of a failure branch has had an effect, or somebody has done its work by hand.
func (r *Run) hasDoneWork(n dag.Node, repair *conflict.Repair) bool {
	if n.Outcome == dag.Succeeded || r.jobs[n.ID].hasStoredStep() {
		return true
	}
	switch {
	case n.Outcome == dag.Failed && r.wasGivenUp(n.ID, n.ID):
		return !isReset(repair.Decision, n.ID)
	case n.Begun:
		return r.isHalfDone(r.jobs[n.ID].flow)
	}
	isInResolvedBatch := n.Outcome == dag.Failed && r.wasGivenUp(n.Batch, n.ID) && repair.IsInBranch(n.Batch, repair.Batches[n.Batch].Parent)
	return isInResolvedBatch && !isReset(repair.Decision, n.ID)
}

// hasStoredStep reports whether one of the job's steps has succeeded.
func (j *job) hasStoredStep() bool {
	for name := range j.steps {
		if _, hasFailed := failedstep.Cut(name); !hasFailed {
			return true
		}
	}
	return false
}

// isHalfDone reports whether a flow has done part of its work, and has not undone it.
func (r *Run) isHalfDone(f *flowState) bool {
	if f.mark.Mark != heddlev1.Mark_MARK_UNSPECIFIED {
		return f.mark.Mark != heddlev1.Mark_MARK_UNDONE
	}
	return slices.ContainsFunc(f.calls, func(c *heddlev1.Call) bool {
		if c.GetNode() == 0 {
			return c.GetType() == heddlev1.CallType_CALL_TYPE_STEP && c.GetOutcome() == heddlev1.Outcome_OUTCOME_SUCCEEDED
		}
		child := r.sim.Node(dag.ID(c.GetNode()))
		if child.IsBatch {
			return slices.ContainsFunc(r.sim.Members(child.ID), func(id dag.ID) bool { return r.sim.Node(id).Outcome == dag.Succeeded })
		}
		return child.Outcome == dag.Succeeded && !child.Wait
	})
}
