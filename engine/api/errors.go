package api

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/header"
	"github.com/heddle-io/heddle/internal/sqlstate"
)

// errorMapping says how the outside sees an error: under which code, and after which
// time a repeat makes sense (0: not by itself).
type errorMapping struct {
	err        error
	code       connect.Code
	retryAfter time.Duration
}

// errorMappings is the one table of errors. The first rule whose error is wrapped
// decides; what no rule knows is looked at by away, else it is internal.
var errorMappings = []errorMapping{
	{model.ErrInvalid, connect.CodeInvalidArgument, 0},
	{dag.ErrInvalid, connect.CodeInvalidArgument, 0},
	{ErrUnknownSession, connect.CodeNotFound, 0},
	{model.ErrNotFound, connect.CodeNotFound, 0},
	{model.ErrAlreadyExists, connect.CodeAlreadyExists, 0},
	{model.ErrChanged, connect.CodeAborted, 0},
	{ErrStaleLease, connect.CodeAborted, 0},
	{model.ErrStale, connect.CodeAborted, 0},
	{model.ErrRefused, connect.CodeFailedPrecondition, 0},
	{dag.ErrRefused, connect.CodeFailedPrecondition, 0},
	{model.ErrDoubt, connect.CodeUnavailable, time.Second},
	{model.ErrOutdated, connect.CodeUnavailable, 200 * time.Millisecond},
	{model.ErrKeyBusy, connect.CodeUnavailable, 200 * time.Millisecond},
	{model.ErrNotStarted, connect.CodeUnavailable, 200 * time.Millisecond},
	{model.ErrFlowLocked, connect.CodeUnavailable, time.Second},
	{model.ErrMailboxFull, connect.CodeResourceExhausted, time.Second},
	{ErrNotLeader, connect.CodeUnavailable, 200 * time.Millisecond},
	{ErrUnavailable, connect.CodeUnavailable, time.Second},
	{ErrOverloaded, connect.CodeResourceExhausted, time.Second},
	{context.Canceled, connect.CodeCanceled, 0},
	{context.DeadlineExceeded, connect.CodeDeadlineExceeded, 0},
}

// errorInterceptor turns the errors of handlers into coded ones, and logs those that the
// outside does not get to see.
type errorInterceptor struct{ log *slog.Logger }

var _ connect.Interceptor = errorInterceptor{}

// WrapUnary implements connect.Interceptor.
func (c errorInterceptor) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		res, err := next(ctx, req)
		if err != nil {
			return nil, c.convertAndLog(ctx, req.Spec().Procedure, err)
		}
		return res, nil
	}
}

// WrapStreamingClient implements connect.Interceptor.
func (errorInterceptor) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

// WrapStreamingHandler implements connect.Interceptor.
func (c errorInterceptor) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, conn connect.StreamingHandlerConn) error {
		if err := next(ctx, conn); err != nil {
			return c.convertAndLog(ctx, conn.Spec().Procedure, err)
		}
		return nil
	}
}

// convertAndLog gives the coded error and logs it if it is internal.
func (c errorInterceptor) convertAndLog(ctx context.Context, procedure string, err error) *connect.Error {
	e := toConnectError(err)
	switch {
	case e.Code() != connect.CodeInternal || ctx.Err() != nil:
	case isProtocolError(e):
		c.log.DebugContext(ctx, "client disconnected", "procedure", procedure, "error", err)
	default:
		c.log.ErrorContext(ctx, "call failed", "procedure", procedure, "error", err)
	}
	return e
}

// isProtocolError reports whether Connect found what a client sent cut off, or no message
// at all. It marks that by the text alone.
func isProtocolError(e *connect.Error) bool {
	return strings.HasPrefix(e.Message(), "protocol error: ")
}

// errInternal is all that the outside learns of an unforeseen error.
var errInternal = errors.New("internal error; look for details in the engine's log")

