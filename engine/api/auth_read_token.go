package api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// ReadTokenPrefix is how every read token begins. No other token begins with it.
const ReadTokenPrefix = "heddle_read_"

var errInvalidReadToken = errors.New("this read token is invalid or has expired; create a new one with ProgressService/CreateToken")

// takesReadTokens reports whether a method may be called with a read token. Its handler checks what the token allows.
func takesReadTokens(procedure string) bool {
	return procedure == heddlev1connect.ProgressServiceGetProcedure || procedure == heddlev1connect.ProgressServicePublishedProcedure
}

type readTokenKey struct{}

func readTokenOf(ctx context.Context) (model.ReadToken, bool) {
	token, ok := ctx.Value(readTokenKey{}).(model.ReadToken)
	return token, ok
}

func hasReadToken(ctx context.Context) bool {
	_, ok := readTokenOf(ctx)
	return ok
}

// readTokenHandler checks read tokens, and lets the calls that have one bypass the gate. Only the
// responses to those calls get the CORS headers that let a page of another site read them. So such
// a page gains nothing from the login cookie that its browser may send along.
type readTokenHandler struct {
	withGate       http.Handler // gets all requests without a read token
	withoutGate    http.Handler
	logs           Logs
	allowedOrigins []string
	errorWriter    *connect.ErrorWriter
}

// ServeHTTP implements http.Handler.
func (h *readTokenHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !takesReadTokens(r.URL.Path) {
		h.withGate.ServeHTTP(w, r)
		return
	}
	w.Header().Add("Vary", "Origin")
	isPreflight := r.Method == http.MethodOptions && r.Header.Get("Access-Control-Request-Method") != ""
	if isPreflight {
		h.servePreflight(w, r)
		return
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	token = strings.TrimSpace(token)
	if !strings.EqualFold(scheme, "Bearer") || !strings.HasPrefix(token, ReadTokenPrefix) {
		h.withGate.ServeHTTP(w, r)
		return
	}
	h.serveWithToken(w, r, token)
}

// servePreflight answers a browser that asks whether a page of another site may make the call.
func (h *readTokenHandler) servePreflight(w http.ResponseWriter, r *http.Request) {
	if origin := r.Header.Get("Origin"); h.allowsOrigin(origin) {
		w.Header().Set("Access-Control-Allow-Origin", origin)
		w.Header().Set("Access-Control-Allow-Methods", "GET, POST")
		w.Header().Set("Access-Control-Allow-Headers", "Authorization, Content-Type, Connect-Protocol-Version, Connect-Timeout-Ms")
		w.Header().Set("Access-Control-Max-Age", "7200")
	}
	w.WriteHeader(http.StatusNoContent)
}

// serveWithToken looks up a read token, and passes the call on if the token is valid.
func (h *readTokenHandler) serveWithToken(w http.ResponseWriter, r *http.Request, token string) {
	if origin := r.Header.Get("Origin"); h.allowsOrigin(origin) {
		w.Header().Set("Access-Control-Allow-Origin", origin)
		w.Header().Set("Access-Control-Expose-Headers", "Retry-After")
	}
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	allows, found, err := h.logs.FindToken(r.Context(), token)
	switch {
	case err != nil:
		_ = h.errorWriter.Write(w, r, connect.NewError(connect.CodeUnavailable, errors.New("the token cannot be checked right now; try again"))) // the caller has gone if this fails
	case !found:
		refusal := auditRefusal(r.Context(), connect.NewError(connect.CodeUnauthenticated, errInvalidReadToken))
		_ = h.errorWriter.Write(w, r, refusal) // the caller has gone if this fails
	default:
		ctx := access.With(r.Context(), access.Caller{Name: "read token"})
		ctx = context.WithValue(ctx, readTokenKey{}, allows)
		h.withoutGate.ServeHTTP(w, r.WithContext(ctx))
	}
}

func (h *readTokenHandler) allowsOrigin(origin string) bool {
	if origin == "" {
		return false
	}
	return slices.Contains(h.allowedOrigins, "*") || slices.Contains(h.allowedOrigins, strings.ToLower(origin))
}
