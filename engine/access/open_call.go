package access

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"
)

// These are the causes with which WhileValid cancels a context.
var (
	// ErrTokenEnded means that the token of an open call has expired or was revoked.
	ErrTokenEnded = errors.New("the token is no longer valid")
	// ErrTokenChanged means that the token of an open call now has a different name, role or scope.
	ErrTokenChanged = errors.New("the rights of the token have changed; repeat the call")
)

// WhileValid returns a context for a long-lived request, such as a stream. The context is cancelled within two
// seconds after the request's token expires, or after its line in the token file is changed or deleted. The request
// must have passed through Wrap. Call stop when the response is complete.
func (g *Gate) WhileValid(r *http.Request) (ctx context.Context, stop func()) {
	caller := From(r.Context())
	secret, owner, hasToken := g.shownToken(r)
	isForwarded := caller.Peer && r.Header.Get(callerHeader) != ""
	if !hasToken || isForwarded || owner.Name != caller.Name {
		return r.Context(), func() {}
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	// Most calls end before the first check, and so need no goroutine.
	firstCheck := time.AfterFunc(reloadEvery, func() { cancel(g.awaitTokenEnd(ctx, secret, caller)) })
	return ctx, func() {
		firstCheck.Stop()
		cancel(nil)
	}
}

// awaitTokenEnd returns why a token no longer stands for its caller, or nil once ctx has ended.
func (g *Gate) awaitTokenEnd(ctx context.Context, secret string, caller Caller) error {
	ticker := time.NewTicker(reloadEvery)
	defer ticker.Stop()
	for {
		current, err := g.findHolder(secret)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrTokenEnded, err)
		}
		current.Peer = caller.Peer
		if current != caller {
			return ErrTokenChanged
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}

// shownToken returns the token or login that a request shows, and whose it is. It may have expired.
func (g *Gate) shownToken(r *http.Request) (secret string, owner Caller, ok bool) {
	if !g.CanLogin() {
		return "", Caller{}, false
	}
	secret, ok = bearer(r)
	if !ok {
		secret, _ = cookie(r)
	}
	owner, err := g.findHolder(secret)
	return secret, owner, err == nil || owner.Name != Anonymous
}
