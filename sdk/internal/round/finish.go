package round

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// AgainError is what FlowKind.Again returns. A function that returns it makes its flow begin anew.
type AgainError struct {
	Kind    string
	Args    []byte
	ArgsErr error // why the arguments could not be encoded, or nil
	// Options has the options that change, or is nil. OptionsErr says what is wrong with them.
	Options    *heddlev1.JobSpec
	OptionsErr error
}

func (a *AgainError) Error() string { return fmt.Sprintf("the flow %q continues as new", a.Kind) }

// check returns an error if a flow of this kind cannot begin anew with these arguments and options.
func (a *AgainError) check(kind string, argsBytes, maxBytes int) error {
	switch {
	case a.ArgsErr != nil:
		return fmt.Errorf("the arguments for Again cannot be encoded: %v", a.ArgsErr)
	case a.OptionsErr != nil:
		return fmt.Errorf("AgainWith: %v", a.OptionsErr)
	case argsBytes > maxBytes:
		return fmt.Errorf("the arguments for Again have %d bytes, but at most %d are allowed; store the state elsewhere, and pass a reference", argsBytes, maxBytes)
	case flow.Prefix+a.Kind != kind:
		return fmt.Errorf("%s returned Again for a different kind, %q; a flow can only continue as new with its own kind", kind, a.Kind)
	}
	return nil
}

// finish does what has to follow the end of the flow's function, and returns how the round ends.
func (r *Round) finish(end *exit) *exit {
	r.previewReturn(end)
	var againErr *AgainError
	if end.kind == exitReturned && (end.err == nil || errors.As(end.err, &againErr)) {
		end = r.checkSuccess(end, againErr)
	}
	if isPlainSuccess := end.kind == exitReturned && end.err == nil && againErr == nil; !isPlainSuccess || !r.reportCanCarryAnswer() {
		if stop := r.storeHeldAnswer(); stop != nil {
			return stop
		}
	}
	switch {
	case end.kind == exitParked, end.kind == exitFailed, end.unknown() != nil:
		return end
	case end.kind == exitStuck && !r.isHalted():
		// A halted function that gets stuck counts as stopped there instead, so that a cancel can end a stuck flow.
		return end
	case end.kind == exitReturned && end.err == nil:
		return r.succeed(end.result, againErr)
	}
	return r.endWithoutSuccess(end)
}

// checkSuccess decides whether it counts as a success that the function has returned nil or Again.
// If so, it returns an exit without an error. Otherwise the flow is stopped or stuck.
func (r *Round) checkSuccess(end *exit, againErr *AgainError) *exit {
	// If stored calls lie ahead, the flow had more work to do when it was cancelled, even if today's code returns here.
	cancelledEarly := r.stopping && (againErr != nil || r.position.isBehind())
	if r.hasUndoMarker || cancelledEarly {
		return &exit{kind: exitStopped}
	}
	err := r.checkMayProceed("returns")
	if err == nil && againErr != nil {
		err = cmp.Or(againErr.check(r.attempt.Lease.GetKind(), r.StoredBytes(againErr.Args), r.MaxBodyBytes()), r.locks.checkNoneHeld(), checkAgainIsAlone(end.err))
	}
	if err != nil {
		return &exit{kind: exitStuck, err: err}
	}
	return &exit{kind: exitReturned, result: end.result}
}

// checkAgainIsAlone returns an error if the function has joined Again with another error, which the new run would hide.
func checkAgainIsAlone(returned error) error {
	for err := returned; err != nil; err = errors.Unwrap(err) {
		joined, isJoined := err.(interface{ Unwrap() []error })
		if !isJoined {
			continue
		}
		for _, part := range joined.Unwrap() {
			if !errors.As(part, new(*AgainError)) {
				return fmt.Errorf("the flow returned Again together with an error; return either Again or an error, not both; the error is: %s", attempt.TextOf(part))
			}
			if err := checkAgainIsAlone(part); err != nil {
				return err
			}
		}
	}
	return nil
}

// succeed ends the flow with a result. If children are still open, it parks the flow until they have ended.
func (r *Round) succeed(result []byte, againErr *AgainError) *exit {
	r.hasSucceeded = true
	if wait := r.awaitOpenNodes(mayNeverEnd); wait != nil {
		return wait
	}
	hasUnreadFailure := r.warnOfIgnoredFailures()
	if size := r.StoredBytes(result); size > r.MaxBodyBytes() {
		result = attempt.LostResult(fmt.Sprintf("the result has %d bytes, but at most %d are allowed", size, r.MaxBodyBytes()))
	}
	if againErr == nil {
		r.pending.undosWritten = len(r.undos) // a flow that has succeeded owes nothing
	}
	emptySignals := r.pending.emptySignals
	end := r.attachPending(&exit{kind: exitReturned, result: result, carriesAnswer: r.heldAnswer.Load() != nil, hasUnreadFailure: hasUnreadFailure})
	if againErr != nil && end.kind == exitReturned {
		end.round.Again = append([]byte{}, againErr.Args...) // never nil, because nil means that the flow does not continue
		end.round.AgainWith = againErr.Options
		end.round.Tags = r.storedTags
	} else if len(emptySignals) > 0 && end.kind == exitReturned {
		end.round.Awaited = &heddlev1.Awaited{Signals: emptySignals} // if a message has arrived since, the engine repeats the round
	}
	return end
}

