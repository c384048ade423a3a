package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"strconv"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/network/dialer"
	"github.com/heddle-io/heddle/internal/protocol/header"
)

// Safety says when a call may be repeated.
type Safety uint8

const (
	// Repeatable calls change nothing the second time.
	Repeatable Safety = iota
	// OnceOnly calls are repeated only if the engine surely did nothing.
	OnceOnly
)

// TimeoutAsUnavailable turns a timeout that the caller has not set into the code Unavailable, so that the call is
// repeated. Such a timeout is that of one try, or the engine's own. The caller's deadline stays a timeout.
// The engine knows that deadline too, and may notice its end before ctx does.
func TimeoutAsUnavailable(ctx context.Context, err error) error {
	if connect.CodeOf(err) != connect.CodeDeadlineExceeded {
		return err
	}
	_, hasDeadline := ctx.Deadline()
	if ctx.Err() != nil || (hasDeadline && connect.IsWireError(err)) {
		return err
	}
	return asUnavailable(err)
}

// AbandonedAsUnavailable is like TimeoutAsUnavailable, for a call that is repeated until ctx is done. Until then, it
// converts every timeout, even if ctx has a deadline, because the engine may have timed out waiting for Postgres. It
// also converts the error of a call that the engine cancelled while it shut down.
func AbandonedAsUnavailable(ctx context.Context, err error) error {
	code := connect.CodeOf(err)
	isAbandoned := code == connect.CodeDeadlineExceeded || (code == connect.CodeCanceled && connect.IsWireError(err))
	if !isAbandoned || ctx.Err() != nil {
		return err
	}
	return asUnavailable(err)
}

// asUnavailable returns an error with the code Unavailable, and with the engine's message if err has one.
func asUnavailable(err error) error {
	text := "no answer in time"
	var ce *connect.Error
	if connect.IsWireError(err) && errors.As(err, &ce) {
		text = ce.Message()
	}
	return connect.NewError(connect.CodeUnavailable, errors.New(text))
}

// IsMisconfigured reports whether a call has failed through a wrong address or the client's TLS settings.
// Another address may work, but asking the same one again is useless.
func IsMisconfigured(err error) bool {
	var unknown *tls.CertificateVerificationError
	return errors.Is(err, ErrNoAPI) || errors.Is(err, http.ErrSchemeMismatch) || errors.As(err, &unknown)
}

// CanRetry reports whether a call may be repeated after err.
func CanRetry(err error, s Safety) bool {
	if IsMisconfigured(err) {
		return true // no engine has seen it
	}
	switch connect.CodeOf(err) {
	case connect.CodeUnavailable:
		refusedByEngine := connect.IsWireError(err) && !mayHaveBeenDone(err)
		return s == Repeatable || refusedByEngine || wasNeverSent(err)
	case connect.CodeResourceExhausted:
		// An overloaded engine names a delay. Without one, the request is too large.
		return RetryAfter(err) > 0
	}
	return s == Repeatable && WasInterrupted(err)
}

// mayHaveBeenDone reports whether the engine says that a call may have taken effect in spite of its error.
func mayHaveBeenDone(err error) bool {
	var ce *connect.Error
	return errors.As(err, &ce) && ce.Meta().Get(header.Doubt) != ""
}

// WasInterrupted reports whether the connection broke in the middle of a call. Connect reports that with one of three
// codes, depending on how much of the response had arrived.
func WasInterrupted(err error) bool {
	switch connect.CodeOf(err) {
	case connect.CodeUnknown, connect.CodeInternal, connect.CodeCanceled:
		return !connect.IsWireError(err) && !errors.Is(err, context.Canceled) && dialer.IsBrokenConnection(err)
	}
	return false
}

// wasNeverSent reports whether a call has failed before there was a connection.
func wasNeverSent(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// RetryAfter returns how long an overloaded engine asks its callers to wait, or 0 for other errors. An engine that is
// unavailable may name a time too. That is ignored, because another engine may become the leader much sooner.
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
