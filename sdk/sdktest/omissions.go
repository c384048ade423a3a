package sdktest

import (
	"iter"
	"slices"
	"sort"
	"strings"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
)

// This file selects the emails in doubt and the resolved jobs that a retry omits. It follows engine/store/retry_dangerous.go,
// and the queries ResolvedAmong and EmailsInDoubt.

// auditEntry is a command that was applied to a node.
type auditEntry struct {
	kind dag.Kind
	// order counts the commands of the run from 1, and endsBefore is Engine.ends before the command.
	order, endsBefore int
}

func (r *Run) audit(kind dag.Kind, id dag.ID, endsBefore int) {
	entry := auditEntry{kind, len(r.commands) + 1, endsBefore}
	r.commands, r.jobs[id].audit = append(r.commands, entry), append(r.jobs[id].audit, entry)
}

// hasRepairBetween reports whether the run had a retry or rerun between the commands with two orders.
func (r *Run) hasRepairBetween(from, to int) bool {
	return slices.ContainsFunc(r.commands, func(a auditEntry) bool {
		return (a.kind == dag.Retry || a.kind == dag.Rerun) && from < a.order && a.order < to
	})
}

// isStillCancelled reports whether a node has a cancellation of its own, and no repair followed by another cancellation.
func (r *Run) isStillCancelled(id dag.ID) bool {
	for _, a := range slices.Backward(r.commands) {
		if a.kind == dag.Cancel {
			return r.lastCancelOf(id) > 0 && !r.hasRepairBetween(r.lastCancelOf(id), a.order)
		}
	}
	return false
}

// wasGivenUp reports whether somebody has given up a node since a job's end.
func (r *Run) wasGivenUp(id, job dag.ID) bool {
	return slices.ContainsFunc(r.jobs[id].audit, func(a auditEntry) bool {
		return a.kind == dag.GiveUp && a.endsBefore >= r.jobs[job].endNumber
	})
}

// isResolved reports whether somebody has dealt with a failed or cancelled job.
func (r *Run) isResolved(job dag.ID) bool {
	var lastCancel, lastRunCancel int
	for id := range r.outwardsFrom(job) {
		for _, a := range r.jobs[id].audit {
			isAfterEnd := a.endsBefore >= r.jobs[job].endNumber
			isCancel := a.kind == dag.Cancel && id != dag.Root
			switch {
			case isAfterEnd && (isCancel || a.kind == dag.GiveUp):
				return true
			case isCancel:
				lastCancel = max(lastCancel, a.order)
			case !isAfterEnd && a.kind == dag.Cancel:
				lastRunCancel = a.order
			}
		}
	}
	n := r.sim.Node(job)
	repairsCountUntil := lastRunCancel
	mayBeStoppedByItsFlow := n.Flow && n.Call && r.lastCancelOf(job) == 0
	if wasToldToStop := n.Stopping || n.Cancelled; !wasToldToStop || n.Stopped || mayBeStoppedByItsFlow {
		repairsCountUntil = 1 + sort.Search(len(r.commands), func(i int) bool { return r.commands[i].endsBefore >= r.jobs[job].endNumber })
	}
	return n.Outcome == dag.Cancelled && lastCancel > 0 && !r.hasRepairBetween(lastCancel, repairsCountUntil)
}

func saysMayHaveBeenDelivered(text string, codes ...string) bool {
	return strings.Contains(text, errcode.MayHaveBeenDelivered) || slices.Contains(codes, errcode.MayHaveBeenDelivered)
}

// isEmail reports whether a job counts as an email in doubt after a lost attempt.
func (j *job) isEmail() bool {
	return j.spec.GetKind() == "smtp" || slices.ContainsFunc(j.spec.GetUses(), func(name string) bool { return strings.HasPrefix(name, "smtp/") })
}

// isInDoubt reports whether a retry of a job, or of a flow's own steps, could deliver an email twice.
func (r *Run) isInDoubt(id dag.ID) bool {
	j := r.jobs[id]
	if j.flow == nil {
		return j.mayHaveSent
	}
	hasFailedChild := false
	for _, c := range j.flow.calls {
		if c.GetNode() != 0 {
			child := r.sim.Node(dag.ID(c.GetNode()))
			hasFailedChild = hasFailedChild || (child.Outcome == dag.Failed && !child.Used)
		} else if c.GetOutcome() == heddlev1.Outcome_OUTCOME_FAILED && !c.GetUsed() && saysMayHaveBeenDelivered(c.GetError(), c.GetErrorCodes()...) {
			return true
		}
	}
	return !hasFailedChild && j.flow.mark.Mark == heddlev1.Mark_MARK_UNSPECIFIED && saysMayHaveBeenDelivered(j.err, j.codes.List()...)
}

// mayResendEmail is like isInDoubt, but also covers the failed jobs inside a flow.
func (r *Run) mayResendEmail(id dag.ID) bool {
	return r.isInDoubt(id) || slices.ContainsFunc(r.sim.Nodes(), func(n dag.Node) bool {
		return isFailure(n) && slices.Contains(slices.Collect(r.outwardsFrom(n.Batch)), id) && r.isInDoubt(n.ID)
	})
}

// outwardsFrom yields a node, and then the batches and flows around it, including the root.
func (r *Run) outwardsFrom(id dag.ID) iter.Seq[dag.ID] {
	return func(yield func(dag.ID) bool) {
		for at := id; yield(at) && at > dag.Root; {
			at = r.sim.Node(at).Batch
		}
	}
}

func isFailure(n dag.Node) bool {
	return !n.IsBatch && n.State == dag.Ended && n.Outcome&(dag.Failed|dag.Cancelled) != 0
}