// endWithoutSuccess ends a flow whose function has returned an error or was stopped. It cancels the children, waits
// for them, and runs the undo functions. That may take several rounds, and each of them comes here again.
func (r *Round) endWithoutSuccess(functionEnd *exit) *exit {
	plan, err := r.planUndoing(functionEnd)
	if err != nil {
		return &exit{kind: exitStuck, err: err}
	}
	if r.preview != nil && !r.hasUndoMarker && !r.beginLookAhead() {
		return &exit{kind: exitParked}
	}
	r.undoing = true
	r.locks.isRenewing = false
	why := r.endError(functionEnd)
	// Once the undoing has begun, only its own calls are open, and the undo functions say what to wait for.
	if !r.hasUndoMarker || plan.GetFunctions() == 0 {
		if wait := r.awaitOpenNodes(func(c *Call) bool { return !c.GetUndo() }); wait != nil {
			return wait
		}
	}
	undoFailed := false
	if plan.GetFunctions() > 0 {
		undoEnd := r.runUndos(plan)
		if undoEnd.kind != exitReturned {
			return undoEnd
		}
		if wait := r.awaitOpenNodes(mayNeverEnd); wait != nil {
			return wait
		}
		if undoErr := cmp.Or(undoEnd.err, r.unreadUndoFailure()); undoErr != nil {
			undoFailed = true
			why = &attempt.ControlError{Ending: why.Ending, Err: fmt.Errorf("%w%s%s", why.Err, errtext.UndoFailed, attempt.TextOf(undoErr))}
		}
	}
	end := r.attachPending(&exit{kind: exitReturned, err: why})
	if end.kind == exitReturned {
		end.round.Undoing = &heddlev1.Undoing{
			Functions: plan.Functions, CodeFailed: plan.CodeFailed, Moved: plan.Moved, Waived: plan.Waived, Failed: undoFailed, AccountedFor: r.placesAccountedFor(),
		}
	}
	return end
}

// endError returns the error of a flow that ends without success. It says whether the flow has failed or was cancelled.
func (r *Round) endError(functionEnd *exit) *attempt.ControlError {
	why := &attempt.ControlError{Ending: heddlev1.Ending_ENDING_FAILED_NO_RETRY, Err: functionEnd.err}
	control := attempt.ControlOf(functionEnd.err)
	switch {
	case r.state.GetOverdue():
		why.Err = attempt.WithCodes(errors.New("deadline exceeded"), []string{errcode.Timeout})
	case r.stopping:
		why.Ending = heddlev1.Ending_ENDING_CANCELLED
		if functionEnd.kind == exitStuck {
			why.Err = fmt.Errorf("the flow was cancelled while stuck on an error in its code: %s", attempt.TextOf(functionEnd.err))
		} else if why.Err == nil {
			why.Err = errors.New("the flow was cancelled")
		}
	case functionEnd.kind != exitReturned:
		why.Err = errors.New("the flow has undone its work after an earlier failure or cancel; to start it over, retry it with the fresh option")
	case control != nil && control.Ending == heddlev1.Ending_ENDING_CANCELLED:
		why.Ending = control.Ending
	default:
		why.Err = r.locks.withRetryAdvice(why.Err)
	}
	return why
}

// mayNeverEnd reports whether a call could stay open for ever once the function has ended: a question, an Await, or a batch that nobody fills any more.
func mayNeverEnd(c *Call) bool {
	return flow.HasWaitNode(c.GetType()) || c.GetFilling()
}

// awaitOpenNodes returns nil if the nodes of all calls have ended. Otherwise it cancels those that shouldCancel picks,
// and returns an exit that parks the flow until one node ends: the last one that it has cancelled, or else the last open one.
func (r *Round) awaitOpenNodes(shouldCancel func(*Call) bool) *exit {
	var awaited *Call
	var toCancel []*Call
	for _, c := range r.calls {
		if !c.Running() || (r.hasUndoMarker && !c.GetUndo()) {
			continue
		}
		awaited = c
		if shouldCancel(c) {
			toCancel = append(toCancel, c)
		}
	}
	if awaited == nil {
		return nil
	}
	if len(toCancel) > 0 {
		awaited = toCancel[len(toCancel)-1]
	}
	if end := r.cancelNodes(toCancel...); end != nil {
		return end
	}
	return r.parkedExit([]*Call{awaited}, nil, 0)
}
