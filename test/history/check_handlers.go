package history

import (
	"cmp"
	"slices"
	"time"
)

// clockTolerance allows for the engine's estimate of the database's clock.
const clockTolerance = shortTimer / 2

// readEvents checks what the handlers did in the current step.
func (c *checker) readEvents() {
	for _, e := range c.events {
		n := c.byNumber[e.node]
		if n == nil {
			c.report(guaranteeCounts, c.nodes[rootNumber], "does not list node %d, which %s", e.node, e.typ)
			continue
		}
		switch e.typ {
		case started:
			c.checkStart(n, e)
			c.checkKey(n, e.key)
			n.isHandlerRunning, n.hasStarted, n.ending = true, true, ""
			n.hasEverStarted = true
		case ranStep:
			if n.hasRunStep {
				c.report(guaranteeOnce, n, "repeats a stored step")
			}
			n.hasRunStep = true
		case added:
			c.checkAdditions(n)
		default:
			n.isHandlerRunning, n.ending, n.result = false, e.typ, e.attempt
			if n.before.isStopping && e.typ != succeeded {
				n.ending = "" // it counts as cancelled
			}
			if e.typ == succeeded && n.addMode == addWithThen {
				c.checkAdditions(n)
			}
		}
	}
	for _, n := range c.nodes {
		c.checkTimer(n)
	}
}

func (c *checker) checkStart(n *node, e event) {
	switch {
	case n.isHandlerRunning:
		c.report(guaranteeOnce, n, "overlaps itself")
	case n.isDone():
		c.report(guaranteeOnce, n, "starts again although it is done")
	case n.isReplaced:
		c.report(guaranteeNoLostWork, n, "starts although it was replaced")
	case n.isCancelled:
		c.report(guaranteeCancel, n, "starts although it was cancelled")
	case c.isPaused:
		c.report(guaranteeCancel, n, "starts although the run is paused")
	case !n.isDelayOver && c.isEarly(n, e.at):
		c.report(guaranteeTimers, n, "starts before its Delay has elapsed")
	}
}

// isEarly reports whether the node's timer cannot have elapsed, according to both the monotonic clock and the wall clock.
func (c *checker) isEarly(n *node, at time.Time) bool {
	since := cmp.Or(n.delayBeganAt, n.satisfiedAt, c.began)
	return n.timer > 0 && max(at.Sub(since), at.Round(0).Sub(since)) < n.timer-clockTolerance
}

func (c *checker) checkTimer(n *node) {
	if c.hasJustElapsed(n) {
		n.ending = succeeded
		if c.isEarly(n, c.settled) {
			c.report(guaranteeTimers, n, "finishes early")
		}
	}
	if n.typ == typeJob && n.after.isPostponed() && n.hasStarted && n.ending != backedOff {
		c.report(guaranteeTimers, n, "repeats its Delay")
	}
}

func (c *checker) checkKey(n *node, key string) {
	if n.needsNewKey && key == n.key {
		c.report(guaranteeKeys, n, "keeps its idempotency key in a rerun")
	}
	if !n.needsNewKey && n.key != "" && key != n.key {
		c.report(guaranteeKeys, n, "has a new idempotency key without a rerun")
	}
	n.key, n.needsNewKey = key, false
}

func (c *checker) checkAdditions(adder *node) {
	current := slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n.adder != adder || n.isReplaced })
	if !adder.isReplaced && len(current) != len(adder.additions) {
		c.report(guaranteeNoLostWork, adder, "has added %d jobs, but %d exist", len(adder.additions), len(current))
	}
}
