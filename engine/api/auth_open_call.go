package api

import (
	"context"
	"errors"
	"net/http"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/internal/protocol/header"
)

// endWithToken ends the calls that wait for events, and streams, once their token is no longer valid. It stands before
// the forwarder, since only the engine that has received a call checks its token.
func endWithToken(next http.Handler, gate *access.Gate) http.Handler {
	staysOpen := map[string]bool{}
	eachMethod(func(path string, method protoreflect.MethodDescriptor) {
		staysOpen[path] = IsLong(path) || method.IsStreamingClient() || method.IsStreamingServer()
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if staysOpen[r.URL.Path] {
			ctx, stop := gate.WhileValid(r)
			defer stop()
			r = r.WithContext(ctx)
		}
		next.ServeHTTP(w, r)
	})
}

// explainTokenEnd replaces the error of a call that endWithToken has ended. It returns other errors, and nil, unchanged.
func explainTokenEnd(ctx context.Context, procedure string, err error) error {
	if err == nil {
		return nil
	}
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, access.ErrTokenEnded):
		return connect.NewError(connect.CodeUnauthenticated, cause)
	case errors.Is(cause, access.ErrTokenChanged):
		interrupted := connect.NewError(connect.CodeUnavailable, cause)
		if permissionFor(procedure).changesState { // a Post that waits for its reply has already stored its message
			interrupted.Meta().Set(header.Doubt, "1")
		}
		return interrupted
	}
	return err
}
