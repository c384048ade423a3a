package history

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// guarantee is a promise to users. README.md states each one with its exceptions.
type guarantee int

const (
	guaranteeOrder guarantee = iota + 1
	guaranteeCondition
	guaranteeTimers
	guaranteeCleanup
	guaranteeConcurrency
	guaranteeFailureBranch
	guaranteeOnce
	guaranteeKeys
	guaranteeCancel
	guaranteeCompletion
	guaranteeNoLostWork
	guaranteeCounts
	guaranteeBulk
	guaranteeRecommended
	guaranteeRepair
	guaranteeConflict
	guaranteeOmission
	guaranteeSkip
	guaranteeRerun
	guaranteeMove
)

var guaranteeNames = []string{
	"order", "condition", "timers", "cleanup", "concurrency", "failure branches",
	"once", "keys", "cancel and pause", "completion", "no lost work", "counts", "bulk retries", "recommended repair",
	"compensation first", "no conflicting repair", "omissions", "skips", "reruns", "moves",
}

func (g guarantee) String() string { return fmt.Sprintf("%d (%s)", int(g), guaranteeNames[g-1]) }

type violation struct {
	guarantee guarantee
	step      int
	text      string
}

// node is what the history has shown of a node so far.
type node struct {
	*spec
	number       int
	outer, adder *node
	inner        []*node
	parents      []*node // in the order of the edges
	// isCleanup is set for cleanup nodes, and for the jobs that they add unless they were cancelled themselves.
	isCleanup bool
	// before and after are its entries in the listings around the current step.
	before, after listedNode
	// atCommand is its entry before the current step or, during a trial, before the command that started the trial.
	atCommand listedNode

	progress
	repairState
	branchState
	omissionState
	// mayBegin is set once the node's dependencies have allowed it to begin. A repair upstream can take that back.
	mayBegin bool
	// beginsByName is set if the node is obsolete, and the current command has named it. The rest of its branch follows it.
	beginsByName bool
	// isRetried is set if a repair made the node wait again after its release. It then waits for all jobs upstream.
	isRetried bool
	// isCancelled is set from a cancel that covers the node until a repair that does. mayBeCancelled is also set
	// if the listing does not show whether a cleanup node's batch had started.
	isCancelled, mayBeCancelled bool
	isReplaced, isGivenUp       bool
	isResolved                  bool
	isHandlerRunning            bool
	// mayRepeat is set, after a race, from a rerun or downstream retry that may reach the node until its next start.
	mayRepeat bool
	// mayBeDismissed is set, after a race, once a dismissal has named the node's path. dismissedWith is the result that it gives.
	mayBeDismissed bool
	dismissedWith  int
	// key is the last idempotency key. needsNewKey is set from a rerun until the next start.
	key         string
	needsNewKey bool
}

// progress is what a retry keeps, and what a rerun or downstream retry discards.
type progress struct {
	// isReleased is set once the node has been seen to be active.
	isReleased bool
	// satisfiedAt is the beginning of the first step, before the current one, in which the node's conditions were met.
	satisfiedAt                         time.Time
	hasStarted, hasRunStep, isDelayOver bool
	// unneeded has the parents that a join did not need when its conditions last held.
	unneeded []*node
	// delayBeganAt is the satisfiedAt from before a restart that has not made the job wait for a dependency.
	delayBeganAt time.Time
	// ending is how its handler last returned, or what a command put in its place.
	ending eventType
	result int
}

// afterRestart returns the progress that is left after a rerun or a downstream retry.
func (n *node) afterRestart(keepsDependencies bool) (left progress) {
	left.isDelayOver = keepsDependencies && (n.isDelayOver || n.hasStarted)
	if keepsDependencies && n.typ == typeJob {
		left.delayBeganAt = cmp.Or(n.delayBeganAt, n.satisfiedAt)
	}
	return left
}

func (n *node) wasSatisfied() bool { return !n.satisfiedAt.IsZero() }

func (n *node) isDone() bool { return n.ending == succeeded || n.ending == skipped }

// contains reports whether other is n, or is inside n at any depth.
func (n *node) contains(other *node) bool {
	return other != nil && (other == n || n.contains(other.outer))
}

func (n *node) hasChanged() bool {
	return n.before.state != n.after.state || !n.before.finishedAt.Equal(n.after.finishedAt)
}

