package history

import (
	"slices"
	"strings"

	heddle "github.com/heddle-io/heddle/sdk"
)

// The rules in this file need only the listings, the handlers' events and the commands, so they also hold after a race.

// tinyAddedWaiterLimit is how many added jobs can wait for a repair on an engine with tiny thresholds.
const tinyAddedWaiterLimit = 2

// branchState is what the rules about failure branches remember of a node.
type branchState struct {
	// hasBeenActive is set once the node has been active, until a command may have restarted it from scratch.
	hasBeenActive bool
	// hasStoredStep is like hasBeenActive, for a stored step. No command resets mayHaveStoredStep.
	hasStoredStep, mayHaveStoredStep bool
	// isRepairedPlainly is set if the latest repair of the node had no Despite.
	isRepairedPlainly bool
	// wasNamed is like isNamed, but only another repair of the failure that the node handles resets it.
	wasNamed bool
}

// checkFailureBranches checks that a repair and the handling of its failure exclude each other, and that each refusal has a cause.
func (c *checker) checkFailureBranches() {
	if c.conflict != "" && c.action == c.request.action {
		c.checkConflict()
	}
	repairs := slices.DeleteFunc(c.acceptedCommands(), func(m move) bool { return !m.action.repairsFailures() && m.action != actRerun })
	var despite []string
	for _, m := range repairs {
		despite = append(despite, m.despite...)
	}
	reruns := slices.ContainsFunc(repairs, func(m move) bool { return m.action == actRerun })
	isRepair := len(repairs) > 0 && !reruns
	if isRepair {
		onlyDismisses := !slices.ContainsFunc(repairs, func(m move) bool { return m.action != actDismiss })
		c.checkAcceptedRepair(despite, onlyDismisses)
	}
	isPlain := len(repairs) > 0 && !reruns && len(despite) == 0
	for _, n := range c.nodes {
		switch {
		case c.action == actRace && c.endings[n.number] == failed && n.typ == typeJob && !n.after.isFinished():
			n.isRepairedPlainly = isPlain // it has failed and was repaired within the race
		case n.wasReopened():
			n.isRepairedPlainly = isPlain && isRepair && n.losesFailure()
		case c.action == actRace && len(repairs) > 0 && !isPlain:
			n.isRepairedPlainly = false
		}
	}
	c.readBranchProgress(repairs)
	c.checkPlainRepairs()
}

// losesFailure reports whether the node had finished without success, and now runs again or counts as succeeded.
func (n *node) losesFailure() bool {
	return n.before.outcome()&heddle.NotSucceeded != 0 && n.after.outcome()&heddle.NotSucceeded == 0
}

// handlesFailureOf reports whether a node has been reached because a source did not succeed, and a run without failures
// would not reach it. The branch continues only through the nodes that pass.
func (n *node) handlesFailureOf(isSource, passes func(*node) bool) bool {
	if n == nil || !n.hasBeenActive || !passes(n) {
		return false
	}
	isInBranch := func(m *node) bool { return m.handlesFailureOf(isSource, passes) }
	follows, metWithoutFailures := false, 0
	for i, parent := range n.parents {
		on := n.edges[i].on
		hasFired := n.quorum == len(n.edges) || on&parent.before.outcome() != 0
		switch {
		case on&heddle.Succeeded == 0 && isSource(parent) && hasFired, on&heddle.Skipped == 0 && isInBranch(parent):
			follows = true
		case on&(heddle.Succeeded|heddle.Skipped) != 0:
			metWithoutFailures++
		}
	}
	return (follows && metWithoutFailures < n.quorum) || isInBranch(n.adder) || isInBranch(n.outer)
}

// mayHandleFailure is a generous handlesFailureOf, for any node that had not succeeded before the step.
func (n *node) mayHandleFailure() bool {
	if n == nil {
		return false
	}
	for i, parent := range n.parents {
		on := n.edges[i].on
		if (on&heddle.Succeeded == 0 && parent.before.outcome()&heddle.NotSucceeded != 0) || (on&heddle.Skipped == 0 && parent.mayHandleFailure()) {
			return true
		}
	}
	return n.adder.mayHandleFailure() || n.outer.mayHandleFailure()
}

// checkAcceptedRepair checks that Despite names all work of the failure branch, and that none of it has to continue.
// It considers only what the history shows to have been so throughout the step, whenever the engine decided.
func (c *checker) checkAcceptedRepair(despite []string, isDismissal bool) {
	for _, n := range c.nodes {
		if !n.isWork() || n.before.isReplaced || !n.handlesFailureOf((*node).losesFailure, anyNode) {
			continue
		}
		isRunning := n.before.isRunning() && c.endings[n.number] == ""
		switch {
		case isRunning && (n.typ == typeFlow || isDismissal):
			c.report(guaranteeConflict, n, "continues beside the repair of the failure that it handles")
		case n.isAcceptedBy(despite):
		case isRunning || n.before.outcome() == heddle.Succeeded || n.hasStoredStep:
			c.report(guaranteeConflict, n, "is running or has done work, but its failure was repaired with Despite %q", despite)
		case c.hasRaced, slices.Contains(c.pending, n) && c.request.asksForResolved(n): // it is retried after the trial
		case n.isGivenUpAlone && n.before.outcome() == heddle.Failed && !n.wasReopened():
			c.report(guaranteeConflict, n, "was done by hand, but its failure was repaired with Despite %q", despite)
		}
	}
}

