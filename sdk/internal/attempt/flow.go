package attempt

import (
	"context"
	"errors"
	"slices"
	"strconv"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/rules/idempotency"
)

// FlowBackend is what a round of a flow may ask of the engine. A Backend that can run flows also implements it.
type FlowBackend interface {
	// ReadCalls returns all calls of the flow, and its mail. The caller must not change them.
	ReadCalls(ctx context.Context) (*heddlev1.FlowState, error)
	// StoreCalls stores the changes of a round. It repeats the request itself if the engine asks for that.
	StoreCalls(ctx context.Context, round *heddlev1.Round) (*heddlev1.StoredRound, error)
	// CancelCalls cancels the calls with these nodes.
	CancelCalls(ctx context.Context, nodes []int32) error
	// Path returns the path of the flow in its run, or nil if it has none.
	Path(ctx context.Context) (*string, error)
	// NowUs returns the engine's time in Unix microseconds. It is only valid once the round has the flow's state.
	NowUs() int64
}

// ErrInFlow is the error of Step, Then and the like inside a flow, where they would act on the flow's own job.
var ErrInFlow = errors.New("this operation is not available inside a flow, because it would apply to the whole flow; use RunStep instead of Step, and move calls such as Then and AddNow into a child job")

// ErrWorkerLost is returned by a handler or a step in sdktest, to play a worker that dies at that point.
var ErrWorkerLost = errors.New(errtext.LostWorker(""))

// RoundResult is how the round of a flow has ended, before middleware has seen its error.
type RoundResult struct {
	Round  *heddlev1.Round // what the report is to store, or nil
	Parked bool
	Err    error // what the handler of the flow has returned
	// CutOff is true if a step may have had its effect, but its answer is not stored.
	CutOff bool
	// CarriesAnswer is true if the function has succeeded or waits, and Round has the answer of its last step. A failure that
	// replaces the report has to store that too, or the step would run again: see OnlyAnswer.
	CarriesAnswer bool
	// HasUnreadFailure is true if the function has succeeded without reading a call that has failed.
	HasUnreadFailure bool
	// PlacesToResume is set if the function stays where it waits. It has the places that its next round will read.
	PlacesToResume []int32
	// Undos is how many undo functions the function has registered. It is nil if a cancel would not end the flow where it fails.
	Undos *int32
}

// OnlyAnswer returns what a failure stores in place of a report that carries an answer. It omits the report's
// wait, which may be what the engine has refused.
func OnlyAnswer(round *heddlev1.Round) *heddlev1.Round {
	if round.GetAwaited() == nil {
		return round
	}
	isWait := func(c *heddlev1.Call) bool { return c.GetType() != heddlev1.CallType_CALL_TYPE_STEP }
	return &heddlev1.Round{Writes: round.GetWrites(), Stopping: round.GetStopping(), Calls: slices.DeleteFunc(slices.Clone(round.GetCalls()), isWait)}
}

// EndOf turns the output of a handler into an end, as Classify does. For a flow, it also returns what the report stores of
// the round, and corrects output. Middleware may fail a round, and change the text of its error. It cannot end a
// flow or turn a failure into a success, because that would skip work or its undoing.
func (a *Attempt) EndOf(output *Output, cause error) (End, *heddlev1.Round) {
	if end, isDeclined := a.endOfDecline(output, cause); isDeclined {
		return end, nil
	}
	end := Classify(output.Err, cause)
	if !a.Lease.GetFlow() || end.LeaseLost {
		return end.FailIfOnlyAttempt(a.Lease), nil
	}
	end = end.InFlow()
	round := a.RoundResult
	switch {
	case round == nil || (round.Err == nil && output.Err != nil):
		// The round has not run, or middleware has failed it. The flow is tried again.
		if end.Ending == heddlev1.Ending_ENDING_FAILED_NO_RETRY {
			end.Ending = heddlev1.Ending_ENDING_FAILED
		}
		end.Throttled = ""
		if round == nil || !round.CarriesAnswer {
			return end, nil
		}
		if end.Ending == heddlev1.Ending_ENDING_CANCELLED { // with a round, that would end the flow
			end.Ending = heddlev1.Ending_ENDING_FAILED
		}
		return end, OnlyAnswer(round.Round)
	case round.Parked:
		output.Result = nil
		return End{Ending: heddlev1.Ending_ENDING_PARKED}, round.Round
	case round.Err == nil:
		return end, round.Round
	}
	// The round's own error decides the ending. That of middleware only supplies the text, and may add codes.
	roundEnd := Classify(round.Err, cause).InFlow()
	output.Result = nil
	if output.Err == nil {
		output.Err = round.Err
	} else {
		roundEnd.Error = end.Error
		roundEnd.Codes = roundEnd.Codes.With(end.Codes.List()...)
	}
	return roundEnd, round.Round
}

// WithStep returns the context of a step of a flow. era rises when a retry makes the flow forget calls, so a step that runs
// again then gets a new StepKey. key derives the step's idempotency key from that of the flow, at any later time.
func (a *Attempt) WithStep(ctx context.Context, era int32, name string, key func(flow idempotency.Key) idempotency.Key) context.Context {
	return context.WithValue(ctx, stepContextKey{}, stepKeys{attempt: a, name: strconv.Itoa(int(era)) + "/" + name, deriveKey: key})
}
