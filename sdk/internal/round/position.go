package round

import (
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// position is how far the function has come among the calls that earlier rounds have stored. While some of
// them lie ahead, the flow is past the line that the function is at, and a new call there is late.
type position struct {
	// frontier is the highest place of a reached call that is not late, and previous the place of the one that
	// was reached last. Both are -1 at first.
	frontier, previous int32
	// lastStored is the highest place of a stored call that can lie ahead, and lastSettled is that of one which
	// is not an open wait. Both are -1 if there is none.
	lastStored, lastSettled int32
	// awaited are the children for which the flow has waited since its last call. Each lies ahead until its answer is read.
	awaited []*Call
	// waitedElsewhere is true once the function has reached a late wait. The wait in which the flow was before is
	// then behind it. Otherwise a wait that a release has removed would lie ahead for ever.
	waitedElsewhere bool
}

func newPosition(calls []*Call) position {
	p := position{frontier: -1, previous: -1, lastStored: -1, lastSettled: -1}
	for i, c := range calls {
		isLast := i == len(calls)-1
		if !c.canLieAhead() || c.GetType() == heddlev1.CallType_CALL_TYPE_SINCE && !isLast {
			continue
		}
		p.lastStored = c.GetPlace()
		if !c.isWait() || c.GetOutcome() != 0 {
			p.lastSettled = c.GetPlace()
		}
	}
	p.awaited = lastAwaited(calls)
	return p
}

// lastAwaited returns the calls whose answers a round has waited for, and after which it has made no call.
func lastAwaited(calls []*Call) []*Call {
	var awaited []*Call
	for _, c := range calls {
		if len(awaited) > 0 {
			awaited = slices.DeleteFunc(awaited, func(a *Call) bool { return slices.Contains(c.GetAfter(), a.GetPlace()) })
		}
		// After a retry, the wait may have come behind calls that the flow has forgotten.
		if c.GetAwaited() && c.canLieAhead() && !c.GetNotes().GetAwaitedLate() && c.GetLife() == c.r.state.GetLife() {
			awaited = append(awaited, c)
		}
	}
	return awaited
}

// unreadAwaited returns the first of the awaited calls whose answer the function has not read, or nil.
func (p *position) unreadAwaited() *Call {
	for len(p.awaited) > 0 && p.awaited[0].answered {
		p.awaited = p.awaited[1:]
	}
	if len(p.awaited) == 0 {
		return nil
	}
	return p.awaited[0]
}

// canLieAhead reports whether the call shows how far the function had come when it was made.
func (c *Call) canLieAhead() bool {
	late := c.isLate() && flow.LateCallsAreNotAhead.Applies()
	return !late && !c.GetUndo()
}

func (c *Call) isLate() bool { return c.GetNotes().GetLate() }

func (c *Call) isWait() bool {
	t := c.GetType()
	return t == heddlev1.CallType_CALL_TYPE_SLEEP || t == heddlev1.CallType_CALL_TYPE_RECEIVE || t == heddlev1.CallType_CALL_TYPE_FIRST
}

// reach notes that the function has made a call, stored or new.
func (p *position) reach(c *Call) {
	if !c.canLieAhead() {
		p.waitedElsewhere = p.waitedElsewhere || c.isLate() && c.isWait()
		return
	}
	p.frontier, p.previous = max(p.frontier, c.GetPlace()), c.GetPlace()
}

// isBehind reports whether calls lie ahead.
func (p *position) isBehind() bool {
	if p.waitedElsewhere {
		return p.hasWorkAhead()
	}
	return p.lastStored > p.frontier || p.unreadAwaited() != nil
}

// hasStoredAhead reports whether the function has yet to come to a stored call, or to an answer that is there.
func (p *position) hasStoredAhead() bool {
	return p.lastStored > p.frontier || slices.ContainsFunc(p.awaited, func(c *Call) bool { return !c.answered && c.GetOutcome() != 0 })
}

// hasWorkAhead reports whether more lies ahead than the wait in which the flow is.
func (p *position) hasWorkAhead() bool { return p.lastSettled > p.frontier }

// nextAhead returns the name of the first call that lies ahead. There must be one.
func (r *Round) nextAhead() string {
	for _, c := range r.calls[r.at.frontier+1:] {
		if c.canLieAhead() && !c.reached {
			return c.GetName()
		}
	}
	return r.at.unreadAwaited().GetName()
}

// isStrict reports whether the flow refuses to do anything new while calls lie ahead. One that has taken the new
// branch of Since does, or older code in a rolling deploy would take the old branch after it.
func (r *Round) isStrict() bool {
	return r.strictKind || r.hasSince && flow.SinceMakesStrict.Applies()
}

// refusal returns why the function may not go on to something new, or nil. what is that, as in "returns".
func (r *Round) refusal(what string) error {
	switch {
	case r.undoing && r.undoHasSince && r.unreachedUndoCalls > 0:
		return fmt.Errorf("an undo function has taken the new branch of f.Since, but its code now %s before it gets back to its stored calls; restore the code that it began with", what)
	case r.undoing:
		return nil
	case r.owedRejection != nil:
		return fmt.Errorf("the flow has rejected the message of the call %q, but its code now %s without rejecting it again; keep the old check for such messages, with f.Since after the Receive",
			r.owedRejection.GetName(), what)
	case r.isStrict() && r.at.isBehind() && flow.StrictRefusesLateCalls.Applies():
		return fmt.Errorf("the flow is strict and has stored the call %q, but its code now %s before it gets there; restore the old code, or keep it for such flows with f.Since",
			r.nextAhead(), what)
	}
	return nil
}

// admit ends the function unless it may make a new call.
func (r *Round) admit(name string) {
	if r.halted() && flow.StoppingMakesNoCalls.Applies() {
		r.stopAt(name)
	}
	r.mayAct()
	if r.owedRejection == nil && !r.at.isBehind() && !r.undoHasSince {
		return
	}
	if err := r.refusal(fmt.Sprintf("makes the new call %q", name)); err != nil {
		r.leave(&exit{how: stuck, err: err})
	}
}

// Since reports whether the flow takes the new branch of a change. It never stops the function.
func (r *Round) Since(name string) bool {
	n := CallKey{Name: name, Type: heddlev1.CallType_CALL_TYPE_SINCE}
	if name != "" {
		n.Name = "since " + name
	}
	name, marker := r.find(n)
	switch {
	case marker != nil:
		r.read = append(r.read, marker.GetPlace())
		return true
	case r.isPastThisLine():
		return false
	case !r.state.GetKeepsNotes():
		r.ExitStuck("the call %q needs engines that know f.Since; upgrade all engines of the cluster", name)
	}
	r.room()
	r.mayAct()
	marker = r.add(name, n.Type)
	marker.Outcome, marker.EndedUs = heddlev1.Outcome_OUTCOME_SUCCEEDED, r.clock
	r.hasSince = true
	r.read = append(r.read, marker.GetPlace())
	return true
}

// isPastThisLine reports whether an earlier round has got further than the function is now. Calls show that,
// and so does a stored reply that the function has not come to yet.
func (r *Round) isPastThisLine() bool {
	if r.undoing {
		return r.unreachedUndoCalls > 0
	}
	return r.undone || r.at.isBehind() || r.hasLateWorkToCome() || r.awaitsStoredReply()
}

// hasLateWorkToCome reports whether the function has yet to reach a late step or child that was made after its
// frontier. All calls are late that follow a rollback, and they may be the old branch.
func (r *Round) hasLateWorkToCome() bool {
	return slices.ContainsFunc(r.calls[r.at.frontier+1:], func(c *Call) bool { return c.isLate() && !c.reached && flow.IsWork(c.GetType()) })
}
