package api

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/internal/sso"
)

// Config is the configuration of the API. Start from DefaultConfig.
type Config struct {
	// Prefix is the path under which everything is served, such as "/heddle". It has no slash at
	// its end. If it is empty, the API is at the root.
	Prefix string
	// MaxRequest is the size in bytes of the largest message from a client, after decompression.
	// The default is 4 MiB. Each message of a stream counts by itself. Methods that anybody may
	// call, and those that wait for events, allow less.
	MaxRequest int
	// Limits bounds the size of arguments and results, and the number of nodes in a graph.
	Limits wire.Limits
	// SessionTTL is how long a worker may be silent before its session is closed. The API only
	// tells it to the workers. The default is 15 seconds.
	SessionTTL time.Duration
	// HidePayloads asks workers to keep payloads out of their errors. Gate hides them in responses.
	HidePayloads bool
	// Interceptors run around every call except health checks. The first one is the outermost,
	// and all of them run before the interceptor that checks roles.
	Interceptors []connect.Interceptor
	// Gate finds out who calls. If it is nil, everybody may do everything.
	Gate *access.Gate
	// SSO logs people in, and needs Gate. If it is nil, there is no single sign-on.
	SSO *sso.Service
	// Page returns the handler of the admin page, which gets all requests that are not for the
	// API. welcome serves a short description of the API as text. If Page is nil, the root serves
	// that description.
	Page func(welcome http.Handler) (http.Handler, error)
	// AllowOrigins are the sites whose pages may read progress with a read token, in lower case,
	// such as "https://shop.example". "*" allows all sites.
	AllowOrigins []string
	// PublicURL is where people reach the admin page from outside. If it is empty, links to
	// approvals cannot be made.
	PublicURL string
	// Dev tells the admin page that it may offer help with the first steps.
	Dev bool
	// Logger gets internal errors and panics. If it is nil, they are dropped.
	Logger *slog.Logger
}

// DefaultConfig returns the configuration that suits most engines.
func DefaultConfig() Config {
	return Config{MaxRequest: 4 << 20, Limits: wire.DefaultLimits(), SessionTTL: 15 * time.Second}
}

// Validate returns an error that names every fault of the configuration, or nil.
func (c Config) Validate() error {
	var faults []error
	if c.Prefix != "" && (!strings.HasPrefix(c.Prefix, "/") || strings.HasSuffix(c.Prefix, "/")) {
		faults = append(faults, fmt.Errorf("prefix: %q must start with a slash and not end with one", c.Prefix))
	}
	if c.MaxRequest < 1<<10 {
		faults = append(faults, fmt.Errorf("max request: %d bytes are less than 1024", c.MaxRequest))
	}
	if c.Limits.MaxBody < 1 || c.Limits.MaxBody >= c.MaxRequest {
		faults = append(faults, fmt.Errorf("max body: %d bytes are not between 1 and max request, %d", c.Limits.MaxBody, c.MaxRequest))
	}
	if c.Limits.MaxNodes < 1 {
		faults = append(faults, fmt.Errorf("max nodes: %d is less than 1", c.Limits.MaxNodes))
	}
	if c.SessionTTL < time.Second {
		faults = append(faults, fmt.Errorf("session ttl: %v is less than 1s", c.SessionTTL))
	}
	return errors.Join(faults...)
}
