package round

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/idempotency"
	"github.com/heddle-io/heddle/internal/retry"
	"github.com/heddle-io/heddle/internal/textcut"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

const (
	// errorBytes is how much of an error's text a call keeps.
	errorBytes = 4 << 10
	// overrun is how long a step may go on after its time limit, before its attempt fails without it.
	overrun = 10 * time.Second
)

// errorText returns a text of an error that can be stored, or otherwise if that would be empty.
func errorText(err error, otherwise string) string {
	text := textcut.Prefix(attempt.TextOf(err), errorBytes)
	return cmp.Or(textcut.ForPostgres(text), otherwise)
}

// Step returns the call of a step once it has ended. If it has not, do runs, and its result is stored first.
func (r *Round) Step(name string, do func(context.Context) ([]byte, error)) *Call {
	n := CallKey{Name: name, Type: heddlev1.CallType_CALL_TYPE_STEP}
	name, c := r.find(n)
	if c != nil && (c.GetOutcome() == heddlev1.Outcome_OUTCOME_SUCCEEDED || c.failed() && !c.forgiven()) {
		r.answer(c)
		return c
	}
	if c == nil {
		r.room()
		r.admit(name)
		if r.storesStepsFirst() {
			c = r.add(name, n.Type)
		}
	}
	r.beginWork()
	if r.preview != nil {
		r.guess(c)
		r.answer(c)
		return c
	}
	r.stepNotStored = true
	result, err := r.limited(r.stepContext(n.Name, name), r.a.WrappedStep(name, do))
	if err == nil && len(result) > r.MaxBodyBytes() {
		result = attempt.LostResult(fmt.Sprintf("it has %d bytes, but at most %d are allowed", len(result), r.MaxBodyBytes()))
	}
	if c == nil {
		c = r.add(name, n.Type)
	}
	r.clock = max(r.clock, r.engine.NowUs())
	r.noteCutOff(c, err)
	if err != nil {
		r.failedWork(c, err)
	} else {
		m := c.edit()
		m.Outcome, m.EndedUs, m.Result, m.Error = heddlev1.Outcome_OUTCOME_SUCCEEDED, r.clock, result, ""
	}
	r.leaveIf(r.write())
	if r.checks { // the next round shows what the step has left in variables of the function
		r.leave(&exit{how: parked})
	}
	r.answer(c)
	return c
}

// noteCutOff notes whether a step may have done its work although it returns an error. That an attempt
// fails says nothing about an earlier one which was lost or has timed out.
func (r *Round) noteCutOff(c *Call, err error) {
	followsLoss := r.state.GetCutOff() && !r.hasRunStep && !c.isLate() && !r.undoing
	r.hasRunStep = true
	cutOff := err != nil && (followsLoss || c.GetNotes().GetCutOff() || attempt.Is(err, attempt.ErrTimeout))
	if cutOff != c.GetNotes().GetCutOff() {
		r.note(c, func(n *heddlev1.CallNotes) { n.CutOff = cutOff })
	}
}

// stepContext returns the context of a step, with its keys. name is plain with its number.
func (r *Round) stepContext(plain, name string) context.Context {
	history := idempotency.HistoryOf(r.state)
	return r.a.WithStep(r.ctx, r.state.GetEra(), name, func(ofFlow idempotency.Key) idempotency.Key {
		if r.undoing && flow.UndosHaveOwnAnswers.Applies() {
			return ofFlow.UndoStep(history, r.startOfUndoing.GetName(), plain, r.undoCounts[plain])
		}
		return ofFlow.Call(history, name)
	})
}

// storesStepsFirst reports whether a new step is stored before it begins, at the cost of one more commit. Otherwise
// a step that was running when its worker died leaves no trace, and code that has renamed it runs it under another key.
func (r *Round) storesStepsFirst() bool {
	return r.preview != nil || r.isStrict() && !r.undoing && flow.StrictStoresStepsFirst.Applies()
}

// beginWork comes before work that the worker does itself. What the work may rest on is stored first.
func (r *Round) beginWork() {
	if r.halted() && flow.StoppingMakesNoCalls.Applies() {
		r.leave(&exit{how: stopped})
	}
	r.mayAct()
	r.goOn()
	r.leaveIf(r.flush())
	switch {
	case r.ctx.Err() != nil:
		r.leave(&exit{how: failed, err: context.Cause(r.ctx)})
	case r.paused:
		r.leave(&exit{how: parked})
	}
}

