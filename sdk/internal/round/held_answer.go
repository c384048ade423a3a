package round

import (
	"cmp"
	"slices"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// A flow stores each step before it begins. To make that cost no more commits, it holds back the answer of a step, and stores it
// with the beginning of the next step, or with the report of its success. One Receive may come in between, and if that has to wait,
// its report has the answer. Before anything else, the flow stores the answer by itself.
// So no effect ever depends on an answer that could be lost, and a fault of the code cannot make the step run again.

// storedState is what a round has stored at some point.
type storedState struct {
	calls        int32
	undosWritten int
	owedUndos    *heddlev1.Undos
}

// storeOrHoldAnswer takes the answer of a step that has just ended. It returns nil if the round may go on.
func (r *Round) storeOrHoldAnswer(c *Call) *exit {
	mayHold := r.storesStepsFirst() && !c.isUnsuccessful() && r.ctx.Err() == nil && !r.replaysAfterStep()
	if !mayHold || r.stateChanged() {
		return r.write()
	}
	request, err := r.takePending() // the last write came just before the step, so this has only the answer
	if err != nil {
		return &exit{kind: exitStuck, err: err}
	}
	r.heldAnswer.Store(request)
	r.beforeHeldAnswer = storedState{calls: int32(len(r.calls)), undosWritten: r.pending.undosWritten, owedUndos: r.owedUndos}
	return nil
}

// storeHeldAnswer stores an answer that is held back, and no other call. It returns nil if the round may go on.
func (r *Round) storeHeldAnswer() *exit {
	request := r.heldAnswer.Swap(nil)
	switch {
	case request == nil:
		return nil
	case r.abandoned: // the function may still be changing the round, whose failure is reported in any case
		_, _ = r.engine.StoreCalls(r.ctx, request)
		return nil
	}
	end := r.send(request)
	if learntOfCancel := end != nil && r.pending.writes > request.GetWrites(); learntOfCancel {
		return cmp.Or(r.storeUndosBeforeNewCalls(), end)
	}
	return end
}

// storeUndosBeforeNewCalls stores the undo functions that were registered before the first call that is not stored.
// A round that has learnt of a cancellation drops its other changes. If the next round runs code that stops before
// those functions, only this record shows that they are owed.
func (r *Round) storeUndosBeforeNewCalls() *exit {
	stored := r.beforeHeldAnswer
	r.owedUndos, r.pending.undosWritten = stored.owedUndos, stored.undosWritten // a write that failed may have changed them
	r.undos = slices.DeleteFunc(r.undos, func(u undoFunction) bool { return u.position > stored.calls })
	undos := r.undosToStore()
	if undos == nil {
		return nil
	}
	return r.send(&heddlev1.Round{Writes: r.pending.writes, Undos: undos})
}

// addHeldAnswer moves an answer that is held back into a request, and returns what it has taken, or nil.
func (r *Round) addHeldAnswer(request *heddlev1.Round) *heddlev1.Round {
	held := r.heldAnswer.Swap(nil)
	changedSince := func(step *heddlev1.Call) bool {
		return slices.ContainsFunc(request.GetCalls(), func(c *heddlev1.Call) bool { return c.GetPlace() == step.GetPlace() })
	}
	if held != nil {
		request.Calls = append(slices.DeleteFunc(slices.Clone(held.GetCalls()), changedSince), request.Calls...)
	}
	return held
}

// callCanCarryAnswer reports whether an answer may stay held back when the function begins a call of a type.
func (r *Round) callCanCarryAnswer(t heddlev1.CallType) bool {
	isFirstReceive := t == heddlev1.CallType_CALL_TYPE_RECEIVE && len(r.pending.calls) == 0
	return t == heddlev1.CallType_CALL_TYPE_STEP || isFirstReceive
}

// storeAnswerUnlessWaitCarriesIt comes before a wait parks the flow. If the report has other values, a codec
// could fail on one of them, and lose the answer too. It returns nil if the round may go on.
func (r *Round) storeAnswerUnlessWaitCarriesIt() *exit {
	if r.heldAnswer.Load() == nil {
		return nil
	}
	onlyWaits := len(r.pending.calls) <= 1 && len(r.pending.replies) == 0
	if onlyWaits && !r.tagsChanged() && !r.stateChanged() {
		return nil
	}
	return r.storeHeldAnswer()
}

// reportCanCarryAnswer reports whether the report of a success would store an answer that is held back, and nothing else.
// If that success is refused, the failure in its place can then store the same.
func (r *Round) reportCanCarryAnswer() bool {
	if r.heldAnswer.Load() == nil {
		return false
	}
	return len(r.pending.calls) == 0 && !r.tagsChanged() && !r.stateChanged() && !slices.ContainsFunc(r.calls, (*Call).Running)
}
