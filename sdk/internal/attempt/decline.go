package attempt

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
)

// A declined flow is tried again after flowDeclineDelay times the square of its attempt, but at most after maxFlowDeclineDelay.
const (
	flowDeclineDelay    = 20 * time.Millisecond
	maxFlowDeclineDelay = time.Minute
)

// UnknownError is the reason for declining work: it has a field or a change that the worker's code does not know.
type UnknownError struct {
	// Problem continues the words "this worker". It must not quote a value.
	Problem string
	// Names are the entries that Versioned lacks. There are none if a value cannot be decoded.
	Names []string
	// AreFields is true if Names are fields, and false if they are changes.
	AreFields bool
	// Owner says whose declaration would list the names, as in "this kind".
	Owner string
}

// Error returns the text that the engine shows for the waiting work.
func (e *UnknownError) Error() string {
	text := errtext.WaitsForNewerCode + ": this worker " + e.Problem
	if len(e.Names) == 0 {
		return text
	}
	names := make([]string, min(len(e.Names), maxAdvisedNames))
	for i := range names {
		names[i] = fmt.Sprintf("%.200q", e.Names[i])
	}
	text += "; if you added it, deploy the new workers"
	text += fmt.Sprintf("; if you removed it, add .Versioned(%s) to the declaration of %s", strings.Join(names, ", "), e.Owner)
	if e.AreFields {
		text += "; if you renamed it, keep the old name in a JSON tag instead, or its value is lost"
	}
	return text
}

// maxAdvisedNames is how many names the text of an UnknownError lists.
const maxAdvisedNames = 20

// Decline leaves the job to a worker with newer code, and returns the error for the handler. The attempt ends as declined
// even if the handler or middleware ignores or replaces that error. The first reason counts. Any goroutine may call it.
func (a *Attempt) Decline(why *UnknownError) error {
	control := &ControlError{Ending: heddlev1.Ending_ENDING_SNOOZED, Delay: a.snoozeByAge(), Err: why}
	if a.Lease.GetFlow() {
		// After a snooze, the dispatcher would send a flow back to the worker that has cached its calls.
		number := min(max(a.Lease.GetAttempt(), 1), 1000) // bounded, so that the product cannot overflow
		control.Ending = heddlev1.Ending_ENDING_FAILED
		control.Delay = min(flowDeclineDelay*time.Duration(number*number), maxFlowDeclineDelay)
	}
	a.declined.CompareAndSwap(nil, control)
	return a.declined.Load()
}

// DeclineRead is Decline for a value that was read with ctx. If a step has read it, the outcome of that step is not stored.
func (a *Attempt) DeclineRead(ctx context.Context, why *UnknownError) error {
	a.noteDeclineInStep(ctx)
	a.declinedRead.CompareAndSwap(nil, why)
	return a.Decline(why)
}

// DeclinedRead returns the reason of the first DeclineRead, or nil. Such a decline interrupts a handler or step that may
// already have had side effects.
func (a *Attempt) DeclinedRead() *UnknownError { return a.declinedRead.Load() }

// stepDecline records whether a running step of a job has been given the error of a decline.
type stepDecline struct {
	seen  atomic.Bool
	outer *stepDecline // that of the enclosing step, whose context this step may use
}

func (d *stepDecline) wasSeen() bool { return d != nil && (d.seen.Load() || d.outer.wasSeen()) }

// stepDeclineOf returns nil unless ctx belongs to a step of a job.
func stepDeclineOf(ctx context.Context) *stepDecline {
	keys, _ := ctx.Value(stepContextKey{}).(stepKeys)
	return keys.decline
}

// noteDeclineInStep marks the step that gets the error of a decline. If a step does not use its own context, all steps are marked.
func (a *Attempt) noteDeclineInStep(ctx context.Context) {
	if step := stepDeclineOf(ctx); step != nil {
		step.seen.Store(true)
	} else if steps := a.steps.Load(); steps != nil && calledByStep() {
		steps.declinedInSomeStep.Store(true)
	}
}

// MaximizeDeclineDelay gives a declined flow the longest delay. It does nothing if the attempt is not declined.
func (a *Attempt) MaximizeDeclineDelay() {
	if control := a.declined.Load(); control != nil {
		a.declined.Store(&ControlError{Ending: control.Ending, Delay: maxFlowDeclineDelay, Err: control.Err})
	}
}

// Declined returns the error of Decline, or nil if that has not been called.
func (a *Attempt) Declined() error {
	if control := a.declined.Load(); control != nil {
		return control
	}
	return nil
}

// endOfDecline returns the end of an attempt that was declined, and discards its output. It returns false for other
// attempts, and for a round that had already ended when middleware declined, because that round has results to store.
func (a *Attempt) endOfDecline(output *Output, cause error) (End, bool) {
	control := a.declined.Load()
	if control == nil || a.RoundResult != nil && !Is(a.RoundResult.Err, control) {
		return End{}, false
	}
	*output = Output{Err: control}
	end := Classify(control, cause)
	if end.Ending == control.Ending { // otherwise a cancel, a shutdown or the loss of the lease has come first
		end.Codes = errcode.Declined
	}
	return end, true
}

// Declined reports whether the worker has left the job to newer code.
func (e End) Declined() bool { return e.Codes.Has(errcode.Declined) }
