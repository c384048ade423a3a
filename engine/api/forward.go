package api

import (
	"cmp"
	"net/http"

	"github.com/heddle-io/heddle/engine/internal/forward"
)

// Other packages use these types of engine/internal/forward to tell the API where the leader is.
type (
	// Routing says how calls reach the leader.
	Routing = forward.Routing
	// Leadership knows which engine leads.
	Leadership = forward.Leadership
	// LeaderLocation says where the leader is.
	LeaderLocation = forward.LeaderLocation
)

// newForwarder returns the handler that sends the calls that need the leader there, and all others to local.
func newForwarder(local http.Handler, config Config, routing Routing) *forward.Handler {
	routing.Transport = auditedTransport{cmp.Or(routing.Transport, http.DefaultTransport)}
	return forward.New(local, forward.Config{
		Routing:         routing,
		ServedBy:        func(path string) forward.ServedBy { return methods[path].servedBy },
		MaxRequestBytes: config.MaxRequest,
		Gate:            config.Gate,
		WithRetryAfter:  withRetryAfter,
		Logger:          config.Logger,
	})
}
