package history

import (
	"slices"

	heddle "github.com/heddle-io/heddle/sdk"
)

func countOutcomes(nodes []*node) heddle.Counts {
	by := map[heddle.Outcome]int64{}
	for _, n := range nodes {
		by[n.after.outcome()]++
	}
	return heddle.Counts{
		Total: int64(len(nodes)), Succeeded: by[heddle.Succeeded], Failed: by[heddle.Failed], Cancelled: by[heddle.Cancelled], Skipped: by[heddle.Skipped],
	}
}

// exceedsTolerance reports whether a producer, or too many other members of a batch, have one of some outcomes.
func (n *node) exceedsTolerance(outcomes heddle.Outcome) bool {
	count := 0
	for _, member := range n.inner {
		if member.isReplaced || member.after.outcome()&outcomes == 0 {
			continue
		}
		if member.producer {
			return true
		}
		count++
	}
	return count > n.tolerance
}

// allowedOutcomes returns the outcomes that the manual allows for a batch whose members have finished.
func (n *node) allowedOutcomes() (allowed heddle.Outcome) {
	isStopped := n.outer.isWithin(func(b *node) bool { return b.after.isStopped })
	if n.mayBeCancelled || isStopped {
		allowed |= heddle.Cancelled
	}
	if n.isWithin(isObsoleteBatch) {
		allowed |= heddle.Skipped
	}
	hasRun := func(m *node) bool {
		return !m.isReplaced && (m.after.outcome() != heddle.Skipped || m.ending == skipped)
	}
	switch {
	case n.exceedsTolerance(heddle.Failed):
		return allowed | heddle.Failed
	case n.exceedsTolerance(heddle.Failed | heddle.Cancelled):
		return allowed | heddle.Cancelled
	case !slices.ContainsFunc(n.inner, hasRun):
		return allowed | heddle.Skipped
	}
	return allowed | heddle.Succeeded
}

func (c *checker) checkBatch(n *node) {
	counts := countOutcomes(n.inner)
	switch {
	case counts != n.after.members:
		c.report(guaranteeCounts, n, "has the counts %+v, but its members are %+v", n.after.members, counts)
	case n.after.isFinished() && counts.Ended() < counts.Total:
		c.report(guaranteeCompletion, n, "has finished before its members")
	case !c.hasRaced && n.hasJustFinished() && n.after.outcome()&n.allowedOutcomes() == 0:
		c.report(guaranteeCounts, n, "is %s instead of %v", n.after.state, n.allowedOutcomes())
	}
}

// checkTotals compares the final status and AllResults with the history.
func (c *checker) checkTotals(h *history) {
	root := c.nodes[rootNumber]
	jobs := slices.DeleteFunc(slices.Clone(c.nodes), (*node).isBatch)
	if counts := countOutcomes(jobs); counts != h.status.Jobs {
		c.report(guaranteeCounts, root, "has the counts %+v, but its jobs are %+v", h.status.Jobs, counts)
	}
	if !c.hasRaced && h.status.Outcome()&root.allowedOutcomes() == 0 {
		c.report(guaranteeCounts, root, "is %s instead of %v", h.status.State, root.allowedOutcomes())
	}
	for _, n := range jobs {
		member, isListed := h.results[n.number]
		if isListed != (n.typ == typeJob && !n.producer && !n.isReplaced) {
			c.report(guaranteeCounts, n, "is in AllResults: %t", isListed)
		} else if isListed && (member.Outcome != n.after.outcome() || n.ending == succeeded && member.Value != n.result) {
			c.report(guaranteeCounts, n, "is %v with %d in AllResults, but %s with %d", member.Outcome, member.Value, n.after.state, n.result)
		}
	}
}
