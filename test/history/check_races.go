package history

import (
	"slices"

	heddle "github.com/heddle-io/heddle/sdk"
)

// checkInAnyOrder checks a race, or a step after one. Its rules hold in whichever order the engine has processed the
// commands, reports and chunks.
func (c *checker) checkInAnyOrder(wasPaused bool) {
	commands := c.acceptedCommands()
	for _, command := range commands {
		c.permit(command)
	}
	c.checkEventsInAnyOrder(wasPaused, commands)
	if len(commands) > 0 {
		c.checkLastCommand(commands[len(commands)-1])
	}
	for _, n := range c.nodes[1:] {
		c.checkState(n)
	}
	c.checkRunIsOpenForAReason()
}

// permit notes what a command may have changed.
func (c *checker) permit(command move) {
	target := c.byNumber[command.target]
	for _, n := range c.nodes {
		isRepair := command.action.repairsFailures() && !command.action.isRecommended()
		n.isNamed = n.isNamed || (isRepair && n.has(command.names))
	}
	switch command.action {
	case actRerun, actDownstream:
		starts := c.possibleStarts(command)
		reached := c.reachOf(command.only, starts...)
		for _, n := range c.nodes {
			n.mayRepeat = n.mayRepeat || reached[n]
			n.isNamed = n.isNamed || (command.action == actRerun && (reached[n] || slices.ContainsFunc(starts, n.contains)))
		}
	case actDismiss:
		for _, n := range c.nodes {
			if n.spec == target.spec && !command.skips { // the path may now name a replacement
				n.mayBeDismissed, n.dismissedWith = true, command.resultOfDismissal()
			}
		}
	}
}

func (c *checker) checkEventsInAnyOrder(wasPaused bool, commands []move) {
	pauses := slices.ContainsFunc(commands, func(m move) bool { return m.action == actPause })
	for _, e := range c.events {
		n := c.byNumber[e.node]
		switch {
		case n == nil:
			c.report(guaranteeCounts, c.nodes[rootNumber], "does not list node %d, which %s", e.node, e.typ)
		case e.typ == started:
			isLate := c.action == actRace && n.typ == typeJob && !slices.Contains(c.dispatched, n.number)
			switch {
			case n.isHandlerRunning:
				c.report(guaranteeOnce, n, "overlaps itself")
			case n.ending == succeeded && !n.mayRepeat:
				c.report(guaranteeOnce, n, "starts again although it is done")
			case n.before.isReplaced, n.after.isReplaced && isLate:
				c.report(guaranteeNoLostWork, n, "starts although it was replaced")
			case n.after.isStopping && isLate && !slices.ContainsFunc(c.nodes, isStoppedByFailFast):
				c.report(guaranteeCancel, n, "starts after its cancel has returned")
			case c.endsPaused && (isLate || wasPaused && !pauses):
				c.report(guaranteeCancel, n, "starts although the run is paused")
			}
			n.isHandlerRunning, n.mayRepeat, n.ending = true, false, ""
		case e.typ != ranStep && e.typ != added:
			n.isHandlerRunning, n.ending, n.result = false, e.typ, e.attempt
		}
	}
}

func isStoppedByFailFast(n *node) bool { return n.after.isStopped }

// checkLastCommand checks that no earlier command has overridden the last one, and that the last one has missed nothing.
func (c *checker) checkLastCommand(command move) {
	target := c.byNumber[command.target]
	for _, n := range c.nodes {
		if n.isBatch() || n.typ == typeFlow || n.after.isReplaced || n.before.state == "" {
			continue
		}
		switch command.action {
		case actCancel, actCancelFilter:
			if command.cancels(target, n) && !n.after.isFinished() && !n.after.isStopping {
				c.report(guaranteeCancel, n, "is %s after a cancel", n.after.state)
			}
		case actRetry, actDownstream, actRerun:
			// A report can arrive after the command, and a batch with dependencies can be obsolete.
			mayBeObsolete := n.outer.isWithin(func(b *node) bool { return len(b.edges) > 0 })
			isCovered := target.contains(n) && !command.isSearch() && (command.action == actRerun || !command.mayOmit(n))
			if isCovered && n.after.needsRepair() && len(c.endings) == 0 && !mayBeObsolete {
				c.report(guaranteeNoLostWork, n, "is %s after a %s", n.after.state, command.action)
			}
		}
	}
}

// cancels reports whether a cancellation of target certainly covers a job or wait.
func (m move) cancels(target, n *node) bool {
	mayBeCleanup := n.isWithin(func(b *node) bool { return b.origin().cleanup })
	if m.action == actCancelFilter {
		return n.typ == typeJob && !mayBeCleanup && (target.number == rootNumber || n.outer == target)
	}
	return n == target || target.contains(n) && !mayBeCleanup
}

// checkState checks the listed state of a node against its handler and its members.
func (c *checker) checkState(n *node) {
	n.isReplaced = n.after.isReplaced
	hasSucceeded := n.after.outcome() == heddle.Succeeded
	if hasSucceeded && n.ending != succeeded && n.mayBeDismissed {
		n.ending, n.result = succeeded, n.dismissedWith
	}
	if !hasSucceeded && n.ending == succeeded && n.mayRepeat {
		n.ending = ""
	}
	switch {
	case n.isReplaced:
	case n.isBatch():
		c.checkBatch(n)
		c.checkConcurrency(n)
	case n.isHandlerRunning && !n.after.isRunning():
		c.report(guaranteeCompletion, n, "is %s while its handler is running", n.after.state)
	case n.typ == typeJob && hasSucceeded != (n.ending == succeeded):
		c.report(guaranteeCounts, n, "is %s, but its last event is %q", n.after.state, n.ending)
	}
}
