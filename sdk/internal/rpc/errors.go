package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/header"
)

// Safety says when a call may be repeated.
type Safety uint8

const (
	// Repeatable calls change nothing the second time.
	Repeatable Safety = iota
	// OnceOnly calls are repeated only if the engine surely did nothing.
	OnceOnly
)

// TimeoutAsUnavailable gives the end of a time limit that the caller did not set, but one try or
// the engine did, as what it is to the caller: nobody answered. A limit of the
// caller's is known to the engine too, which may be the first to say so.
func TimeoutAsUnavailable(ctx context.Context, err error) error {
	_, limited := ctx.Deadline()
	if connect.CodeOf(err) != connect.CodeDeadlineExceeded || ctx.Err() != nil || limited && connect.IsWireError(err) {
		return err
	}
	text := "no answer in time"
	if ce := new(connect.Error); connect.IsWireError(err) && errors.As(err, &ce) {
		text = ce.Message()
	}
	return connect.NewError(connect.CodeUnavailable, errors.New(text))
}

// IsMisconfigured: the address is at fault, or the configuration of this side. Another
// engine may answer, but to ask the same one again is in vain.
func IsMisconfigured(err error) bool {
	var unknown *tls.CertificateVerificationError
	return errors.Is(err, ErrNoAPI) || errors.Is(err, http.ErrSchemeMismatch) || errors.As(err, &unknown)
}

// CanRetry says whether the call may be repeated after err.
func CanRetry(err error, s Safety) bool {
	if IsMisconfigured(err) {
		return true // no engine has seen it
	}
	switch connect.CodeOf(err) {
	case connect.CodeUnavailable:
		return s == Repeatable || connect.IsWireError(err) && !doubtful(err) || neverSent(err)
	case connect.CodeResourceExhausted:
		// Without a delay it is the request that is too large.
		return RetryAfter(err) > 0
	case connect.CodeUnknown, connect.CodeInternal, connect.CodeCanceled:
		// A connection that broke in the middle, told by the transport.
		return s == Repeatable && !connect.IsWireError(err) && broken(err)
	}
	return false
}

// doubtful: the engine says that it may have done it all the same.
func doubtful(err error) bool {
	var ce *connect.Error
	return errors.As(err, &ce) && ce.Meta().Get(header.Doubt) != ""
}

// WasReset: the engine's end of the connection went away. Connect calls that
// cancelled, though nobody on this side has cancelled anything.
func WasReset(err error) bool {
	return connect.CodeOf(err) == connect.CodeCanceled && !connect.IsWireError(err) && !errors.Is(err, context.Canceled) && broken(err)
}

// neverSent: the connection was not even made.
func neverSent(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// broken: a connection, or a stream of one, ended in the middle. HTTP/2 tells that
// by text alone.
func broken(err error) bool {
	var op net.Error
	if errors.As(err, &op) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return true
	}
	text := err.Error()
	return strings.Contains(text, "stream error: stream ID") || strings.Contains(text, "http2: client connection")
}

// RetryAfter is how long an engine that is overloaded asks callers to stay away. One
// that is unavailable may name a time as well, for those who know no other engine:
// here the growing delay does, since another one may lead in a moment.
func RetryAfter(err error) time.Duration {
	var ce *connect.Error
	if !errors.As(err, &ce) || ce.Code() != connect.CodeResourceExhausted {
		return 0
	}
	seconds, perr := strconv.ParseFloat(ce.Meta().Get("Retry-After"), 64)
	if perr != nil || seconds < 0 || seconds > 3600 {
		return 0
	}
	return time.Duration(seconds * float64(time.Second))
}
