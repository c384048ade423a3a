package history

import (
	"slices"

	heddle "github.com/heddle-io/heddle/sdk"
)

// readRecommended checks what the recommended repair has selected, also if it was refused. It permits no repetition
// and lifts no cancel, so the other checks report a repeated success or step, and cancelled work that starts.
func (c *checker) readRecommended() {
	for _, n := range c.nodes {
		if n.isBatch() || !n.before.needsRepair() {
			continue
		}
		reason := c.reasonToOmit(n)
		switch {
		case reason != "" && n.isRepeated():
			c.report(guaranteeRecommended, n, "is retried although it %s", reason)
		case reason != "" || n.before.outcome() != heddle.Failed:
		case n.wasReopened():
			c.repaired = append(c.repaired, n)
		case !n.isTolerated(c.holdsBackWork) && !n.mayRefuseRepair() && !n.hasBeenInDoubt:
			c.report(guaranteeRecommended, n, "is not retried although its failure counts")
		}
	}
}

// reasonToOmit says why the recommended repair must not repeat a failed or cancelled job. It is empty if it may.
func (c *checker) reasonToOmit(n *node) string {
	switch {
	case n.isInDoubt && n.ending == failed:
		return "may have been delivered"
	case n.isResolved:
		return "is resolved"
	case n.isCancelled:
		return "was cancelled"
	case n.before.outcome() == heddle.Failed && n.isTolerated((*node).mayHold):
		return "is tolerated"
	}
	return ""
}

func (n *node) mayHold() bool { return n.hold && !n.isGivenUp }

// holdsBackWork reports whether another node is waiting for the decision on a failure.
func (c *checker) holdsBackWork(n *node) bool {
	return n.mayHold() && n.before.outcome() == heddle.Failed && slices.ContainsFunc(c.nodes, func(child *node) bool {
		i := slices.Index(child.parents, n)
		return i >= 0 && !acceptsFailure(child.edges[i]) && child.before.state == heddle.StateBlocked
	})
}

// isTolerated follows a failure outwards until a batch tolerates it. No batch tolerates a cleanup, a failure branch or a hold.
func (n *node) isTolerated(isOnHold func(*node) bool) bool {
	if n.outer == nil || n.isCleanup || isOnHold(n) || n.needsFailure() {
		return false
	}
	return n.outer.tolerates(n) || n.outer.isTolerated(isOnHold)
}

// tolerates reports whether a batch had succeeded before the step, or still could despite the failure of a member.
func (n *node) tolerates(member *node) bool {
	if n.before.outcome() != 0 {
		return !n.before.needsRepair()
	}
	failures := 0
	for _, m := range n.inner {
		if m == member || m.before.needsRepair() {
			failures++
		}
	}
	return !member.producer && failures <= n.tolerance
}

// needsFailure reports whether the node's edges would skip it in a run without failures.
func (n *node) needsFailure() bool {
	met := 0
	for i, parent := range n.parents {
		outcome := heddle.Succeeded
		if parent.isWithin(func(m *node) bool { return !m.contains(n) && m.needsFailure() }) {
			outcome = heddle.Skipped
		}
		if n.edges[i].on&outcome != 0 {
			met++
		}
	}
	return met < n.quorum
}

// resolveFailures notes that an operator has given up or cancelled the node.
func (n *node) resolveFailures() {
	n.isResolved = n.isResolved || n.before.outcome() == heddle.Failed
	for _, member := range n.inner {
		member.resolveFailures()
	}
}