// toConnectError gives an error as the outside sees it.
func toConnectError(err error) *connect.Error {
	var done *connect.Error
	if errors.As(err, &done) {
		return done
	}
	for _, r := range errorMappings {
		if errors.Is(err, r.err) {
			e := withRetryAfter(connect.NewError(r.code, publicError(r, err)), r.retryAfter)
			if errors.Is(r.err, model.ErrDoubt) {
				e.Meta().Set(header.Doubt, "1")
			}
			return e
		}
	}
	if e := outageError(err); e != nil {
		return e
	}
	return connect.NewError(connect.CodeInternal, errInternal)
}

// publicError is the text of an error. What ended a transaction in doubt, or made
// something unavailable, may hold SQL or addresses: only the sentinel is shown.
func publicError(r errorMapping, err error) error {
	if errors.Is(r.err, model.ErrMailboxFull) { // the store writes its whole text for the sender
		return err
	}
	if r.code == connect.CodeUnavailable || r.code == connect.CodeResourceExhausted {
		return r.err
	}
	return err
}

// outageError knows errors of the database and the network that pass by themselves,
// without knowing the driver: by SQLSTATE, and as network errors.
func outageError(err error) *connect.Error {
	var state interface{ SQLState() string }
	if errors.As(err, &state) {
		return sqlStateError(state.SQLState())
	}
	var network net.Error
	var connection interface{ SafeToRetry() bool } // whatever it answers: only errors of a connection have it
	switch {
	case errors.As(err, &network), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF),
		errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE),
		errors.As(err, &connection):
		return withRetryAfter(connect.NewError(connect.CodeUnavailable, errors.New("postgres cannot be reached")), time.Second)
	}
	return nil
}

// outages are the errors of the database that pass by themselves, as the outside
// sees them.
var outages = map[sqlstate.Kind]struct {
	code  connect.Code
	text  string
	retry time.Duration
}{
	sqlstate.Conflict: {connect.CodeUnavailable, "postgres reported a conflict; try again", 100 * time.Millisecond},
	sqlstate.Away:     {connect.CodeUnavailable, "postgres cannot be reached", time.Second},
	sqlstate.ReadOnly: {connect.CodeUnavailable, "postgres is read-only", time.Second},
	sqlstate.Full:     {connect.CodeResourceExhausted, "postgres is out of resources", time.Second},
	sqlstate.Refused:  {connect.CodeUnavailable, "postgres refuses the engine's login", time.Second},
	sqlstate.Slow:     {connect.CodeDeadlineExceeded, "postgres took too long to answer", 0},
}

// sqlStateError maps a SQLSTATE; nil: the error is internal.
func sqlStateError(state string) *connect.Error {
	o, passes := outages[sqlstate.Of(state).Kind]
	switch {
	case !passes:
		return nil
	case state == "53100":
		o.text, o.retry = "postgres has no disk space left", 10*time.Second
	case state == "53300":
		o.text = "postgres has no free connection"
	}
	return withRetryAfter(connect.NewError(o.code, errors.New(o.text)), o.retry)
}

// withRetryAfter adds the time after which to try again: as google.rpc.RetryInfo, and
// from a second on as a header, which knows only whole ones.
func withRetryAfter(e *connect.Error, after time.Duration) *connect.Error {
	if after <= 0 {
		return e
	}
	if d, err := connect.NewErrorDetail(&errdetails.RetryInfo{RetryDelay: durationpb.New(after)}); err == nil {
		e.AddDetail(d)
	}
	if after >= time.Second {
		e.Meta().Set("Retry-After", strconv.Itoa(int(math.Ceil(after.Seconds()))))
	}
	return e
}

// isTransient reports whether the same call may succeed later.
func isTransient(e *connect.Error) bool {
	return e.Code() == connect.CodeUnavailable || e.Code() == connect.CodeResourceExhausted
}

// panicHandler turns a panic of a handler into an internal error.
func panicHandler(log *slog.Logger) func(context.Context, connect.Spec, http.Header, any) error {
	return func(ctx context.Context, spec connect.Spec, _ http.Header, value any) error {
		log.ErrorContext(ctx, "handler panicked", "procedure", spec.Procedure, "panic", value, "stack", string(debug.Stack()))
		return connect.NewError(connect.CodeInternal, errInternal)
	}
}
