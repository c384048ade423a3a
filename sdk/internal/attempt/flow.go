package attempt

import (
	"context"
	"errors"
	"strconv"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/idempotency"
)

// FlowBackend is what a round of a flow may ask of the engine. A Backend that runs flows is one.
type FlowBackend interface {
	// ReadCalls returns all calls of the flow, and its mail. The caller must not change them.
	ReadCalls(ctx context.Context) (*heddlev1.FlowState, error)
	// StoreCalls stores what the round has gathered. Its answer is never one to send it again.
	StoreCalls(ctx context.Context, round *heddlev1.Round) (*heddlev1.StoredRound, error)
	// CancelCalls cancels the calls with these nodes.
	CancelCalls(ctx context.Context, nodes []int32) error
	// Path returns that of the flow, or nil if it has none.
	Path(ctx context.Context) (*string, error)
	// NowUs is the engine's clock in microseconds, once ReadCalls has been called.
	NowUs() int64
}

// ErrInFlow refuses what would act for a whole flow.
var ErrInFlow = errors.New("the job is a flow, and this would act for all of it; use RunStep, or start a job that does it")

// ErrWorkerLost is returned by a handler or a step in sdktest, to play a worker that dies at that point.
var ErrWorkerLost = errors.New("the worker was lost")

// RoundResult is how a round has ended.
type RoundResult struct {
	Round  *heddlev1.Round // nil: it stores nothing
	Parked bool
	Err    error // what the handler of the flow has returned
	// CutOff is true if a step may have had its effect, but its answer is not stored.
	CutOff bool
	// Undos is how many undo functions the function has registered. It is nil if a cancel would not end the flow where it fails.
	Undos *int32
}

// EndOf turns what a handler returned into an end, as Classify does, and returns what the round
// of a flow stores with it. Middleware can fail a round, and change the text of its error. It cannot
// end a flow or make a failure a success: that would skip work, or its undoing.
func (a *Attempt) EndOf(answer *Output, cause error) (End, *heddlev1.Round) {
	end := Classify(answer.Err, cause)
	if !a.Lease.GetFlow() || end.LeaseLost {
		return end, nil
	}
	switch left := a.RoundResult; {
	case left == nil || left.Err == nil && answer.Err != nil:
		if end.Ending == heddlev1.Ending_ENDING_FAILED_NO_RETRY {
			end.Ending = heddlev1.Ending_ENDING_FAILED
		}
		end.Throttled = ""
		return end, nil
	case left.Parked:
		answer.Result = nil
		return End{Ending: heddlev1.Ending_ENDING_PARKED}, left.Round
	case left.Err == nil:
		return end, left.Round
	default:
		own := Classify(left.Err, cause)
		answer.Result = nil
		if answer.Err == nil {
			answer.Err = left.Err
		} else {
			own.Error = end.Error
		}
		return own, left.Round
	}
}

// WithStep returns the context of a step of a flow. era keeps its StepKey apart from that of a step which the
// flow has forgotten. key derives its idempotency key from that of the flow.
func (a *Attempt) WithStep(ctx context.Context, era int32, name string, key func(flow idempotency.Key) idempotency.Key) context.Context {
	return context.WithValue(ctx, stepKey{}, stepKeys{numbered: a.stepKey(strconv.Itoa(int(era)) + "/" + name), idempotency: key(a.jobKey())})
}

// NewPanicError is the error of a panic, with its stack. Call it from the deferred function that has recovered.
func NewPanicError(p any) error { return panicked(p) }

// ControlOf finds the Control in an error; nil: there is none.
func ControlOf(err error) *ControlError { return controlOf(err) }

// TextOf is the text of an error, even if its methods panic.
func TextOf(err error) string { return textOf(err) }

// Is is errors.Is, even if the methods of the error panic.
func Is(err, target error) bool { return is(err, target) }