// failedWork counts the error of such work. It returns only if that is final, and has then ended the call.
func (r *Round) failedWork(c *Call, err error) {
	var panicked *attempt.PanicError
	if r.ctx.Err() != nil || errors.As(err, &panicked) || attempt.Is(err, attempt.ErrWorkerLost) {
		r.leave(&exit{how: failed, err: err})
	}
	r.stepNotStored = false // it has said that it has failed
	m, policy := c.edit(), r.a.Lease.GetOptions().GetRetry()
	if m.Life != r.state.GetLife() {
		m.Life, m.Tries = r.state.GetLife(), 0
	}
	m.Outcome, m.EndedUs, m.Error = 0, 0, errorText(err, "it has failed")
	next := attempt.ControlError{Ending: heddlev1.Ending_ENDING_FAILED}
	if own := attempt.ControlOf(err); own != nil {
		next.Ending, next.Delay = own.Ending, own.Delay
	}
	if next.Ending != heddlev1.Ending_ENDING_SNOOZED {
		m.Tries++
	}
	switch {
	case next.Ending == heddlev1.Ending_ENDING_CANCELLED:
		m.Outcome, m.EndedUs = heddlev1.Outcome_OUTCOME_CANCELLED, r.clock
		return
	case next.Ending == heddlev1.Ending_ENDING_FAILED_NO_RETRY, next.Ending == heddlev1.Ending_ENDING_FAILED && int(m.Tries) >= retry.Attempts(policy):
		m.Outcome, m.EndedUs = heddlev1.Outcome_OUTCOME_FAILED, r.clock
		return
	case next.Ending == heddlev1.Ending_ENDING_FAILED && next.Delay == 0:
		next.Delay = retry.DelayOfAll(policy, int(m.Tries), retry.Attempts(policy), r.jitter())
	}
	next.Delay, next.Err = max(next.Delay, time.Microsecond), &workError{m.GetName(), err}
	r.leave(r.report(&exit{how: failed, err: &next}))
}

// jitter places a delay within its range. Engines in simulated time ask for the middle.
func (r *Round) jitter() float64 {
	if steady, ok := r.engine.(interface{ Jitter() float64 }); ok {
		return steady.Jitter()
	}
	return rand.Float64()
}

// workError says which call has failed an attempt.
type workError struct {
	call string
	err  error
}

func (e *workError) Error() string { return fmt.Sprintf("%q: %s", e.call, attempt.TextOf(e.err)) }
func (e *workError) Unwrap() error { return e.err }

// limited runs a step within the time limits of the flow's options.
func (r *Round) limited(ctx context.Context, do func(context.Context) ([]byte, error)) ([]byte, error) {
	r.inStep.Store(true)
	defer r.inStep.Store(false)
	// Not the deadline: that cancels the flow, which lets a step finish and runs those of Undo.
	limit, over := attempt.TimeLimit(&heddlev1.Lease{Options: r.a.Lease.GetOptions()})
	silence := r.a.Lease.GetOptions().GetHeartbeatTimeout().AsDuration()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if limit == 0 && silence == 0 {
		return do(ctx)
	}
	if silence > 0 {
		pulse := attempt.NewWatchdog(silence, cancel)
		defer pulse.Stop()
		r.pulse.Store(pulse)
	}
	if limit > 0 {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeoutCause(ctx, limit, over)
		defer stop()
	}
	done := make(chan attempt.Output, 1)
	go (&attempt.Attempt{}).Run(ctx, func(ctx context.Context, _ []byte) ([]byte, error) { return do(ctx) }, func(a attempt.Output) { done <- a })
	var a attempt.Output
	select {
	case a = <-done:
	case <-ctx.Done():
		var givenUp <-chan time.Time
		if r.ctx.Err() == nil {
			givenUp = time.After(overrun)
		}
		select {
		case a = <-done:
		case <-givenUp:
			return nil, fmt.Errorf("%w, and the step has not returned %v later", context.Cause(ctx), overrun)
		}
	}
	if cause := context.Cause(ctx); a.Err != nil && errors.Is(cause, attempt.ErrTimeout) && !errors.Is(a.Err, attempt.ErrTimeout) {
		return nil, fmt.Errorf("%w: %w", cause, a.Err)
	}
	return a.Result, a.Err
}
