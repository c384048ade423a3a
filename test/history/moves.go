package history

import (
	"slices"

	heddle "github.com/heddle-io/heddle/sdk"
)

func hasHandler(n listedNode) bool { return n.spec.isWork() && n.isRunning() }

func isStopping(n listedNode) bool { return n.isStopping }

func isRun(n listedNode) bool { return n.number == rootNumber }

func isFailedJob(n listedNode) bool { return n.spec.isWork() && n.outcome() == heddle.Failed }

func isFragileFailure(n listedNode) bool {
	return n.spec.isFragile && !n.spec.isBatch() && n.outcome() == heddle.Failed && !n.isReplaced
}

func canRunNow(n listedNode) bool { return n.spec.typ == typeJob && n.isPostponed() }

func awaitsSignal(n listedNode) bool {
	return n.spec.isWait() && n.spec.typ != typeSleep && n.isActive()
}

func isAnsweredAddedWait(n listedNode) bool {
	return n.isAddedWait() && n.outcome() == heddle.Succeeded
}

// drawMove chooses a move during the outage. It prefers the commands that the engine is likely to accept.
func (p *player) drawMove() move {
	var moves []move
	offer := func(weight int, a action, isTarget func(listedNode) bool) {
		targets := p.nodes.filter(func(n listedNode) bool { return isTarget(n) && (!n.isReplaced || a == actReturn) })
		if len(targets) > 0 {
			moves = append(moves, slices.Repeat([]move{{action: a, target: pick(p.dice, targets...).number}}, weight)...)
		}
	}
	offerInSomeRuns := func(weight int, a action, isTarget func(listedNode) bool) {
		if p.uses(string(a), 100) {
			offer(weight, a, isTarget)
		}
	}
	isOpenRun := func(n listedNode) bool { return n.number == rootNumber && !n.isFinished() }
	retryable := p.nodes.filter(func(n listedNode) bool { return n.needsRepair() || n.isStopping })
	canRetry := func(n listedNode) bool {
		return slices.ContainsFunc(retryable, func(m listedNode) bool { return n.spec.contains(m.spec) })
	}
	offer(24, actReturn, hasHandler)
	offer(4, actRunNow, canRunNow)
	offer(4, actSignal, awaitsSignal)
	offer(2, actReject, awaitsSignal)
	offer(3, actRetry, canRetry)
	offer(4, actRetry, func(n listedNode) bool { return n.number == rootNumber && len(p.nodes.filter(isStopping)) > 0 })
	offer(8, actRetry, func(n listedNode) bool { return canRetry(n) && p.hasUnfinishedBranch(n.spec) })
	offerInSomeRuns(1, actRetry, func(n listedNode) bool { return n.outcome() == heddle.Skipped && p.wasActive(n.number) })
	offerInSomeRuns(3, actRetry, func(n listedNode) bool { return n.outcome() == heddle.Skipped && n.spec.isAftermath })
	if len(p.nodes.filter(isFragileFailure)) > 0 {
		weight := p.aftermathWeight()
		offer(2*weight, actRetry, func(n listedNode) bool { return isFragileFailure(n) && !n.spec.isAftermath })
		offer(weight, actRetry, isRun)
		offer(weight, actRecommended, isRun)
		offerInSomeRuns(weight, actDismiss, isFragileFailure)
	}
	if len(p.nodes.filter(p.isFailedObsoleteBatch)) > 0 {
		offer(40, actRecommended, isRun)
	}
	offer(12, actReturn, func(n listedNode) bool { return hasHandler(n) && (n.spec.isFragile || n.spec.isAftermath) })
	offer(8, actRetry, func(n listedNode) bool { return n.spec.cleanup && n.outcome() == heddle.Failed })
	offerInSomeRuns(3, actCancel, isOpenRun)
	offerInSomeRuns(3, actCancel, func(n listedNode) bool { return !n.isFinished() })
	offerInSomeRuns(3, actDownstream, canRetry)
	offer(30, actDownstream, func(n listedNode) bool { return n.needsRepair() && p.precedesRunningAddition(n.spec) })
	offerInSomeRuns(2, actRerun, func(n listedNode) bool { return n.isFinished() && p.wasActive(n.number) })
	offerInSomeRuns(4, actRerun, func(n listedNode) bool { return n.isFinished() && p.wasActive(n.number) && n.spec.batch != p.root })
	offer(16, actRerun, p.precedesReadyJob)
	offerInSomeRuns(2, actMove, isOpenRun)
	offer(12, actSignal, func(n listedNode) bool { return n.isAddedWait() && awaitsSignal(n) })
	offer(4, actDownstream, isAnsweredAddedWait)
	offer(12, actDownstream, func(n listedNode) bool { return isAnsweredAddedWait(n) && p.isInFinishedBatch(n) })
	offer(4, actRerun, func(n listedNode) bool { return n.isAddedWait() && n.isFinished() && p.wasActive(n.number) })
	offerInSomeRuns(4, actDismiss, func(n listedNode) bool { return n.needsRepair() && !n.spec.isBatch() })
	skips := p.uses("skips by command", 100)
	if skips {
		offer(16, actDismiss, isFailedJob)
	}
	offer(6, actDismiss, func(n listedNode) bool { return n.needsRepair() && n.spec.isWork() && p.precedesDelay(n.spec) })
	offerInSomeRuns(2, actGiveUp, func(n listedNode) bool { return n.spec.hold && n.outcome() == heddle.Failed })
	offerInSomeRuns(2, actGiveUp, isFailedJob)
	needsRetry := func(n listedNode) bool { return n.needsRepair() && !n.spec.isBatch() }
	weight := min(max(len(p.nodes.filter(isFailedJob)), 1), 3) // several failures make these commands more interesting
	offerInSomeRuns(weight*weight, actRetryNodes, needsRetry)
	offerInSomeRuns(weight*weight, actRetryIDs, needsRetry)
	offerInSomeRuns(3*weight*weight, actRetryFilter, needsRetry)
	if len(retryable) > 0 {
		offerInSomeRuns(3*weight, actRecommended, isRun)
		offerInSomeRuns(2*weight, actBulkRecommended, isRun)
	}
	if p.isPaused {
		offer(6, actResume, isOpenRun)
	} else {
		offerInSomeRuns(4, actPause, isOpenRun)
	}
	if len(moves) == 0 {
		return move{action: pick(p.dice, actRerun, actCancel)}
	}
	m := pick(p.dice, moves...)
	switch m.action {
	case actReturn:
		m.endings = p.drawEndings(m.target)
	case actRerun:
		return p.drawRerun(m)
	case actMove:
		m.priority = 1 + p.IntN(4)
	case actDismiss:
		m.filter = p.drawDismissalFilter(p.nodes[m.target])
		if skips && p.chance(85) {
			return p.drawSkip(m)
		}
	}
	if m.action.isRetry() || m.action.hasSelection() || m.isSearch() {
		m.includesOmitted = p.chance(35)
	}
	if m.action.hasSelection() {
		return p.drawSelection(m)
	}
	return m
}

