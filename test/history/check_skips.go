package history

import (
	"slices"

	heddle "github.com/heddle-io/heddle/sdk"
)

// jobsToSkip returns the job that a skip names, or the failed jobs of the batch that it names.
func (c *checker) jobsToSkip(target *node) []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool {
		isFailedMember := target.contains(n) && n.before.outcome() == heddle.Failed && !n.isReplaced
		return n.isBatch() || n != target && !isFailedMember
	})
}

// readSkip handles an accepted skip. From then on, the other checks treat its jobs as if they had returned Skip.
func (c *checker) readSkip(target *node) {
	c.repaired = c.jobsToSkip(target)
	for _, n := range c.repaired {
		n.liftCancel()
		n.ending = skipped
		switch handler := c.owedHandlerOf(n); {
		case n.after.outcome() != heddle.Skipped:
			c.report(guaranteeSkip, n, "is %s after a skip", n.after.state)
		case n.producer:
			c.report(guaranteeSkip, n, "is skipped although it is a producer")
		case !c.names(n) && (n.cleanup || n.needsFailure()):
			c.report(guaranteeSkip, n, "cleans up or handles a failure, but is skipped without its own path")
		case handler != nil:
			c.report(guaranteeSkip, n, "is skipped while %s, which handles its failure, is %s", c.label(handler), handler.before.state)
		}
	}
}

// owedHandlerOf returns an unfinished or failed node that handles the failure of a job or of a batch around it, or nil.
func (c *checker) owedHandlerOf(job *node) *node {
	isSource := func(m *node) bool { return m.contains(job) && m.before.needsRepair() }
	for _, n := range c.nodes {
		isHandler := n.handlesFailureOf(isSource, anyNode)
		for i, parent := range n.parents { // a handler that has yet to begin
			on := n.edges[i].on
			isHandler = isHandler || n.quorum == len(n.edges) && isSource(parent) && on&heddle.Succeeded == 0 && on&parent.before.outcome() != 0
		}
		isSettled := func(b *node) bool { return !b.contains(job) && b.before.outcome()&^heddle.Failed != 0 }
		if isHandler && n.before.state != "" && !n.isReplaced && !n.isWithin(isSettled) {
			return n
		}
	}
	return nil
}

// checkSkipRefusal requires that one of the jobs has a reason, from the manual, for the refusal.
func (c *checker) checkSkipRefusal(target *node) {
	jobs := c.jobsToSkip(target)
	mayRefuse := func(n *node) bool {
		downstream := c.downstreamOf(n.is)
		mayBeOwed := func(m *node) bool {
			isOpen := m.before.outcome()&^heddle.Failed == 0
			return isOpen && downstream[m.origin()] && (m.isCleanup || m.mayHandleFailure())
		}
		needsOwnPath := n.isWithin(isCleanup) || n.isWithin((*node).needsFailure) || n.mayHandleFailure() || n.isWithin((*node).mayBeInBranch)
		return !n.before.needsRepair() || n.producer || n.mayRefuseRepair() ||
			!c.names(n) && needsOwnPath || slices.ContainsFunc(c.nodes, mayBeOwed)
	}
	if len(jobs) > 0 && !slices.ContainsFunc(jobs, mayRefuse) {
		c.report(guaranteeSkip, target, "cannot be skipped")
	}
}

func (n *node) mayBeInBranch() bool { return n.isInBranchOf(anyNode) }
