// Package callerr turns the failure of a call to an engine into the error that users of the SDK
// see. It has no state.
package callerr

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// The SDK exports and documents these errors.
var (
	ErrNotFound      = errors.New("not found")
	ErrAlreadyExists = errors.New("already exists")
	ErrUnavailable   = errors.New("unavailable")
	ErrOverloaded    = errors.New("overloaded")
	ErrDenied        = errors.New("denied")
)

// engineError is the error of a call to an engine, as users of the SDK get it.
type engineError struct {
	op       string // what was asked, such as "submit"
	sentinel error  // the error that errors.Is finds, such as ErrNotFound; it may be nil
	message  string
	cause    error // the error from Connect; it may be nil
}

// Error names the operation, the sentinel and the message. It leaves out the first two if the engine's message has them already.
func (e *engineError) Error() string {
	text := e.message
	if e.sentinel != nil && !strings.Contains(text, e.sentinel.Error()) {
		text = e.sentinel.Error() + ": " + text
	}
	if strings.HasPrefix(text, e.op+" ") {
		return text
	}
	return e.op + ": " + text
}

func (e *engineError) Unwrap() []error {
	var errs []error
	if e.sentinel != nil {
		errs = append(errs, e.sentinel)
	}
	if e.cause != nil {
		errs = append(errs, e.cause)
	}
	return errs
}

// sentinels has the error that users can test for, by the code of Connect. For other codes, the text names the code.
var sentinels = map[connect.Code]error{
	connect.CodeNotFound:           ErrNotFound,
	connect.CodeAlreadyExists:      ErrAlreadyExists,
	connect.CodeInvalidArgument:    dag.ErrInvalid,
	connect.CodeOutOfRange:         dag.ErrInvalid,
	connect.CodeFailedPrecondition: dag.ErrRefused,
	connect.CodeAborted:            attempt.ErrLeaseLost,
	connect.CodeUnavailable:        ErrUnavailable,
	connect.CodeResourceExhausted:  ErrOverloaded,
	connect.CodeUnauthenticated:    ErrDenied,
	connect.CodePermissionDenied:   ErrDenied,
	connect.CodeCanceled:           context.Canceled,
	connect.CodeDeadlineExceeded:   context.DeadlineExceeded,
}

// FromConnect turns the error of a call into one that users can test with errors.Is. op says what was asked.
func FromConnect(op string, err error) error {
	var ce *connect.Error
	if !errors.As(err, &ce) {
		return fmt.Errorf("%s: %w", op, err)
	}
	if rpc.WasInterrupted(err) {
		return &engineError{op: op, sentinel: ErrUnavailable, message: ce.Message(), cause: err}
	}
	sentinel := sentinels[ce.Code()]
	message := withGoAdvice(ce.Code(), TrimGroupIndex(ce.Message()))
	switch {
	case errors.Is(err, rpc.ErrNoAPI):
	case sentinel == nil:
		message = ce.Code().String() + ": " + message
	case IsTooLarge(err):
		sentinel = dag.ErrInvalid
	}
	return &engineError{op: op, sentinel: sentinel, message: message, cause: err}
}

// ContextEnded returns the error of a call that was given up because ctx has ended. err is the error of its last try.
func ContextEnded(ctx context.Context, op string, err error) error {
	if errors.Is(err, ctx.Err()) {
		return FromConnect(op, err)
	}
	return fmt.Errorf("%s: %w: %w", op, ctx.Err(), FromConnect("last try", err))
}

// IsTooLarge reports whether the engine has refused a request for its size. An overloaded
// engine responds with the same code, but also says when to try again.
func IsTooLarge(err error) bool {
	return connect.CodeOf(err) == connect.CodeResourceExhausted && connect.IsWireError(err) && rpc.RetryAfter(err) == 0
}

// TrimGroupIndex turns "submissions[3].job.args" at the start of a message into "job.args". The SDK sends
// the items of several callers in one request, and the index would mean nothing to any of them.
func TrimGroupIndex(message string) string {
	for _, field := range []string{"submissions[", "reports[", "steps["} {
		if rest, found := strings.CutPrefix(message, field); found {
			if _, after, found := strings.Cut(rest, "]."); found {
				return after
			}
		}
	}
	return message
}

// FromCode is FromConnect for an error that a response has as the name of a code and a message.
func FromCode(op, name, message string) error {
	var code connect.Code
	if err := code.UnmarshalText([]byte(name)); err != nil {
		return &engineError{op: op, message: name + ": " + message}
	}
	return FromConnect(op, connect.NewError(code, errors.New(message)))
}

// withGoAdvice adds advice for users of the SDK to a message that the engine has written for all clients.
func withGoAdvice(code connect.Code, message string) string {
	switch {
	case code == connect.CodeUnauthenticated && errtext.AsksForToken(message):
		return message + "; in Go, set ClientConfig.Token"
	case code == connect.CodeInvalidArgument && errtext.HasArgsOverLimit(message):
		return message + "; keep large data elsewhere and pass a reference to it, or start the engine with a higher --max-body"
	}
	return message
}

// Sentinel returns the error that users can test for after a response with this code, or nil.
func Sentinel(code connect.Code) error { return sentinels[code] }

// RefusalCode returns the code with which an engine would refuse a request for this reason.
func RefusalCode(reason error) connect.Code {
	for _, code := range []connect.Code{connect.CodeNotFound, connect.CodeAlreadyExists, connect.CodeInvalidArgument, connect.CodePermissionDenied} {
		if errors.Is(reason, sentinels[code]) {
			return code
		}
	}
	return connect.CodeFailedPrecondition
}
