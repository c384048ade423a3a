package history

import heddle "github.com/heddle-io/heddle/sdk"

// readCommand notes what the step's command permits and forbids from now on, and checks its immediate effect.
func (c *checker) readCommand() {
	target := c.byNumber[c.target]
	if c.nodes[rootNumber].before.isFinished() {
		c.isPaused = false
	}
	c.repaired, c.rerun = nil, nil
	switch {
	case c.conflict != "":
		c.pending = nil
		if c.action.repairsFailures() || c.action == actRerun {
			return
		}
	case c.action.isRecommended():
		c.readRecommended()
	case c.action.hasSelection():
		c.readSelection()
	case c.refusal != nil && c.action == actRerun:
		c.checkRerunRefusal()
	case c.refusal != nil && c.skips:
		c.checkSkipRefusal(target)
		return
	case c.refusal != nil:
		c.checkRefusal(target)
		return
	case c.action == actRerun:
		c.readRerun()
	case c.skips:
		c.readSkip(target)
		return
	case c.action.isRepair():
		c.repaired = []*node{target}
	}
	switch c.action {
	case actPause, actResume:
		c.isPaused = c.action == actPause
	case actGiveUp:
		target.isGivenUp = true
		target.resolveFailures()
	case actSignal:
		target.ending = succeeded
	case actReject:
		target.ending = failed
	case actRunNow:
		target.isDelayOver = true
	case actCancel:
		c.isPaused = c.isPaused && c.target != rootNumber
		c.readCancel(target, true)
		if c.target != rootNumber {
			target.resolveFailures()
		}
	case actDismiss:
		target.liftCancel()
		target.ending, target.result = succeeded, c.resultOfDismissal()
	case actRetry:
		c.readRetry(target)
	case actDownstream:
		c.readDownstream(target)
	}
}

func (n *node) liftCancel() { n.isCancelled, n.mayBeCancelled = false, false }

func (c *checker) readCancel(n *node, isCertain bool) {
	if n.before.isFinished() || n.before.state == "" {
		return
	}
	n.mayBeCancelled = true
	n.isCancelled = n.isCancelled || isCertain
	if isCertain && !n.isBatch() && n.typ != typeFlow && !n.after.isFinished() && !n.after.isStopping {
		c.report(guaranteeCancel, n, "is %s after a cancel", n.after.state)
	}
	for _, member := range n.inner {
		if !member.isCleanup {
			c.readCancel(member, isCertain)
		} else if !n.before.isRunning() {
			c.readCancel(member, false)
		}
	}
}

// isUnderCancel reports whether a batch around the node is cancelled, and does not spare it as cleanup.
func (n *node) isUnderCancel() bool {
	if n.outer == nil || n.isCleanup && n.outer.isReleased {
		return false
	}
	return n.outer.mayBeCancelled || n.outer.isUnderCancel()
}

func (c *checker) readRetry(target *node) {
	for _, n := range c.nodes {
		if !target.contains(n) || c.isOmitted(n) {
			continue
		}
		if n.before.isStopping && c.request.mayOmit(n) { // only its end will show whether it was omitted
			n.isCancelled = n.isCancelled && n.wasCancelled && !c.request.asksForResolved(n)
			continue
		}
		n.liftCancel()
		isOnlyOwed := !n.isBatch() && n.after.isStopping // another cancel can still withdraw the retry
		n.wasCancelled = n.wasCancelled && (isOnlyOwed || n.isBatch() && n.has(c.isOmittedJob))
		if !n.isBatch() && n.before.needsRepair() && !n.wasReopened() && !n.isWithin(isObsoleteBatch) {
			c.report(guaranteeNoLostWork, n, "is still %s after a retry", n.after.state)
		}
	}
}

