package round

import (
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
)

// Undo functions decide by the variables of the flow's function, such as whether the parcel has left. Each round rebuilds those
// from the stored answers. If the function ends before it has got back to its place, they are only half rebuilt.

// missedCall returns a stored step, child or ended wait that the function has ended before, or nil.
//
// It returns nil if a release has made a late call. A call that the release has removed may then lie ahead for ever.
func (r *Round) missedCall() *Call {
	if slices.ContainsFunc(r.calls, func(c *Call) bool { return c.isLate() && c.GetKind() != builtin.ClaimKind }) {
		return nil
	}
	for _, c := range r.calls[r.position.highestReached+1:] {
		_, wasUnreached := slices.BinarySearch(r.state.GetUnreached(), c.GetPlace())
		if !c.canLieAhead() && !flow.BeginsUndoing(c.Call) || r.hasUndoMarker && wasUnreached { // ignore calls that were already unreached when compensation started
			continue
		}
		// If compensation starts in a stuck flow, the marker of an SDK up to 0.10.0 also lists an answer that could not be decoded.
		mayListUnreadable := c.GetNotes().GetUndoing().GetCodeFailed() && !c.IsStrict()
		for _, place := range c.GetAfter() {
			if read := r.calls[place]; (!read.answerRead || read.isUnreadable && !mayListUnreadable) && read.tellsWhatHappened() {
				return read
			}
		}
		if c.tellsWhatHappened() {
			return c
		}
	}
	if awaited := r.position.unreadAwaited(); awaited != nil && awaited.tellsWhatHappened() && !r.hasUndoMarker {
		return awaited
	}
	return nil
}

// checkSameCallsAsAtStart returns an error if the function skips a call that it had reached when the compensation started, or reaches
// one that it had not. Undo functions could then make other calls, which would get each other's stored answers and idempotency keys.
func (r *Round) checkSameCallsAsAtStart() error {
	for _, c := range r.calls {
		_, wasUnreached := slices.BinarySearch(r.state.GetUnreached(), c.GetPlace())
		if c.reached != wasUnreached || !c.tellsWhatHappened() {
			continue
		}
		change := "after the call %q, but its code now skips that call"
		if c.reached {
			change = "without the call %q, but its code now makes that call"
		}
		return fmt.Errorf("the flow started compensation "+change+"; %s", c.GetName(), restoreUntilFinished)
	}
	return nil
}

// tellsWhatHappened reports whether an undo function may have to know of a call: it is work, or a wait that has got its answer.
func (c *Call) tellsWhatHappened() bool {
	isWait := c.isWait() || flow.HasWaitNode(c.GetType())
	hasAnswer := c.GetOutcome() != 0 && c.GetOutcome() != heddlev1.Outcome_OUTCOME_CANCELLED
	return c.canLieAhead() && (flow.IsWork(c.GetType()) || isWait && hasAnswer)
}

// checkNoCallIsMissed returns an error if the function has undo functions, and has ended before a call that they may have to know of.
func (r *Round) checkNoCallIsMissed(end *exit) error {
	if len(r.undos) == 0 {
		return nil
	}
	missed := r.missedCall()
	if missed == nil {
		return nil
	}
	action, advice := "stops", restoreOrUseSince
	switch {
	case end.kind == exitStuck:
		action, advice = "fails", "fix the code"
	case end.newCall != "":
		action, advice = fmt.Sprintf("stops at the new call %q", end.newCall), "wrap that call in f.Since"
	case end.kind == exitReturned:
		action, advice = "returns an error", "if new code returns that error, wrap the code in f.Since"
	}
	err := fmt.Errorf("the flow has stored the call %q, but its code now %s before reaching the stored call, so that call's work would not be undone; %s%s%s",
		missed.GetName(), action, advice, errtext.UndoAnyway, end.errorSuffix())
	return errcode.Attach(errcode.CallNotReached, err)
}
