package history

import (
	"cmp"
	"slices"

	heddle "github.com/heddle-io/heddle/sdk"
)

// checkOutcomes checks that each listed state has a cause in the history.
func (c *checker) checkOutcomes() {
	for _, n := range c.nodes[1:] {
		if n.isHandlerRunning && !n.after.isRunning() {
			c.report(guaranteeCompletion, n, "is %s while its handler is running", n.after.state)
		}
		if n.isReplaced != n.after.isReplaced && !n.isHandlerRunning {
			c.report(guaranteeNoLostWork, n, "is listed with replaced=%t", n.after.isReplaced)
		}
		if n.isReplaced {
			continue
		}
		if n.isBatch() {
			c.checkBatch(n)
			c.checkStoppedMembers(n)
		} else {
			c.checkJobOutcome(n)
		}
		if n.after.outcome() == heddle.Skipped && !n.isBatch() && !c.mayBeSkipped(n) {
			c.report(guaranteeNoLostWork, n, "is skipped although its conditions can be met")
		}
		if n.after.outcome() == heddle.Cancelled && n.hasJustFinished() && !n.mayBeCancelled && !n.isBatch() && !n.stopsInObsoleteBatch() && !n.stopsInDoubt() {
			c.checkStop(n)
		}
	}
}

// stopsInObsoleteBatch reports whether a job was stopping in an obsolete batch. A retry can miss such a job, which is
// an open bug in docs/known-issues.md.
func (n *node) stopsInObsoleteBatch() bool {
	return n.before.isStopping && !n.before.isStopped && n.outer.isWithin(isObsoleteBatch)
}

// stopsInDoubt reports whether a stopping email may have been delivered. An earlier retry then does not restart it.
func (n *node) stopsInDoubt() bool { return n.before.isStopping && n.hasBeenInDoubt }

func (c *checker) checkJobOutcome(n *node) {
	outcome := n.after.outcome()
	isWrong := outcome == heddle.Succeeded && n.ending != succeeded ||
		outcome == heddle.Failed && n.ending != failed && n.ending != backedOff
	if n.typ != typeFlow { // a flow can be paused or cancelled after its child has returned
		isWrong = isWrong || n.ending == succeeded && outcome != heddle.Succeeded || n.ending == skipped && outcome != heddle.Skipped ||
			n.ending == failed && c.endings[n.number] == failed && outcome != heddle.Failed
	}
	if isWrong {
		c.report(guaranteeCounts, n, "is %s, but its last event is %q", n.after.state, n.ending)
	}
}

func (c *checker) mayBeSkipped(n *node) bool {
	isObsolete := n.isObsolete(afterStep) && !n.followsNamedJob() || n.outer.isWithin(isObsoleteBatch)
	// A later repair does not revive a step whose own parents have kept their outcomes.
	wasObsolete := !n.hasChanged() && n.isInBranchOf(func(m *node) bool { return m.wasRepaired }) &&
		!n.isWithin(func(m *node) bool { return slices.ContainsFunc(m.parents, (*node).isRepeated) })
	// A node that has followed an early cancel may run, but it lies in the branch of the cancelled job too.
	isObsolete = isObsolete || slices.ContainsFunc(n.parents, func(m *node) bool { return n.followedEarlyCancelOf(m) && m.isObsolete(afterStep) })
	return n.ending == skipped || isObsolete || wasObsolete || n.isUnderCancel() || c.mayHaveLostRace(n)
}

// followsNamedJob reports whether the current step has let an obsolete chain, which a repair has named, advance to n.
func (n *node) followsNamedJob() bool {
	isFixed := func(m *node) bool { return m.isFixed(afterStep) }
	isNext := !n.isReleased && !n.isNamed && n.isSatisfied(afterStep) && slices.ContainsFunc(n.parents, (*node).hasJustFinished)
	return isNext && n.findUpstream(isNamed) != nil && !n.isBoundBy(isFixed)
}

// checkStoppedMembers checks that the skip of an obsolete batch covers the members that FailFast had stopped.
func (c *checker) checkStoppedMembers(batch *node) {
	if !batch.failFast || !batch.hasJustFinished() || !batch.isObsolete(afterStep) || batch.isWithin(isNamed) || batch.after.outcome() == heddle.Failed {
		return
	}
	hasOtherCause := func(m *node) bool {
		return m.mayBeCancelled || m.hasBeenInDoubt || (m != batch && m.contains(batch) && m.failFast && m.after.isStopped)
	}
	for _, n := range batch.inner {
		if !n.isBatch() && !n.isReplaced && n.after.outcome() == heddle.Cancelled && !n.isWithin(hasOtherCause) {
			c.report(guaranteeCounts, n, "is still cancelled although its obsolete batch was skipped")
		}
	}
}

// mayHaveLostRace reports whether a node is a wait whose children could all continue without it.
func (c *checker) mayHaveLostRace(n *node) bool {
	children := slices.DeleteFunc(slices.Clone(c.nodes), func(child *node) bool { return !slices.Contains(child.parents, n) })
	return n.isWait() && len(children) > 0 && !slices.ContainsFunc(children, func(child *node) bool {
		return child.quorum == len(child.edges) && !c.mayHaveLostRace(child)
	})
}

// checkStop checks a job that was cancelled without an operator. Only FailFast may do that.
func (c *checker) checkStop(n *node) {
	var broken guarantee
	for member := n; member.outer != nil; member = member.outer {
		switch {
		case member.isCleanup:
			broken = cmp.Or(broken, guaranteeCleanup)
		case !member.outer.failFast || !member.outer.exceedsTolerance(heddle.Failed):
		case member.isFailureBranch():
			broken = cmp.Or(broken, guaranteeFailureBranch)
		case n.wasReopened() && member.outer.before.isStopped && !slices.ContainsFunc(member.outer.inner, (*node).hasJustFailed):
			c.report(guaranteeNoLostWork, n, "is stopped again after a repair, although no further member of %s has failed", c.label(member.outer))
			return
		default:
			return
		}
	}
	c.report(cmp.Or(broken, guaranteeNoLostWork), n, "is cancelled, but no operator cancelled it and FailFast may not stop it")
}

// isFailureBranch reports whether a node can run only after the failure of a member of its batch that has failed or is running.
func (n *node) isFailureBranch() bool {
	if n.adder != nil {
		return n.adder.isFailureBranch()
	}
	for i, parent := range n.parents {
		on, outcome := n.edges[i].on, parent.after.outcome()
		hasFailedOrMay := outcome == heddle.Failed || parent.before.isRunning() && parent.after.isRunning()
		begins := on&heddle.Succeeded == 0 && on&heddle.Failed != 0 && hasFailedOrMay
		continues := on == heddle.Succeeded && outcome&^heddle.Succeeded == 0 && parent.isFailureBranch()
		if parent.outer != n.outer || !begins && !continues {
			return false
		}
	}
	return len(n.parents) > 0
}