// flowsRestartedBy returns the flows that have ended without handling the failure of a job, the innermost first.
// Retrying the job retries them too.
func (r *Run) flowsRestartedBy(job dag.ID) (flows []dag.ID) {
	for id := range r.outwardsFrom(job) {
		call := r.sim.Node(id)
		if !call.Call {
			continue
		}
		if call.Used || call.Answer != dag.None || call.Outcome&(dag.Failed|dag.Cancelled) == 0 || !isFailure(r.sim.Node(call.Batch)) {
			break
		}
		flows = append(flows, call.Batch)
	}
	return flows
}

// reachesUnnamedJobs reports whether the repair of a node can repeat other failed or cancelled jobs.
func (r *Run) reachesUnnamedJobs(target dag.ID) bool {
	for id := range r.outwardsFrom(target) {
		if n := r.sim.Node(id); n.Flow || n.FailedFast {
			return true
		}
	}
	return r.sim.Node(target).IsBatch
}

// omittedNodes returns the failed, cancelled and stopping jobs that a repair of the target omits, and the batches that stay cancelled.
func (r *Run) omittedNodes(target dag.ID) map[dag.ID]bool {
	if !r.reachesUnnamedJobs(target) {
		return nil
	}
	failures := slices.DeleteFunc(slices.Clone(r.sim.Nodes()), func(n dag.Node) bool { return !isFailure(n) })
	omitted := map[dag.ID]bool{}
	for _, n := range failures {
		isEmailInDoubt := r.isInDoubt(n.ID) && (n.ID != target || n.Flow)
		hasFlowInDoubt := slices.ContainsFunc(r.flowsRestartedBy(n.ID), r.isInDoubt)
		omitted[n.ID] = isEmailInDoubt || hasFlowInDoubt || r.isOmittedAsResolved(n.ID, target)
	}
	// A flow that has failed only because of omitted jobs would just fail again. Calls have higher numbers than their flows.
	hasOmittedCall, hasRetriedCall := map[dag.ID]bool{}, map[dag.ID]bool{}
	for _, n := range slices.Backward(failures) {
		omitted[n.ID] = omitted[n.ID] || (hasOmittedCall[n.ID] && !hasRetriedCall[n.ID])
		switch flows := r.flowsRestartedBy(n.ID); {
		case len(flows) == 0:
		case omitted[n.ID]:
			hasOmittedCall[flows[0]] = true
		case n.Outcome == dag.Failed || r.sim.Node(flows[0]).Outcome == dag.Cancelled:
			hasRetriedCall[flows[0]] = true
		}
	}
	for _, n := range r.sim.Nodes() {
		isStopping := !n.IsBatch && n.State != dag.Ended && (n.Cancelled || n.Stopping) && !n.RetryOwed
		if isStopping && n.ID != target && (r.lastCancelOf(n.ID) > r.lastCancelOf(dag.Root) || r.isStillCancelled(n.ID)) {
			omitted[n.ID] = true // it is resolved once it has ended
		}
		if !isStopping && (n.IsBatch || !omitted[n.ID]) {
			continue
		}
		for id := range r.outwardsFrom(n.Batch) {
			// Inside a cancelled batch, only an omitted job or the audit shows that no retry has reverted the cancellation.
			if batch := r.sim.Node(id); batch.IsBatch && batch.Cancelled && r.wasCancelledItself(id, target) {
				omitted[id] = omitted[id] || !isStopping || !r.sim.Node(batch.Batch).Cancelled || (r.isStillCancelled(id) && !batch.Stopped)
			}
		}
	}
	return omitted
}

// lastCancelOf returns the order of the latest cancellation that names a node, or 0.
func (r *Run) lastCancelOf(id dag.ID) (order int) {
	for _, a := range r.jobs[id].audit {
		if a.kind == dag.Cancel {
			order = max(order, a.order)
		}
	}
	return order
}

// wasCancelledItself ignores the cancellation of the target, since that is what its retry is asked to revert.
func (r *Run) wasCancelledItself(id, target dag.ID) bool {
	return id != dag.Root && id != target && r.lastCancelOf(id) > 0
}

// isOmittedAsResolved reports whether a job is resolved, and the retry of the target does not ask for it nevertheless.
func (r *Run) isOmittedAsResolved(job, target dag.ID) bool {
	if f := r.jobs[job].flow; f != nil && f.mark.Mark == heddlev1.Mark_MARK_UNDO_FAILED {
		return false
	}
	var named []dag.ID
	if n := r.sim.Node(target); !n.IsBatch && !n.Flow {
		named = append(r.flowsRestartedBy(target), target)
	}
	if slices.Contains(named, job) {
		return false
	}
	restartsAnyway := false
	for id := range r.outwardsFrom(job) {
		restartsAnyway = restartsAnyway || slices.Contains(named, id)
		if (r.wasCancelledItself(id, target) && !restartsAnyway) || r.wasGivenUp(id, job) {
			return r.isResolved(job)
		}
	}
	return false
}

// omit keeps a retry or dismissal from repeating the omitted nodes. It reports whether there are any.
func (r *Run) omit(event *dag.Event, omitted map[dag.ID]bool) (hasAny bool) {
	except, noResume := map[dag.ID][]dag.ID{}, map[dag.ID][]dag.ID{}
	restarted := r.flowsRestartedBy(event.Node)
	for _, n := range r.sim.Nodes() {
		if !omitted[n.ID] || slices.Contains(restarted, n.ID) {
			continue
		}
		except[n.Batch] = append(except[n.Batch], n.ID)
		if n.Stopped && !n.IsBatch {
			noResume[n.Batch] = append(noResume[n.Batch], n.ID)
		}
	}
	event.Except, event.NoResume = except, noResume
	return len(except) > 0
}
