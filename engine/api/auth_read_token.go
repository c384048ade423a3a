package api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/uid"
)

// ReadTokenPrefix begins every read token, and no other one.
const ReadTokenPrefix = "heddle_read_"

var errInvalidReadToken = errors.New("this read token is not valid, or no longer; make a new one with ProgressService/CreateToken")

// readToken is who shows a read token. It may call ProgressService/Get for one workflow, and
// nothing else.
type readToken struct {
	workflow     uid.Workflow
	hasOwnExpiry bool // the token has an end of its own, and not that of the workflow
}

type readTokenKey struct{}

func readTokenOf(ctx context.Context) (readToken, bool) {
	v, ok := ctx.Value(readTokenKey{}).(readToken)
	return v, ok
}

func hasReadToken(ctx context.Context) bool {
	_, is := readTokenOf(ctx)
	return is
}

// readTokenHandler lets calls with read tokens pass by the gate, also those from pages of other sites
// that may read. Such a page gets nothing by what else its browser sends: without a read token
// it is told nothing.
type readTokenHandler struct {
	withGate, withoutGate http.Handler
	logs                  Logs
	allowedOrigins        []string
	errorWriter           *connect.ErrorWriter
}

// ServeHTTP implements http.Handler.
func (v *readTokenHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != heddlev1connect.ProgressServiceGetProcedure {
		v.withGate.ServeHTTP(w, r)
		return
	}
	h := w.Header()
	h.Add("Vary", "Origin")
	origin := r.Header.Get("Origin")
	allowed := origin != "" && (slices.Contains(v.allowedOrigins, "*") || slices.Contains(v.allowedOrigins, strings.ToLower(origin)))
	if r.Method == http.MethodOptions && r.Header.Get("Access-Control-Request-Method") != "" {
		if allowed {
			h.Set("Access-Control-Allow-Origin", origin)
			h.Set("Access-Control-Allow-Methods", "GET, POST")
			h.Set("Access-Control-Allow-Headers", "Authorization, Content-Type, Connect-Protocol-Version, Connect-Timeout-Ms")
			h.Set("Access-Control-Max-Age", "7200")
		}
		w.WriteHeader(http.StatusNoContent)
		return
	}
	kind, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	token = strings.TrimSpace(token)
	if !strings.EqualFold(kind, "Bearer") || !strings.HasPrefix(token, ReadTokenPrefix) {
		v.withGate.ServeHTTP(w, r)
		return
	}
	if allowed {
		h.Set("Access-Control-Allow-Origin", origin)
		h.Set("Access-Control-Expose-Headers", "Retry-After")
	}
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	id, timed, known, err := v.logs.FindToken(r.Context(), token)
	switch {
	case err != nil:
		_ = v.errorWriter.Write(w, r, connect.NewError(connect.CodeUnavailable, errors.New("the token cannot be checked right now; try again"))) // the caller has gone if this fails
	case !known:
		_ = v.errorWriter.Write(w, r, connect.NewError(connect.CodeUnauthenticated, errInvalidReadToken)) // the same
	default:
		ctx := access.With(r.Context(), access.Caller{Name: "read token"})
		v.withoutGate.ServeHTTP(w, r.WithContext(context.WithValue(ctx, readTokenKey{}, readToken{id, timed})))
	}
}
