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

// answerError is an error that an engine answered.
type answerError struct {
	op       string
	sentinel error
	message  string
	cause    error // the error of the transport; nil for an answer about one of several
}

// Error says what was asked and what came of it, each once: engines often name
// the operation and the kind of error themselves.
func (e *answerError) Error() string {
	text := e.message
	if e.sentinel != nil && !strings.Contains(text, e.sentinel.Error()) {
		text = e.sentinel.Error() + ": " + text
	}
	if strings.HasPrefix(text, e.op+" ") {
		return text
	}
	return e.op + ": " + text
}

func (e *answerError) Unwrap() []error {
	var errs []error
	if e.sentinel != nil {
		errs = append(errs, e.sentinel)
	}
	if e.cause != nil {
		errs = append(errs, e.cause)
	}
	return errs
}

// sentinels says which error callers see for a Connect code. Codes that are not
// here speak for themselves.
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

// FromConnect gives the error of a call the form callers branch on.
func FromConnect(op string, err error) error {
	var ce *connect.Error
	if !errors.As(err, &ce) {
		return fmt.Errorf("%s: %w", op, err)
	}
	if rpc.WasReset(err) {
		return &answerError{op: op, sentinel: ErrUnavailable, message: ce.Message(), cause: err}
	}
	sentinel := sentinels[ce.Code()]
	message := inGo(ce.Code(), TrimGroupIndex(ce.Message()))
	switch {
	case errors.Is(err, rpc.ErrNoAPI):
	case sentinel == nil:
		message = ce.Code().String() + ": " + message
	case IsTooLarge(err):
		sentinel = dag.ErrInvalid
	}
	return &answerError{op: op, sentinel: sentinel, message: message, cause: err}
}

// ContextEnded is the error of a call whose context has ended: err is what the last
// try came to.
func ContextEnded(ctx context.Context, op string, err error) error {
	if errors.Is(err, ctx.Err()) {
		return FromConnect(op, err)
	}
	return fmt.Errorf("%s: %w: %w", op, ctx.Err(), FromConnect("last try", err))
}

// IsTooLarge reports whether the engine does not even read such a request. One that has too
// much to do says for how long.
func IsTooLarge(err error) bool {
	return connect.CodeOf(err) == connect.CodeResourceExhausted && connect.IsWireError(err) && rpc.RetryAfter(err) == 0
}

// TrimGroupIndex takes away the place among others that travelled in the same request, as in
// "submissions[3].job.args": callers know only of their own.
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

// FromCode does the same for a code that came by name.
func FromCode(op, name, message string) error {
	var code connect.Code
	if err := code.UnmarshalText([]byte(name)); err != nil {
		return &answerError{op: op, message: name + ": " + message}
	}
	return FromConnect(op, connect.NewError(code, errors.New(message)))
}

// inGo adds what a message for everybody leaves out for users of the SDK.
func inGo(code connect.Code, message string) string {
	switch {
	case code == connect.CodeUnauthenticated && strings.Contains(message, "Authorization: Bearer"):
		return message + "; in Go, set ClientConfig.Token"
	case code == connect.CodeInvalidArgument && strings.Contains(message, ".args: ") && strings.Contains(message, "over the limit"):
		return message + "; keep large data elsewhere and pass its key, or start the engine with a higher --max-body"
	}
	return message
}
