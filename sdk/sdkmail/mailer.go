package sdkmail

import (
	"cmp"
	"context"
	"errors"
	"net"
	"time"

	"github.com/heddle-io/heddle/internal/network/cafile"
)

// Mailer sends emails through one mail server. It is safe for concurrent use. Share one among all handlers, so that
// what it learns about the server's limits applies to all of them.
type Mailer struct {
	cfg Config
	// roots are the CAs of the server's certificate. If nil, the system's are used.
	roots    *cafile.File
	pool     *pool
	history  *history
	breakers *breakers
	dial     func(ctx context.Context, network, address string) (net.Conn, error)
}

// New checks the settings, and returns all errors in them at once. It does not connect to the server: the first
// [Mailer.Send] does.
func New(cfg Config) (*Mailer, error) {
	cfg.Security = cmp.Or(cfg.Security, StartTLS)
	cfg.Connections = cmp.Or(cfg.Connections, defaultConnections)
	cfg.MailsPerConnection = cmp.Or(cfg.MailsPerConnection, defaultMailsPerConnection)
	cfg.StopWait = max(cmp.Or(cfg.StopWait, defaultStopWait), 0)
	m := &Mailer{
		cfg:      cfg,
		pool:     newPool(cfg.Connections, cfg.MailsPerConnection),
		history:  newHistory(),
		breakers: &breakers{all: map[campaignKey]*breaker{}},
		dial:     (&net.Dialer{Timeout: 30 * time.Second}).DialContext,
	}
	var caErr error
	if cfg.CAFile != "" {
		m.roots, caErr = cafile.Open(cfg.CAFile)
	}
	if caErr != nil {
		caErr = cfg.errorf("Config.CAFile: %w", caErr)
	}
	if err := errors.Join(cfg.validate(), caErr); err != nil {
		return nil, err
	}
	return m, nil
}

// Close closes the connections to the server. Call it after the worker has stopped. Close neither waits for nor
// interrupts emails that are being sent. Calls to [Mailer.Send] that are waiting for a connection, and all later calls,
// return an error.
func (m *Mailer) Close() { m.pool.close() }
