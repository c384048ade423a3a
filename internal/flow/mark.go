package flow

import (
	"fmt"
	"slices"
	"strings"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
)

// Remains is what is known of a flow that has ended without success.
type Remains struct {
	// Calls are its stored calls, with their notes. Of a call with a node, only MayHaveRun comes from the node.
	Calls []*heddlev1.Call
	// Interrupted are the places of the calls with a job that was running when it was cancelled, and has not succeeded.
	Interrupted []int32
	// Unreached are the places of the calls that its last round did not make.
	Unreached []int32
	// Undos is the most undo functions that its rounds have stored, and UndosSeen the most that a round had
	// registered when it failed.
	Undos, UndosSeen int32
	// BeganWithUndo is true if the flow had registered an undo function ahead of its first call before it began anew.
	BeganWithUndo bool
	// CutOff is true if its last attempt was lost, and it has not got further since.
	CutOff bool

	// ByFunction is true if a round has ended the flow. Otherwise it was forced, or it ended before it had begun.
	ByFunction bool
	// Undoing is what that round said. It is nil if the worker takes no notes.
	Undoing *heddlev1.Undoing
	// Error is the text with which the flow has ended.
	Error string
}

// Verdict is the mark of a flow's end.
type Verdict struct {
	Mark heddlev1.Mark
	// Reason says why, in words for people. It quotes no arguments or results.
	Reason string
	// Problem is true if somebody has to look at the flow.
	Problem bool
}

// Verdict returns what has become of the flow's work. The first case that applies wins.
func (r *Remains) Verdict() Verdict {
	start := r.startOfUndoing()
	hasUndos := start != nil || r.Undos > 0 || r.UndosSeen > 0 || r.lacksUndoOfLastLap()
	_, hasUndoError := errtext.UndoFailure(r.Error)
	undoFailed := r.Undoing.GetFailed() || r.Undoing == nil && start != nil && hasUndoError
	switch {
	case undoFailed:
		return Verdict{heddlev1.Mark_MARK_UNDO_FAILED, "an undo function returned an error", true}
	case !r.ByFunction && hasUndos:
		return Verdict{heddlev1.Mark_MARK_UNDO_SKIPPED, "it was cancelled with force before its undo functions finished", true}
	case r.Undoing.GetWaived(), start.GetNotes().GetUndoing().GetWaived():
		return Verdict{heddlev1.Mark_MARK_UNDO_SKIPPED, "someone dismissed the stuck flow, which let it finish although its undo functions or its calls had changed", true}
	case r.ByFunction && r.Undoing == nil && start == nil && r.Undos > 0:
		return Verdict{heddlev1.Mark_MARK_UNDO_SKIPPED, "a worker with an older SDK finished the flow without running its undo functions", true}
	}
	doubts := r.doubts(start)
	if i := slices.IndexFunc(doubts, func(d doubt) bool { return hasUndos || d.mayHideUndo }); i >= 0 {
		return Verdict{heddlev1.Mark_MARK_UNSURE, doubts[i].reason, true}
	}
	switch {
	case len(doubts) > 0:
		return Verdict{heddlev1.Mark_MARK_UNSURE, doubts[0].reason, false}
	case start != nil:
		return Verdict{Mark: heddlev1.Mark_MARK_UNDONE}
	}
	return Verdict{}
}

// doubt is a reason why the undo functions of a flow may not cover its work.
type doubt struct {
	reason string
	// mayHideUndo is true if the doubt matters even for a flow that is not known to have undo functions. That is so
	// for its last work, since the function may have been about to register one.
	mayHideUndo bool
}

