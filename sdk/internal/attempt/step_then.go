package attempt

import (
	"context"
	"errors"
	"runtime"
	"strings"
)

// errThenInStep refuses Then inside a step. A later attempt would get the step's stored result, and add no nodes.
var errThenInStep = errors.New("a step cannot add nodes with Then, because a retry skips completed steps and would lose the added nodes; call Then after the step, or use AddNow")

// runStep runs the function of a step. calledByStep looks for this method on the stack, by its name.
func (s *stepState) runStep(ctx context.Context, do func(context.Context) ([]byte, error)) ([]byte, error) {
	s.runningSteps.Add(1)
	defer s.runningSteps.Add(-1)
	result, err := do(ctx)
	if s.thenInStep.Load() {
		return nil, NoRetry(errThenInStep)
	}
	return result, err
}

// CheckThenOutsideStep returns an error if its caller, who adds nodes with Then, is inside a step. That step then fails for
// good. ctx alone does not show it, because a step may use the handler's context or a group from before the step.
func (a *Attempt) CheckThenOutsideStep(ctx context.Context) error {
	steps := a.steps.Load()
	if steps == nil || steps.runningSteps.Load() == 0 {
		return nil
	}
	if StepKey(ctx) == "" && !calledByStep() {
		return nil // the step that is running is another goroutine's
	}
	steps.thenInStep.Store(true)
	return errThenInStep
}

// calledByStep reports whether runStep is on the stack of the calling goroutine.
func calledByStep() bool {
	var callers [256]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers[:])])
	for {
		frame, more := frames.Next()
		if found := strings.HasSuffix(frame.Function, "/attempt.(*stepState).runStep"); found || !more {
			return found
		}
	}
}