// drawEndings lets the handler of one node return, and sometimes all others at the same time.
func (p *player) drawEndings(node int) map[int]eventType {
	endings, all := map[int]eventType{}, p.chance(25)
	for _, n := range p.nodes.filter(hasHandler) {
		switch {
		case n.number != node && !all:
		case n.spec.isFragile && !p.hasFailed(n.number) && p.chance(80):
			endings[n.number] = failed
		case n.spec.isAftermath && n.spec.batch.failFast && !n.spec.cleanup && p.chance(35):
			endings[n.number] = failed
		case n.spec.isAftermath && n.spec.typ == typeJob && p.chance(80):
			endings[n.number] = pick(p.dice, succeeded, succeeded, backedOff)
		case n.spec.typ == typeJob && p.uses("backoff", 20):
			endings[n.number] = backedOff
		case n.spec.typ == typeJob && p.uses("skip", 10):
			endings[n.number] = skipped
		case n.spec.addMode == addWithThen:
			endings[n.number] = pick(p.dice, succeeded, succeeded, succeeded, failed)
		default:
			endings[n.number] = pick(p.dice, succeeded, failed)
		}
	}
	return endings
}

func (p *player) wasActive(node int) bool {
	return slices.ContainsFunc(p.steps, func(s step) bool { return s.after[node].isActive() })
}

