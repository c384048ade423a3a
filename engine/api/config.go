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
)

// Config of the API. Start from DefaultConfig.
type Config struct {
	// Prefix under which everything is mounted, as in "/heddle"; no slash at
	// its end. Empty: the root.
	Prefix string
	// MaxRequest is the most bytes of one message from a client, after
	// decompression: 4 MiB by default. Each message of a stream counts alone.
	// Methods that anybody may call, and those that wait for events, take less.
	MaxRequest int
	// Limits of what messages hold.
	Limits wire.Limits
	// SessionTTL is told to workers: a session that is silent for longer is
	// closed. 15 s by default.
	SessionTTL time.Duration
	// Interceptors run around every call but health checks, the first one
	// outermost; what Gate decides comes behind them.
	Interceptors []connect.Interceptor
	// Gate finds out who calls. Nil: everybody may everything.
	Gate *access.Gate
	// Page serves what is asked for with GET and is nothing else. Nil: the root
	// tells what there is, in words.
	Page func(welcome http.Handler) (http.Handler, error)
	// AllowOrigins are the sites whose pages may read progress with a read token, as in
	// "https://shop.example", in lower case; "*": all.
	AllowOrigins []string
	// PublicURL is where people reach the page from outside. Empty: there are no links to
	// approvals.
	PublicURL string
	// Dev: the page may offer what helps at first steps.
	Dev bool
	// Logger gets internal errors and panics. Nil: they are dropped.
	Logger *slog.Logger
}

// DefaultConfig gives the configuration that suits most.
func DefaultConfig() Config {
	return Config{MaxRequest: 4 << 20, Limits: wire.DefaultLimits(), SessionTTL: 15 * time.Second}
}

// Validate names every fault of the configuration.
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