// wasReopened reports whether the current step took back the node's outcome.
func (n *node) wasReopened() bool { return n.before.isFinished() && n.hasChanged() }

// hasJustFinished reports whether the current step gave the node its outcome.
func (n *node) hasJustFinished() bool { return n.after.isFinished() && n.hasChanged() }

func (n *node) hasJustFailed() bool { return n.hasJustFinished() && n.after.outcome() == heddle.Failed }

// checker reads a history step by step. It does not predict what the engine does; it asks whether that was allowed.
type checker struct {
	step
	// request is the step's move or, during a trial, the command that has started the trial.
	request    move
	writes     writeMode
	index      int
	nodes      []*node
	byNumber   map[int]*node
	isPaused   bool
	violations []violation
	// hasRaced is set from the first race on. The history then no longer shows what each command has changed.
	hasRaced bool
	// repaired has the nodes that the current step repairs. pending has the selected nodes that wait for a trial.
	repaired, pending []*node
	// rerun has the nodes that a rerun in the current step repeats.
	rerun map[*node]bool
}

// check returns the violations of the first step that has any. Later ones could be mere consequences.
func check(h *history, writes writeMode) []violation {
	c := &checker{writes: writes, index: -1, byNumber: map[int]*node{}}
	for i, s := range h.steps {
		c.index, c.step = i, s
		if s.action.hasSelection() || len(s.trial.tried) == 0 {
			c.request = s.move
		}
		c.readListing()
		c.hasRaced = c.hasRaced || s.action == actRace
		if c.hasRaced {
			c.readDecisions()
			c.checkInAnyOrder(h.steps[i-1].endsPaused)
		} else {
			c.readCommand()
			c.readBulkRetry()
			c.checkOmissions()
			c.readDecisions()
			c.readRepairs()
			c.checkBranches()
			c.checkOrder()
			c.readEvents()
			c.checkOutcomes()
			c.checkProgress()
		}
		c.checkFailureBranches()
		if s.action == actMove {
			c.checkMove()
		}
		if len(c.violations) > 0 {
			return c.violations
		}
	}
	if h.stall != "" {
		c.violations = append(c.violations, violation{guaranteeCompletion, c.index, h.stall})
	} else if h.results != nil {
		c.checkTotals(h)
	}
	return c.violations
}

// acceptedCommands returns the commands that may have had an effect in the current step.
func (c *checker) acceptedCommands() (accepted []move) {
	if c.action != actRace && c.refusal == nil {
		return []move{c.request}
	}
	for _, command := range c.commands {
		if command.refusal == nil {
			accepted = append(accepted, command.move)
		}
	}
	return accepted
}

func (c *checker) report(g guarantee, n *node, format string, args ...any) {
	c.violations = append(c.violations, violation{g, c.index, c.label(n) + " " + fmt.Sprintf(format, args...)})
}

func (c *checker) label(n *node) string { return c.after.label(n.number) }

func (c *checker) readListing() {
	known := len(c.nodes)
	for _, listed := range c.after.sorted() {
		n := c.byNumber[listed.number]
		if n == nil {
			n = &node{spec: listed.spec, number: listed.number, isCleanup: listed.spec.cleanup}
			c.byNumber[n.number] = n
			c.nodes = append(c.nodes, n)
		}
		listed.isOnTrial = c.trial.isRunning && slices.Contains(c.trial.tried, n.number)
		n.isResolved = n.isResolved && !n.wasReopened() // in the previous step
		n.before, n.after = n.after, listed
		if c.action.hasSelection() || len(c.trial.tried) == 0 {
			n.atCommand = n.before
		}
	}
	for _, n := range c.nodes[max(known, 1):] {
		n.outer = c.byNumber[c.after.numberOf(n.batch)]
		n.outer.inner = append(n.outer.inner, n)
		for _, e := range n.edges {
			parent := c.after.numberOf(e.parent)
			if e.parent.adder != nil { // the two were added together, and may have been replaced since
				parent = c.after.numberBefore(e.parent, n.number)
			}
			n.parents = append(n.parents, c.byNumber[parent])
		}
		if n.after.adder != 0 {
			n.adder = c.byNumber[n.after.adder]
			n.isReplaced = n.adder.isReplaced
			n.isCleanup = n.adder.isCleanup && (!n.adder.before.isStopping || !n.adder.mayBeCancelled)
			n.mayBeCancelled = n.isUnderCancel()
		}
	}
}