// isAcceptedBy reports whether Despite has the name or kind of a job, or the name of a batch of a failure branch around it.
func (n *node) isAcceptedBy(despite []string) bool {
	kind := jobKind.Name()
	if n.typ == typeFlow {
		kind = flowKind.Name()
	}
	return slices.ContainsFunc(despite, func(name string) bool {
		name, _, _ = strings.Cut(name, "~") // the name of a replaced node ends with its number
		isChildKind := n.typ == typeFlow && name == childKind.Name()
		return strings.HasSuffix(name, kind) || isChildKind || n.isWithin(func(m *node) bool { return m.name == name && m.mayHandleFailure() })
	})
}

func (c *checker) readBranchProgress(repairs []move) {
	for _, e := range c.events {
		if n := c.byNumber[e.node]; n != nil && e.typ == ranStep {
			n.hasStoredStep, n.mayHaveStoredStep = true, true
		}
	}
	for _, m := range repairs {
		var reached map[*node]bool
		switch m.action {
		case actRerun:
			reached = c.reachOf(m.only, c.possibleStarts(m)...)
		case actDownstream:
			reached = c.downstreamOf(c.byNumber[m.target].contains)
		}
		for _, n := range c.nodes {
			if reached[n] {
				n.hasBeenActive, n.hasStoredStep = false, false
			}
		}
	}
	for _, n := range c.nodes {
		n.hasBeenActive = n.hasBeenActive || n.after.isActive() || (c.hasJustElapsed(n) && !c.hasRaced)
	}
}

// checkPlainRepairs checks that, without Despite, only cleanup runs beside a repair or after its success, unless a later command names it.
func (c *checker) checkPlainRepairs() {
	for _, n := range c.nodes {
		n.wasNamed = n.isNamed || (n.wasNamed && !n.handlesFailureOf((*node).losesFailure, anyNode))
	}
	isSource := func(m *node) bool { return m.isRepairedPlainly && m.after.outcome()&heddle.NotSucceeded == 0 }
	isBound := func(m *node) bool { return !m.wasNamed && !m.joinsRemainingFailures() }
	for _, n := range c.nodes {
		if n.isWork() && n.after.isRunning() && !n.after.isReplaced && !n.isWithin(isCleanup) && n.handlesFailureOf(isSource, isBound) {
			c.report(guaranteeConflict, n, "is running, but the failure that it handles was repaired without Despite")
		}
	}
}

// joinsRemainingFailures reports whether a join has enough parents whose failures no repair has taken back.
func (n *node) joinsRemainingFailures() bool {
	met := 0
	for i, parent := range n.parents {
		if parent.after.needsRepair() && parent.after.outcome()&n.edges[i].on != 0 {
			met++
		}
	}
	return n.quorum < len(n.edges) && met >= n.quorum
}

// checkConflict checks that a refusal has changed nothing, and that the run has its cause.
func (c *checker) checkConflict() {
	root := c.nodes[rootNumber]
	for _, n := range c.nodes {
		if n.before != n.after {
			c.report(guaranteeConflict, n, "has changed from %s to %s, although the repair was refused", n.before.state, n.after.state)
		}
	}
	if len(c.events) > 0 {
		c.report(guaranteeConflict, root, "has handlers that act, although the repair was refused")
	}
	if !c.hasCauseOfConflict() {
		c.report(guaranteeConflict, root, "has no reason for the refusal that %s, with the names %q", c.conflict, c.missing)
	}
}

func (c *checker) hasCauseOfConflict() bool {
	branch := slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return !n.isWork() || !n.mayHandleFailure() })
	switch c.conflict {
	case branchHasRun:
		// Once anything in a branch has begun, even a wait, its other jobs may be the rest of a chain, and so run first.
		hasBegun := slices.ContainsFunc(c.nodes, func(n *node) bool { return n.mayHandleFailure() && (n.mayHaveDoneWork() || c.runsBesideDismissal(n)) })
		isNeedless := func(name string) bool {
			return slices.Contains(c.despite, name) || !hasBegun || !slices.ContainsFunc(branch, func(n *node) bool { return n.isAcceptedBy([]string{name}) })
		}
		return len(c.missing) > 0 && !slices.ContainsFunc(c.missing, isNeedless)
	case branchContinues:
		return slices.ContainsFunc(branch, func(n *node) bool {
			return (n.typ == typeFlow && n.before.isActive()) || (c.action == actDismiss && n.before.isRunning())
		})
	case trialNotIsolated:
		return c.tryFirst > 0 && slices.ContainsFunc(c.nodes, func(n *node) bool { return n.failFast || n.typ == typeFlow })
	}
	added := slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n.adder == nil || n.before.outcome() == heddle.Succeeded })
	return c.writes == inChunks && len(added) > tinyAddedWaiterLimit
}

// runsBesideDismissal reports whether a job is active, and handles the failure of a batch that a dismissal leaves failed.
func (c *checker) runsBesideDismissal(n *node) bool {
	target := c.byNumber[c.target]
	staysFailed := func(b *node) bool {
		return b.contains(target) && b.has(func(m *node) bool { return m != target && !m.isBatch() && m.before.needsRepair() })
	}
	return c.action == actDismiss && n.isWork() && n.before.isActive() && n.handlesFailureOf(staysFailed, anyNode)
}

// mayHaveDoneWork is false for a job that has not started, or has only failed.
func (n *node) mayHaveDoneWork() bool {
	isDoneByHand := n.before.outcome() == heddle.Failed && n.isWithin(func(m *node) bool { return m.wasGivenUp })
	// A flow that was cancelled during its call has a compensation status, because the call may have done its work.
	hasChildWorked := n.typ == typeFlow && (n.ending == succeeded || n.hasEverStarted && n.before.outcome() == heddle.Cancelled)
	return n.before.isRunning() || n.before.outcome() == heddle.Succeeded || n.mayHaveStoredStep || isDoneByHand || hasChildWorked
}
