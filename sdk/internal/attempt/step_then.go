package attempt

import (
	"context"
	"errors"
	"runtime"
	"strings"
)

// errThenInStep: a later attempt would get the step's result, and add nothing.
var errThenInStep = errors.New("a step cannot add nodes with Then, because a later attempt skips the step and would lose them; call Then after the step, or use AddNow")

// run runs the function of a step.
func (m *memory) run(ctx context.Context, do func(context.Context) ([]byte, error)) ([]byte, error) {
	m.running.Add(1)
	defer m.running.Add(-1)
	result, err := do(ctx)
	if m.thenInStep.Load() {
		return nil, NoRetry(errThenInStep)
	}
	return result, err
}

// CheckThenOutsideStep returns an error if the caller, who adds nodes with Then, is inside a step. That step then fails for
// good. A step may use the handler's context, or a group from before, so the stack counts as well as ctx.
func (a *Attempt) CheckThenOutsideStep(ctx context.Context) error {
	m := a.steps.Load()
	if m == nil || m.running.Load() == 0 || StepKey(ctx) == "" && !calledByStep() {
		return nil
	}
	m.thenInStep.Store(true)
	return errThenInStep
}

func calledByStep() bool {
	var callers [256]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers[:])])
	for {
		frame, more := frames.Next()
		if found := strings.HasSuffix(frame.Function, "/attempt.(*memory).run"); found || !more {
			return found
		}
	}
}
