package heddle

import (
	"errors"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/errcode"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/callerr"
)

// Errors that callers can test for with [errors.Is].
var (
	// ErrNotFound: what the call names, such as a workflow, a node or a limit,
	// does not exist, or no longer does.
	ErrNotFound = callerr.ErrNotFound
	// ErrAlreadyExists: the id is taken by another workflow.
	ErrAlreadyExists = callerr.ErrAlreadyExists
	// ErrInvalid: the input itself is wrong, so the same call will always fail.
	// The message names the field and the value.
	ErrInvalid = dag.ErrInvalid
	// ErrRefused: the current state of the workflow does not allow the call.
	ErrRefused = dag.ErrRefused
	// ErrUnavailable: no engine answered, or none could serve the call, for as
	// long as the client retries (ClientConfig.RetryFor). If the context of the
	// call ended first, the error also wraps the context's error.
	ErrUnavailable = callerr.ErrUnavailable
	// ErrOverloaded: the engine was too busy to accept the call for as long as
	// the client retried.
	ErrOverloaded = callerr.ErrOverloaded
	// ErrDenied: the token is missing, unknown or expired, or it does not allow
	// the call.
	ErrDenied = callerr.ErrDenied
	// ErrNoResult: the job has not ended yet, it did not succeed, or its result
	// was too large to be kept. It also means that a flow has not replied to a
	// message or has published nothing, or that LastResult was called in a run
	// that no schedule has started.
	ErrNoResult = errors.New("no result")
	// ErrNotInHandler: the call needs the context of a running handler.
	ErrNotInHandler = errors.New("not in a handler")
)

// The reasons why the context of a handler ends, as returned by
// [context.Cause].
var (
	// ErrCancelled: someone cancelled the job, or a batch or workflow that
	// contains it.
	ErrCancelled = attempt.ErrCancelled
	// ErrTimeout: the attempt ran longer than its Timeout or Deadline allows, or
	// was silent for longer than its HeartbeatTimeout. [errors.Is] also finds it
	// in the error of a job, step, flow or wait that any time limit has ended.
	ErrTimeout = attempt.ErrTimeout
	// ErrLeaseLost: the engine has taken the job away from this worker. Whatever
	// the handler returns is discarded.
	ErrLeaseLost = attempt.ErrLeaseLost
	// ErrShutdown: the worker is stopping. If the handler now returns an error,
	// the job goes back to the front of its queue, and the attempt is not
	// counted.
	ErrShutdown = attempt.ErrShutdown
)

// ErrPanic is wrapped by the error of a handler that panicked.
var ErrPanic = attempt.ErrPanic

// CycleError names the nodes that wait for each other in a cycle. Submit
// returns it wrapped; get it with [errors.As].
type CycleError = dag.CycleError

// OutcomeError is what [Kind.Call] returns for a job that ended without
// succeeding. The error of a flow's call that has not succeeded wraps one too.
// WorkflowID is then that of the calling flow.
type OutcomeError struct {
	WorkflowID string
	Outcome    Outcome
	// Message is the last error of the handler, if there was one.
	Message string
	// MayHaveRun is true if the work may have been done all the same, because an attempt was lost, has timed out, or
	// was interrupted by a cancel or a worker's stop. Of a Map or a Batch, it says that some of its jobs may have run.
	// [Kind.Call] does not set it for a cancel, which Outcome shows.
	MayHaveRun bool

	codes errcode.Set
}

// Error says how the job ended and why.
func (e *OutcomeError) Error() string {
	if e.Message == "" {
		return fmt.Sprintf("job %s %s", e.WorkflowID, e.Outcome)
	}
	return fmt.Sprintf("job %s %s: %s", e.WorkflowID, e.Outcome, e.Message)
}

// NoRetry wraps err so that the job fails for good, whatever its retry policy
// says. A nil err stays nil.
func NoRetry(err error) error {
	if err == nil {
		return nil
	}
	return &attempt.ControlError{Ending: heddlev1.Ending_ENDING_FAILED_NO_RETRY, Err: err}
}

// RetryAfter wraps err so that the next attempt starts after d, not after the
// delay of the retry policy. The failed attempt still counts. A nil err stays
// nil, and a negative d is treated as zero.
func RetryAfter(err error, d time.Duration) error {
	if err == nil {
		return nil
	}
	return &attempt.ControlError{Ending: heddlev1.Ending_ENDING_FAILED, Delay: max(d, time.Microsecond), Err: err}
}

// Snooze returns an error that ends the attempt and lets the job run again
// after d. The attempt is not counted, but the deadline over all attempts keeps
// running. A negative d is treated as zero.
func Snooze(d time.Duration) error {
	return &attempt.ControlError{Ending: heddlev1.Ending_ENDING_SNOOZED, Delay: max(d, 0), Err: fmt.Errorf("snoozed for %v", max(d, 0))}
}

// Throttled returns an error for a provider that turns requests away, as with "429 Too
// Many Requests". The attempt is not counted. If the job uses the name, for instance by
// [JobOptions.Uses], no job that uses it starts before d has passed. Then they start one by
// one, and faster with each that ends. If it does not, only the job itself waits. A d of
// zero or less is a minute. A job that is turned away for 24 hours, and at least five
// times in a row, fails.
//
// If the worker's token has a scope, other jobs are held back only if the name is that
// of a queue in the scope.
func Throttled(name string, d time.Duration) error {
	if d <= 0 {
		d = time.Minute
	}
	return &attempt.ControlError{Ending: heddlev1.Ending_ENDING_SNOOZED, Delay: d, Throttled: name, Err: fmt.Errorf("%s is throttled for %v", name, d)}
}

// CancelSelf returns an error that ends the job as cancelled, with this reason.
func CancelSelf(reason string) error {
	if reason == "" {
		reason = "cancelled by its handler"
	}
	return &attempt.ControlError{Ending: heddlev1.Ending_ENDING_CANCELLED, Err: errors.New(reason)}
}

// Skip returns an error that ends the job as skipped, with this reason. Use it when there
// is nothing to do, as for a recipient who has unsubscribed. Nodes that wait for the job's
// success are skipped too, and what it has added with [Then] is dropped. Its batch does not
// count it as a failure, and a retry of the batch does not run it again. [Kind.Call],
// [Kind.Run] and [Kind.Map] return an [OutcomeError] whose Outcome is Skipped.
//
// A flow cannot be skipped: in its function or in one of its steps, Skip is a final error,
// like one from [NoRetry]. If an engine of the cluster is too old to know Skip, the attempt fails.
func Skip(reason string) error {
	if reason == "" {
		reason = "skipped by its handler"
	}
	return &attempt.ControlError{Ending: heddlev1.Ending_ENDING_SKIPPED, Err: errors.New(reason)}
}
