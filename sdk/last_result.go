package heddle

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// LastResult returns the result with which a job of this kind has last ended, in a run of the schedule that has succeeded. So a
// nightly job can go on where it has stopped. It passes over a job without a result, such as a dismissed one, and returns the zero
// value until there is one. It works only inside a handler or a step, and returns ErrNoResult if no schedule has started the run.
//
// A job that asks for its own kind and has a name gets the result of the job of that name. If several jobs fit, the error is ErrInvalid.
//
// Once a job has asked, retention keeps the run that has the last result. Each call reads anew, so if runs may overlap,
// call it in a step to get the same value in every attempt.
//
//go:noinline
func (k Kind[A, R]) LastResult(ctx context.Context) (R, error) {
	var result R
	err := k.kind.lastResult(ctx, &result)
	return result, err
}

// LastResult is [Kind.LastResult] for a flow. After Again, it is the result with which the chain has ended. Make it a step:
//
//	last, err := heddle.RunStep(f, "last result", Sync.LastResult)
//
//go:noinline
func (k FlowKind[A, R]) LastResult(ctx context.Context) (R, error) {
	var result R
	err := k.kind.asFlow().lastResult(ctx, &result)
	return result, err
}

func (k untypedKind) lastResult(ctx context.Context, into any) error {
	kind := k.storedName()
	op := fmt.Sprintf("last result of %q", kind)
	a := attempt.From(ctx)
	if a == nil || a.Backend == nil {
		return fmt.Errorf("%s: %w; pass the context that the handler was given", op, ErrNotInHandler)
	}
	name := ""
	if a.Lease.GetKind() == kind {
		name = a.Lease.GetName()
	}
	res, err := a.Backend.LastResult(ctx, kind, name)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", op, err)
	case !res.GetScheduled():
		return NoRetry(fmt.Errorf("%s: %w: this run belongs to no schedule; to start a run by hand, trigger its schedule", op, ErrNoResult))
	case res.GetAmbiguous():
		return NoRetry(fmt.Errorf("%s: %w: run %s has several such jobs; give each its own Name, and let it ask for its own result", op, ErrInvalid, res.GetWorkflowId()))
	case res.GetWorkflowId() == "":
		return nil
	}
	err = decodeOrDecline(ctx, a, k.known, decodeResult, res.GetResult(), into, valueSource{"the last result", k.name})
	if err != nil && a.Declined() != nil {
		return a.Declined()
	}
	if err == nil && k.known == nil && len(res.GetResult()) > 0 {
		err = checkNotRenamed(res.GetResult(), pointeeType(into))
	}
	if err != nil {
		setZero(into)
		return fmt.Errorf("%s, as a %v: %w; correct the type, or delete run %s to pass over its result", op, pointeeType(into), withoutValues(err), res.GetWorkflowId())
	}
	return nil
}