// readDownstream handles a retry with downstream, which also makes a wait that has succeeded wait again.
func (c *checker) readDownstream(target *node) {
	waitsAgain := target.isWait() && target.before.outcome() == heddle.Succeeded
	if waitsAgain {
		target.ending = ""
		if !target.wasReopened() {
			c.report(guaranteeNoLostWork, target, "does not wait again")
		}
	}
	c.readRestart(c.downstreamOf(func(n *node) bool {
		isRetried := n.before.needsRepair() && !c.isOmitted(n) && (!n.isBatch() || n.before.outcome() == heddle.Cancelled)
		return target.contains(n) && (isRetried || waitsAgain)
	}))
	c.readRetry(target)
}

func isObsoleteBatch(n *node) bool { return n.isBatch() && n.isObsolete(afterStep) }

// readRestart handles the nodes that a rerun or downstream retry repeats from scratch.
func (c *checker) readRestart(reached map[*node]bool) {
	for _, n := range c.nodes {
		switch {
		case n.before.state == "": // it was added after the command
		case n.adder != nil && (reached[n.adder] || n.adder.isReplaced):
			n.isReplaced = true
		case !reached[n] || n.isReplaced:
		case n.isDone() && n.before.isFinished() && !n.wasReopened():
			if n.hasStarted {
				c.report(guaranteeNoLostWork, n, "is not repeated")
			}
		default:
			if c.action == actRerun || n.isReleased || n.wasReopened() {
				n.liftCancel()
			}
			// A Delay that has elapsed is owed again only if a dependency finishes again.
			keepsDependencies := n.isSatisfied(afterStep)
			n.mayBeHeld = n.mayBeHeld || n.isReleased // only a node's first start follows nothing but its own dependencies
			n.progress = n.afterRestart(keepsDependencies)
			n.mayBegin, n.isRetried = false, false
			n.repairState = repairState{
				mayBeHeld: n.mayBeHeld, hasEverStarted: n.hasEverStarted, isNamed: c.action == actRerun && n.isObsolete(afterStep),
				isRetriedWithSource: n.isRetriedWithSource && n.before.state == heddle.StateBlocked, // the restart does not change such a step
			}
			n.needsNewKey = n.needsNewKey || c.action == actRerun
			if n.typ == typeFlow && !n.needsNewKey {
				n.key = ""
			}
		}
	}
}

// checkRefusal requires that a failed, cancelled or stopping job can be retried, unless its batch is cancelled.
func (c *checker) checkRefusal(target *node) {
	isRepairable := target.before.needsRepair() || target.before.isStopping && c.action == actRetry
	isOmitted := c.mayOmit(target)
	if c.action == actDismiss {
		isOmitted = c.isSearch() && target.producer && !c.includesOmitted
	}
	if c.action != actRetry && c.action != actDismiss || !target.isWork() || !isRepairable || isOmitted || target.mayRefuseRepair() {
		return
	}
	if target.isCleanup {
		c.report(guaranteeCleanup, target, "cannot be repaired alone")
	} else {
		c.report(guaranteeNoLostWork, target, "cannot be repaired")
	}
}

// mayRefuseRepair reports whether a batch around a job is cancelled or obsolete, or was stopped before it started.
func (n *node) mayRefuseRepair() bool {
	return n.isUnderCancel() || n.outer.isWithin(func(b *node) bool { return isObsoleteBatch(b) || b.before.isStopped && !b.isReleased })
}

// checkMove checks that a move changes the priority of the waiting jobs, and nothing else.
func (c *checker) checkMove() {
	for _, n := range c.nodes {
		want := n.before
		if n.typ == typeJob && !want.isFinished() && !want.isRunning() {
			want.priority = c.priority
		} else if n.typ == typeFlow { // the listing does not show whether the flow or its child is waiting
			want.priority = n.after.priority
		}
		if n.after != want {
			c.report(guaranteeMove, n, "is %s with priority %d, instead of %s with %d", n.after.state, n.after.priority, want.state, want.priority)
		}
	}
	if len(c.events) > 0 {
		c.report(guaranteeMove, c.nodes[rootNumber], "has handlers that act because of a move")
	}
}