// doubts lists all of them. start is the call that begins the undoing, or nil.
func (r *Remains) doubts(start *heddlev1.Call) []doubt {
	var all []doubt
	if start == nil && r.CutOff || start.GetNotes().GetAfterLostAttempt() {
		all = append(all, doubt{"an attempt was lost (for example, in a worker crash), so a step may have run without its result being stored", true})
	}
	lastWork := r.lastWork()
	unaccounted := r.unaccountedInterruptions()
	unreached := make(map[int32]bool, len(r.Unreached))
	for _, place := range r.Unreached {
		unreached[place] = true
	}
	for _, c := range r.Calls {
		switch {
		case r.ByFunction && unreached[c.GetPlace()] && c.GetNotes() == nil:
			// Nobody has counted the undo functions that were registered on the way to this call.
			all = append(all, doubt{fmt.Sprintf("its last replay did not reach %q, a call made by a worker with an older SDK, so some undo functions may have been missed", c.GetName()), true})
		case !IsWork(c.GetType()):
		case c.GetMayHaveRun() || c.GetNotes().GetCutOff():
			all = append(all, doubt{fmt.Sprintf("an attempt of %q was lost or timed out, so it may have run", c.GetName()), lastWork[c.GetPlace()]})
		case unaccounted[c.GetPlace()]:
			all = append(all, doubt{fmt.Sprintf("%q was cancelled while it was running, so it may have done its work", c.GetName()), lastWork[c.GetPlace()]})
		case r.ByFunction && unreached[c.GetPlace()]:
			all = append(all, doubt{fmt.Sprintf("its last replay did not reach %q, so that call's work may not have been undone", c.GetName()), lastWork[c.GetPlace()]})
		}
	}
	atStart := start.GetNotes().GetUndoing()
	if r.Undoing.GetCodeFailed() || atStart.GetCodeFailed() {
		all = append(all, doubt{"it was stopped while stuck on an error in its code, so some undo functions may not have been registered", len(lastWork) > 0})
	}
	moved := r.Undoing.GetMoved() || atStart.GetMoved()
	if moved || r.UndosSeen > r.Undos || r.lacksUndoOfLastLap() {
		all = append(all, doubt{"the flow's code changed, and its last replay may have missed an undo function that an earlier replay registered", true})
	}
	if r.ByFunction && r.Undos > 0 && start != nil && atStart == nil {
		all = append(all, doubt{"a worker with an older SDK ran the flow's undo functions, but did not report how many, so some may have been missed", true})
	}
	if !r.ByFunction && r.lastCallLacksNotes() && slices.ContainsFunc(r.Calls, func(c *heddlev1.Call) bool { return IsWork(c.GetType()) }) {
		all = append(all, doubt{"it was cancelled with force, and its worker's SDK does not report whether it had undo functions", true})
	}
	return all
}

// unaccountedInterruptions returns the places of the interrupted calls that the function has not cancelled itself, and whose outcome no
// undo function has read. Without a word from the last round, a used call may be either, so it is left out.
func (r *Remains) unaccountedInterruptions() map[int32]bool {
	unaccounted := make(map[int32]bool, len(r.Interrupted))
	for _, place := range r.Interrupted {
		unaccounted[place] = true
	}
	accountedFor := r.Undoing.GetAccountedFor()
	for _, place := range accountedFor.GetPlaces() {
		delete(unaccounted, place)
	}
	for _, c := range r.Calls {
		if accountedFor == nil && c.GetUsed() {
			delete(unaccounted, c.GetPlace())
		}
	}
	return unaccounted
}

// startOfUndoing returns the call that begins the undoing, or nil.
func (r *Remains) startOfUndoing() *heddlev1.Call {
	for _, c := range r.Calls {
		if c.GetType() == heddlev1.CallType_CALL_TYPE_UNDO {
			return c
		}
	}
	return nil
}

// lacksUndoOfLastLap reports whether the flow has ended right after it began anew, before it had registered
// the undo function that it used to begin with.
func (r *Remains) lacksUndoOfLastLap() bool {
	return r.BeganWithUndo && r.Undos == 0 && len(r.Calls) == 0
}

func (r *Remains) lastCallLacksNotes() bool {
	return len(r.Calls) > 0 && r.Calls[len(r.Calls)-1].GetNotes() == nil
}

// lastWork returns the places of the steps and children after which the function has not gone on. It goes on
// with a step, with a wait, or with a call that follows from their answer. A late call may be above them, so it does not count.
func (r *Remains) lastWork() map[int32]bool {
	last := map[int32]bool{}
	for _, c := range r.Calls {
		if goesOn := !c.GetNotes().GetLate() && c.GetType() != heddlev1.CallType_CALL_TYPE_SINCE; goesOn {
			if !HasNode(c.GetType()) && !IsDelivery(c.GetType()) {
				clear(last)
			}
			for _, place := range c.GetAfter() {
				delete(last, place)
			}
		}
		if IsWork(c.GetType()) {
			last[c.GetPlace()] = true
		}
	}
	return last
}

// IsWork reports whether calls of a type can change the world: steps, children and batches, but not waits.
func IsWork(t heddlev1.CallType) bool {
	return t == heddlev1.CallType_CALL_TYPE_STEP || IsDelivery(t) || HasNode(t) && !HasWaitNode(t)
}

// MarkText returns a mark as people read it, such as "undo failed". It is empty for no mark.
func MarkText(m heddlev1.Mark) string {
	if m == heddlev1.Mark_MARK_UNSPECIFIED {
		return ""
	}
	return strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(m.String(), "MARK_")), "_", " ")
}
