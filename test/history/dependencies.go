package history

import (
	"slices"

	heddle "github.com/heddle-io/heddle/sdk"
)

// view selects one of the listings around the current step.
type view func(*node) listedNode

func beforeCommand(n *node) listedNode { return n.atCommand }

func afterStep(n *node) listedNode { return n.after }

// countEdges returns how many of a node's conditions are met, and how many may yet be met.
func (n *node) countEdges(at view) (met, open int) {
	for i, parent := range n.parents {
		switch outcome := at(parent).outcome(); {
		case at(parent).isOnTrial:
			open++
		case outcome&n.edges[i].on != 0:
			met++
		case outcome == 0, outcome == heddle.Failed && parent.hold && !parent.isGivenUp:
			open++
		}
	}
	return met, open
}

func (n *node) isSatisfied(at view) bool {
	met, _ := n.countEdges(at)
	return met >= n.quorum
}

// unmetParents returns the parents whose outcomes do not meet the node's conditions after the step.
func (n *node) unmetParents() (unmet []*node) {
	for i, parent := range n.parents {
		if parent.after.outcome()&n.edges[i].on == 0 {
			unmet = append(unmet, parent)
		}
	}
	return unmet
}

// isRuledOut reports whether only a repair could still satisfy the node's conditions. A hold covers only its own
// node's failure, so another failed dependency rules the node out.
func (n *node) isRuledOut(at view) bool {
	met, open := n.countEdges(at)
	return met+open < n.quorum
}

// isWorking reports whether a job or flow is running, or will run without any other node.
func (n *node) isWorking() bool { return n.isWork() && n.after.isActive() && !n.isReplaced }

// has reports whether the node, or any node inside it, matches.
func (n *node) has(matches func(*node) bool) bool {
	return matches(n) || slices.ContainsFunc(n.inner, func(member *node) bool { return member.has(matches) })
}

// isWithin reports whether the node, or any batch around it, matches.
func (n *node) isWithin(matches func(*node) bool) bool {
	return n != nil && (matches(n) || n.outer.isWithin(matches))
}

// findUpstream returns a matching node upstream of n, or nil. It follows edges and batches backwards, also through finished
// nodes. It omits the parents that a join does not need, and those of n's own batches, which have their own check.
func (n *node) findUpstream(matches func(*node) bool) *node { return n.search(matches, anyNode, true) }

// findDirectlyUpstream is like findUpstream, but does not lead from a single member to the dependencies of its batch.
func (n *node) findDirectlyUpstream(matches func(*node) bool) *node {
	return n.search(matches, anyNode, false)
}

// parentsSeenFrom returns the parents of a node, and those of the batches around it that do not contain the viewer.
func (n *node) parentsSeenFrom(viewer *node) []*node {
	if n.outer == nil || n.outer.contains(viewer) {
		return n.parents
	}
	return slices.Concat(n.parents, n.outer.parentsSeenFrom(viewer))
}

// origin returns the submitted job that has added the node, directly or not, or else the node itself.
func (n *node) origin() *node {
	if n.adder == nil {
		return n
	}
	return n.adder.origin()
}

func anyNode(*node) bool { return true }

// search finds a matching node upstream. It continues only through the nodes that pass.
func (n *node) search(matches, passes func(*node) bool, leavesMembers bool) *node {
	var beforeStart, upToEnd func(*node) *node
	beforeStart = func(m *node) (found *node) {
		unaffected, isSatisfied := 0, m.isSatisfied(afterStep)
		var unneeded []*node
		if isSatisfied {
			unneeded = m.unmetParents()
		} else if m.after.isFinished() { // a repair has reopened a parent that the node had needed
			unneeded = m.unneeded
		}
		for _, parent := range m.parents {
			if slices.Contains(unneeded, parent) {
				continue
			}
			if match := upToEnd(parent); match != nil {
				found = match
			} else {
				unaffected++
			}
		}
		if found != nil && (!isSatisfied || unaffected < m.quorum) {
			return found
		}
		if !leavesMembers || m.outer == nil || m.outer.contains(n) {
			return nil
		}
		return beforeStart(m.outer)
	}
	upToEnd = func(m *node) *node {
		if matches(m) {
			return m
		}
		for _, member := range m.inner {
			if match := upToEnd(member); match != nil {
				return match
			}
		}
		if !passes(m) {
			return nil
		}
		return beforeStart(m)
	}
	return beforeStart(n)
}

// downstreamOf returns the nodes that depend on any of the sources, directly or through other nodes and batches.
func (c *checker) downstreamOf(isSource func(*node) bool) map[*node]bool {
	return c.downstreamWithin(c.nodes[rootNumber], isSource)
}

// downstreamWithin is like downstreamOf, but never leaves a batch.
func (c *checker) downstreamWithin(batch *node, isSource func(*node) bool) map[*node]bool {
	reached := map[*node]bool{}
	isAffected := func(parent *node) bool { return parent.has(func(n *node) bool { return reached[n] || isSource(n) }) }
	for size := -1; size != len(reached); {
		size = len(reached)
		for _, n := range c.nodes {
			if batch.contains(n.outer) && (reached[n.outer] || slices.ContainsFunc(n.parents, isAffected)) {
				reached[n] = true
			}
		}
	}
	return reached
}
