package attempt

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/internal/payload/failedstep"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/rules/idempotency"
)

// StoredSteps is what earlier attempts of a job have stored.
type StoredSteps struct {
	Steps map[string][]byte // the results, by the names of the steps
	// Life counts how often a retry command has reset the job.
	Life int32
}

// ErrDone says that a handler wanted to finish its job in a transaction, but an earlier attempt had
// done so. An attempt that returns it has succeeded.
var ErrDone = errors.New("an earlier attempt has finished the job already, and its result counts")

// stepState is what an attempt knows of the steps of its job. A handler may run steps on several goroutines.
type stepState struct {
	runningSteps       atomic.Int32
	thenInStep         atomic.Bool // a step has called Then, which is not allowed
	declinedInSomeStep atomic.Bool // a step has read an unknown value without its own context

	mu        sync.Mutex
	isLoaded  bool // stored has been read from the Backend
	stored    StoredSteps
	usedNames map[string]struct{} // the steps that this attempt has begun or found stored
	// stepCount and resultBytes cover all attempts, for the bounds on a job's steps.
	stepCount   int
	resultBytes int
	// unstoredFailure is set if the final error of a step could not be stored. All further steps are refused
	// with it, because they might depend on a failure that the next attempt does not see.
	unstoredFailure error
	triedToFinish   bool // the handler has called FinishInTx
}

// stepState returns the state of the attempt's steps, and makes it on the first call.
func (a *Attempt) stepState() *stepState {
	if steps := a.steps.Load(); steps != nil {
		return steps
	}
	a.steps.CompareAndSwap(nil, &stepState{usedNames: make(map[string]struct{})})
	return a.steps.Load()
}

// UsedSteps reports whether the attempt has called Step or FinishInTx.
func (a *Attempt) UsedSteps() bool { return a.steps.Load() != nil }

// TriedToFinishInTx reports whether the attempt has tried to finish the job in a transaction of its
// own.
func (a *Attempt) TriedToFinishInTx() bool {
	steps := a.steps.Load()
	if steps == nil {
		return false
	}
	steps.mu.Lock()
	defer steps.mu.Unlock()
	return steps.triedToFinish
}

// load reads the steps of earlier attempts, unless it has done so before. The caller holds steps.mu.
func (steps *stepState) load(ctx context.Context, a *Attempt) error {
	if steps.isLoaded {
		return nil
	}
	stored, err := a.Backend.ReadSteps(ctx)
	if err != nil {
		return err
	}
	steps.isLoaded = true
	steps.stored = stored
	steps.stepCount = len(stored.Steps)
	for _, result := range stored.Steps {
		steps.resultBytes += a.StoredBytes(result)
	}
	return nil
}

// Life returns how often a retry command has reset the job. The job must not be a flow.
func (a *Attempt) Life(ctx context.Context) (int32, error) {
	steps := a.stepState()
	steps.mu.Lock()
	defer steps.mu.Unlock()
	err := steps.load(ctx, a)
	return steps.stored.Life, err
}

// reserve marks the name of a step as used, and returns the step's result if one is stored.
// If its final error is stored, it returns that as a *storedFailure.
func (steps *stepState) reserve(ctx context.Context, a *Attempt, name string) (result []byte, stored bool, err error) {
	steps.mu.Lock()
	defer steps.mu.Unlock()
	if _, twice := steps.usedNames[name]; twice {
		return nil, false, fmt.Errorf("this attempt already used the step name; give each step a unique name (in a loop, include the item, such as %q)", name+"/7")
	}
	if steps.unstoredFailure != nil {
		return nil, false, steps.unstoredFailure
	}
	if err := steps.load(ctx, a); err != nil {
		return nil, false, err
	}
	result, stored = steps.stored.Steps[name]
	if stored {
		steps.usedNames[name] = struct{}{}
		return result, true, nil
	}
	if why, failed := steps.stored.Steps[failedstep.Name(name)]; failed {
		return nil, false, decodeFailure(why)
	}
	switch {
	case steps.stepCount >= bounds.Steps:
		return nil, false, fmt.Errorf("the job has stored %d steps, which is the limit; do several pieces of work in one step, or divide the work among several jobs", steps.stepCount)
	case steps.resultBytes >= bounds.StepBytes:
		return nil, false, fmt.Errorf("the job's step results have reached the limit of %d MiB; store large results elsewhere, and return a reference", bounds.StepBytes>>20)
	}
	steps.usedNames[name] = struct{}{}
	steps.stepCount++
	return nil, false, nil
}

