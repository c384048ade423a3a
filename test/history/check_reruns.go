package history

import (
	"maps"
	"slices"

	heddle "github.com/heddle-io/heddle/sdk"
)

// item returns the batch inside which a rerun with Only stays.
func (n *node) item() *node {
	if n.isBatch() {
		return n
	}
	return n.outer
}

// reachOf returns the nodes that a rerun repeats if it begins at some nodes.
func (c *checker) reachOf(only bool, starts ...*node) map[*node]bool {
	reached := map[*node]bool{}
	for _, start := range starts {
		within := c.nodes[rootNumber]
		if only {
			within = start.item()
		}
		maps.Copy(reached, c.downstreamWithin(within, start.contains))
		for _, n := range c.nodes {
			reached[n] = reached[n] || start.contains(n)
		}
	}
	return reached
}

// possibleStarts returns the node that a rerun names, or the jobs that its search finds if they have the right state.
func (c *checker) possibleStarts(m move) []*node {
	target := c.byNumber[m.target]
	if !m.isSearch() {
		return []*node{target}
	}
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool {
		return n.typ != typeJob || m.target != rootNumber && n.outer != target
	})
}

// selectedStarts is like possibleStarts, but omits what a search must omit.
func (c *checker) selectedStarts() []*node {
	return slices.DeleteFunc(c.possibleStarts(c.move), func(n *node) bool {
		hasState := n.before.outcome()&^heddle.Skipped != 0 && (c.filter.States == nil || slices.Contains(c.filter.States, n.before.state))
		return c.isSearch() && (!hasState || n.isReplaced || c.unstarted && c.isSparedByUnstarted(n))
	})
}

// isSparedByUnstarted reports whether a job, or one of its dependents, makes Unstarted omit it.
func (c *checker) isSparedByUnstarted(job *node) bool {
	isCancelled := func(n *node) bool { return n.isWork() && n.before.outcome() == heddle.Cancelled && !n.before.isStopped }
	dependents := c.dependentsOf(job, job.outer)
	if len(dependents)+len(job.additions) == 0 && !c.only {
		dependents = c.dependentsOf(job, c.nodes[rootNumber])
	}
	return isCancelled(job) || slices.ContainsFunc(dependents, func(n *node) bool { return n.hasEverStarted || isCancelled(n) })
}

// dependentsOf returns the nodes that follow a job inside a batch, and those that the job or they have added.
func (c *checker) dependentsOf(job, batch *node) []*node {
	reached := c.downstreamWithin(batch, job.is)
	reached[job] = true
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n == job || !n.isReachedBy(reached) })
}

// isReachedBy reports whether a rerun repeats or replaces the node.
func (n *node) isReachedBy(reached map[*node]bool) bool {
	return n != nil && n.before.state != "" && !n.isReplaced && (reached[n] || n.adder.isReachedBy(reached))
}

// readRerun handles an accepted rerun.
func (c *checker) readRerun() {
	selected := c.selectedStarts()
	c.repaired = slices.DeleteFunc(slices.Clone(selected), func(n *node) bool { return c.isSearch() && !n.wasReopened() })
	c.rerun = c.reachOf(c.only, c.repaired...)
	for _, n := range c.nodes {
		switch isReached := n.isReachedBy(c.rerun); {
		case n.isBatch():
		case !isReached && slices.Contains(selected, n) && !c.mayOmitStart(n):
			c.report(guaranteeRerun, n, "was selected, but is still %s", n.after.state)
		case isReached && n.isWork() && n.before.isActive() && n.hasStarted:
			c.report(guaranteeRerun, n, "is taken back although it has had an attempt")
		case !isReached && n.before.outcome()&(heddle.Succeeded|heddle.Failed) != 0 && n.isRepeated():
			c.report(guaranteeRerun, n, "is repeated although the rerun must not reach it")
		}
	}
	c.readRestart(c.rerun)
}

// mayOmitStart reports whether a rerun need not begin at a node.
func (c *checker) mayOmitStart(n *node) bool {
	if !n.before.isFinished() || !n.isReleased || n.mayBeInCancelledBatch() {
		return true
	}
	maySpare := func(m *node) bool {
		return m.hasEverStarted || m.typ == typeFlow && m.isReleased || m.isWork() && m.isDone() || m.before.outcome() == heddle.Cancelled
	}
	dependents := c.dependentsOf(n, n.item())
	if !c.only && !slices.ContainsFunc(dependents, func(m *node) bool { return m.adder == nil }) {
		dependents = c.dependentsOf(n, c.nodes[rootNumber])
	}
	return c.unstarted && (n.before.outcome() == heddle.Cancelled || slices.ContainsFunc(dependents, maySpare))
}

func (n *node) mayBeInCancelledBatch() bool {
	return n.outer.isWithin(func(b *node) bool { return b.mayBeCancelled })
}

// checkRerunRefusal requires that a refused rerun reaches a job in progress that has had an attempt, or a cancelled batch.
func (c *checker) checkRerunRefusal() {
	starts := c.selectedStarts()
	reached := c.reachOf(c.only, starts...)
	refuses := func(n *node) bool {
		isInProgress := n.isWork() && !n.before.isFinished() && (n.hasEverStarted || n.typ == typeFlow && n.isReleased)
		return n.isReachedBy(reached) && (isInProgress || n.mayBeInCancelledBatch())
	}
	starts = slices.DeleteFunc(starts, func(n *node) bool { return c.mayOmitStart(n) || n.before.outcome() == heddle.Skipped && !n.isDone() })
	if len(starts) > 0 && !slices.ContainsFunc(c.nodes, refuses) {
		c.report(guaranteeRerun, starts[0], "cannot be rerun")
	}
}

// ordersAsRetry reports whether the step is a repair after which later work waits, instead of being repeated.
func (c *checker) ordersAsRetry() bool {
	isInItem := func(n *node) bool { return n.item().number != rootNumber }
	return len(c.repaired) > 0 && (c.action != actRerun || c.only && slices.ContainsFunc(c.repaired, isInItem))
}