func (p *player) hasFailed(node int) bool {
	return slices.ContainsFunc(p.steps, func(s step) bool { return s.after[node].outcome() == heddle.Failed })
}

func (p *player) isInFinishedBatch(n listedNode) bool {
	return p.nodes[p.nodes.numberOf(n.spec.batch)].isFinished()
}

// isFailedObsoleteBatch reports whether a batch has failed while handling a failure that has since been fixed.
func (p *player) isFailedObsoleteBatch(n listedNode) bool {
	return n.spec.isBatch() && n.outcome() == heddle.Failed && slices.ContainsFunc(n.spec.edges, func(e edge) bool {
		return e.on&heddle.Succeeded == 0 && p.nodes[p.nodes.numberOf(e.parent)].outcome() == heddle.Succeeded
	})
}

// aftermathWeight makes a repair likely once the work after a failure is partly done, in backoff, or has failed too.
func (p *player) aftermathWeight() int {
	isUnderWay := func(n listedNode) bool { return n.spec.isAftermath && (n.isActive() || n.needsRepair()) }
	hasReturned := func(n listedNode) bool {
		return n.spec.isAftermath && n.spec.isWork() && (n.isPostponed() || n.outcome()&^heddle.Skipped != 0)
	}
	switch {
	case len(p.nodes.filter(isUnderWay)) == 0:
		return 0
	case len(p.nodes.filter(hasReturned)) == 0:
		return 1
	}
	return 8
}

// hasUnfinishedBranch reports whether a failure in a node has a continuation that has failed too, or is between attempts.
func (p *player) hasUnfinishedBranch(s *spec) bool {
	hasFailed := func(e edge) bool { return s.contains(e.parent) && p.nodes[p.nodes.numberOf(e.parent)].needsRepair() }
	return slices.ContainsFunc(p.nodes.sorted(), func(n listedNode) bool {
		return (n.outcome() == heddle.Failed || n.isPostponed()) && slices.ContainsFunc(n.spec.edges, hasFailed)
	})
}

// precedesDelay reports whether a job with a Delay depends on a node.
func (p *player) precedesDelay(parent *spec) bool {
	return slices.ContainsFunc(p.nodes.sorted(), func(n listedNode) bool {
		return n.spec.typ == typeJob && n.spec.timer > 0 && slices.ContainsFunc(n.spec.edges, func(e edge) bool { return e.parent == parent })
	})
}

// precedesRunningAddition reports whether a downstream retry of a node would replace a running job.
func (p *player) precedesRunningAddition(parent *spec) bool {
	return slices.ContainsFunc(p.nodes.filter(hasHandler), func(n listedNode) bool {
		adder := p.nodes[n.adder]
		return !n.isReplaced && adder.isFinished() &&
			slices.ContainsFunc(slices.Concat(adder.spec.edges, n.spec.batch.edges), func(e edge) bool { return e.parent.contains(parent) })
	})
}

// recoveryMove returns a move that lets the run continue after the outage, unless only a retry can.
func (p *player) recoveryMove() (m move, found bool) {
	if p.isPaused && !p.nodes[rootNumber].isFinished() {
		return move{action: actResume}, true
	}
	if last := p.steps[len(p.steps)-1]; last.action == actCancel && p.nodes[last.target].spec.typ == typeSleep {
		return move{action: actDismiss, target: last.target}, true
	}
	endings := map[int]eventType{}
	for _, n := range p.nodes.sorted() {
		switch {
		case hasHandler(n):
			endings[n.number] = succeeded
		case canRunNow(n):
			return move{action: actRunNow, target: n.number}, true
		case awaitsSignal(n):
			return move{action: actSignal, target: n.number}, true
		case n.spec.typ == typeSleep && n.isActive(): // no command shortens a sleep, so it is cancelled and dismissed
			return move{action: actCancel, target: n.number}, true
		}
	}
	return move{action: actReturn, endings: endings}, len(endings) > 0
}