// releaseName takes back the reserve of a step that has failed, so that the handler may try it again.
func (steps *stepState) releaseName(name string) {
	steps.mu.Lock()
	defer steps.mu.Unlock()
	delete(steps.usedNames, name)
	steps.stepCount--
}

func (steps *stepState) addResultBytes(size int) {
	steps.mu.Lock()
	defer steps.mu.Unlock()
	steps.resultBytes += size
}

// Step returns the stored result of a step. If there is none, it runs do, and stores the result
// before it returns. It also stores an error of do that is final.
func (a *Attempt) Step(ctx context.Context, name string, do func(context.Context) ([]byte, error)) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if a.Lease.GetFlow() {
		return nil, NoRetry(fmt.Errorf("step %q: %w", name, ErrInFlow))
	}
	if err := a.Declined(); err != nil {
		a.noteDeclineInStep(ctx)
		return nil, err
	}
	steps := a.stepState()
	result, stored, err := steps.reserve(ctx, a, name)
	if failure := (*storedFailure)(nil); errors.As(err, &failure) {
		return nil, NoRetry(failure)
	} else if err != nil {
		return nil, fmt.Errorf("step %q: %w", name, err)
	}
	if stored {
		return result, nil
	}
	succeeded := false
	defer func() { // also runs if do panics
		if !succeeded {
			steps.releaseName(name)
		}
	}()
	start := time.Now()
	deriveKey := func(ofJob idempotency.Key) idempotency.Key { return ofJob.Step(name) }
	decline := &stepDecline{outer: stepDeclineOf(ctx)}
	stepCtx := context.WithValue(ctx, stepContextKey{}, stepKeys{attempt: a, name: name, deriveKey: deriveKey, decline: decline})
	result, err = steps.runStep(stepCtx, a.WrappedStep(name, do))
	// An outcome that may rest on an unknown value is not stored. A step that has only run at the same time keeps its result.
	if declined := a.Declined(); declined != nil && (err != nil || decline.wasSeen() || steps.declinedInSomeStep.Load()) {
		a.noteDeclineInStep(ctx) // an enclosing step may ignore the error
		return nil, declined
	}
	if err != nil {
		return nil, a.storeIfFinal(ctx, name, err, time.Since(start))
	}
	succeeded = true
	result, err = a.Backend.StoreStep(ctx, name, result, time.Since(start))
	if err != nil {
		return nil, fmt.Errorf("step %q has run, but its result is not stored: %w", name, err)
	}
	steps.addResultBytes(a.StoredBytes(result))
	return result, nil
}

// stepContextKey is the context key under which a step's context has its stepKeys.
type stepContextKey struct{}

// stepKey returns a UUID that is derived from the job and the name of a step.
func (a *Attempt) stepKey(name string) string {
	var workflow uuid.UUID
	copy(workflow[:], a.Lease.GetWorkflowId())
	return uuid.NewSHA1(workflow, fmt.Appendf(nil, "%d/%s", a.Lease.GetNode(), name)).String()
}

// StepKey returns the key of the step whose context this is. Outside a step, it returns "".
func StepKey(ctx context.Context) string {
	keys, isStep := ctx.Value(stepContextKey{}).(stepKeys)
	if !isStep {
		return ""
	}
	return keys.attempt.stepKey(keys.name)
}

// FinishInTx lets a handler finish its job in a transaction of its own. write inserts the row that says so, for
// the given life of the job. A handler that repeats its transaction may call FinishInTx again.
func (a *Attempt) FinishInTx(ctx context.Context, result []byte, write func(life int32) error) error {
	if a.Lease.GetFlow() {
		return NoRetry(ErrInFlow)
	}
	if err := a.Declined(); err != nil {
		return err
	}
	if a.then.isUsed() {
		return errors.New("cannot combine Then with Done: nodes added with Then are not part of the transaction; " +
			"submit the follow-up work with sdkpgx.Submit or sdksql.Submit in the same transaction")
	}
	life, err := a.stepState().beginFinish(ctx, a)
	if err != nil {
		return err
	}
	return a.Backend.FinishInTx(result, func() error { return write(life) })
}

// beginFinish notes that the handler tries to finish its job in a transaction, and returns the life of the job.
func (steps *stepState) beginFinish(ctx context.Context, a *Attempt) (life int32, err error) {
	steps.mu.Lock()
	defer steps.mu.Unlock()
	if err := steps.load(ctx, a); err != nil {
		return 0, err
	}
	steps.triedToFinish = true
	return steps.stored.Life, nil
}
