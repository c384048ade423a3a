package round

import (
	"errors"
	"fmt"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// AgainError is the error by which a function begins anew.
type AgainError struct {
	Kind    string
	Args    []byte
	ArgsErr error // the arguments cannot be encoded
	// Options has the options that change, or is nil. OptionsErr says what is wrong with them.
	Options    *heddlev1.JobSpec
	OptionsErr error
}

func (a *AgainError) Error() string { return fmt.Sprintf("the flow %q is to begin anew", a.Kind) }

// fault returns why a flow of this kind cannot begin anew with it, or nil.
func (a *AgainError) fault(kind string, maxBytes int) error {
	switch {
	case a.ArgsErr != nil:
		return fmt.Errorf("the arguments for Again cannot be encoded: %v", a.ArgsErr)
	case a.OptionsErr != nil:
		return fmt.Errorf("AgainWith: %v", a.OptionsErr)
	case len(a.Args) > maxBytes:
		return fmt.Errorf("the arguments for Again have %d bytes, but at most %d are allowed; keep the state elsewhere, and pass a key", len(a.Args), maxBytes)
	case flow.Prefix+a.Kind != kind:
		return fmt.Errorf("%s has returned Again of the kind %q; a flow can only begin anew as its own kind", kind, a.Kind)
	}
	return nil
}

// finish turns the end of the function into that of the round.
func (r *Round) finish(x *exit) *exit {
	r.foundReturn(x)
	var again *AgainError
	if x.how == returned && (x.err == nil || errors.As(x.err, &again)) {
		x = r.afterSuccess(x, again)
	}
	switch {
	case x.how == parked, x.how == failed:
		return x
	case x.how == stuck && !r.stopsWhereCodeFails():
		return x
	case x.how == returned && x.err == nil:
		return r.succeed(x.result, again)
	}
	return r.giveUp(x)
}

// afterSuccess returns what it means for the flow that its function has returned nil, or Again.
func (r *Round) afterSuccess(x *exit, again *AgainError) *exit {
	// A flow that is past this line has not finished its work before the cancel, whatever today's code says.
	if r.undone || r.stopping && (again != nil || r.at.isBehind()) {
		return &exit{how: stopped}
	}
	err := r.refusal("returns")
	if err == nil && again != nil {
		err = again.fault(r.a.Lease.GetKind(), r.MaxBodyBytes())
	}
	if err != nil {
		return &exit{how: stuck, err: err}
	}
	return &exit{result: x.result}
}

// stopsWhereCodeFails reports whether the place where the function fails counts as the one where a cancel stops it.
// That needs an engine which knows how many undo functions the flow owes.
func (r *Round) stopsWhereCodeFails() bool {
	return r.halted() && r.state.GetKeepsNotes() && flow.CancelEndsStuckFlows.Applies()
}

// succeed ends the flow once its children have.
func (r *Round) succeed(result []byte, again *AgainError) *exit {
	if wait := r.settle(isEndless); wait != nil {
		return wait
	}
	if len(result) > r.MaxBodyBytes() {
		result = attempt.LostResult(fmt.Sprintf("the result has %d bytes, but at most %d are allowed", len(result), r.MaxBodyBytes()))
	}
	if again == nil {
		r.out.undosWritten = len(r.undos) // a flow that has succeeded owes nothing
	}
	x := r.report(&exit{result: result})
	if again != nil && x.how == returned {
		x.round.Again, x.round.AgainWith = append([]byte{}, again.Args...), again.Options
	}
	return x
}

// giveUp ends a flow whose function has returned an error or was stopped: first its children, then its work.
func (r *Round) giveUp(x *exit) *exit {
	plan, err := r.planUndoing(x)
	if err != nil {
		return &exit{how: stuck, err: err}
	}
	if r.preview != nil && !r.undone {
		return &exit{how: parked}
	}
	r.undoing = true
	why := r.reason(x)
	// Once the undoing has begun, only its own calls are open, and the undo functions say what to wait for.
	if !r.undone || plan.GetFunctions() == 0 {
		if wait := r.settle(func(c *Call) bool { return !c.GetUndo() }); wait != nil {
			return wait
		}
	}
	undoFailed := false
	if plan.GetFunctions() > 0 {
		switch u := r.undo(plan); {
		case u.how != returned:
			return u
		case u.err != nil:
			undoFailed = true
			why = &attempt.ControlError{Ending: why.Ending, Err: fmt.Errorf("%w%s%s", why.Err, flow.UndoFailedText, attempt.TextOf(u.err))}
		}
		if wait := r.settle(isEndless); wait != nil {
			return wait
		}
	}
	end := r.report(&exit{err: why})
	if end.how == returned && r.state.GetKeepsNotes() {
		end.round.Undoing = &heddlev1.Undoing{Functions: plan.Functions, CodeFailed: plan.CodeFailed, Moved: plan.Moved, Waived: plan.Waived, Failed: undoFailed}
	}
	return end
}

// reason is the error with which a flow ends that has not succeeded.
func (r *Round) reason(x *exit) *attempt.ControlError {
	ending, text := heddlev1.Ending_ENDING_FAILED_NO_RETRY, x.err
	switch c := attempt.ControlOf(x.err); {
	case r.state.GetOverdue():
		text = errors.New("deadline exceeded")
	case r.stopping:
		ending = heddlev1.Ending_ENDING_CANCELLED
		if x.how == stuck {
			text = fmt.Errorf("the flow was cancelled where its code fails: %s", attempt.TextOf(x.err))
		} else if text == nil {
			text = errors.New("the flow was cancelled")
		}
	case x.how != returned:
		text = errors.New("the flow has undone its work; to run all of it again, retry it with fresh")
	case c != nil && c.Ending == heddlev1.Ending_ENDING_CANCELLED:
		ending = c.Ending
	}
	return &attempt.ControlError{Ending: ending, Err: text}
}

// isEndless reports whether a call may never end once the function has: a question, or a batch that nobody fills any more.
func isEndless(c *Call) bool {
	return c.GetType() == heddlev1.CallType_CALL_TYPE_APPROVAL || c.GetFilling()
}

// settle cancels the open nodes that cancels picks. It returns nil if none is open, and else the exit that waits for one.
func (r *Round) settle(cancels func(*Call) bool) *exit {
	var last *Call
	var doomed []*Call
	for _, c := range r.calls {
		if !c.Running() || r.undone && !c.GetUndo() {
			continue
		}
		if cancels(c) {
			doomed = append(doomed, c)
		}
		if last == nil || len(doomed) == 0 || doomed[len(doomed)-1] == c {
			last = c
		}
	}
	if last == nil {
		return nil
	}
	if x := r.cancel(doomed...); x != nil {
		return x
	}
	return r.park([]*Call{last}, nil, 0)
}
