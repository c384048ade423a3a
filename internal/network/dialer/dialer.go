// Package dialer makes the TCP connections of engines, workers and clients.
//
// Their time limits are short, because another engine can usually be tried. A name lookup may take much longer: five
// seconds, if the first name server is down. So the lookup does not count toward the dial timeout, it continues in a goroutine
// when its caller gives up, and its result serves later callers while lookups remain slow.
package dialer

import (
	"context"
	"errors"
	"net"
	"time"
)

// Dialer makes TCP connections. The zero value has no time limit.
type Dialer struct {
	// Timeout bounds the time from the end of the name lookup until an address accepts the connection. If 0, there is no limit.
	Timeout time.Duration
}

// With these keepalives, the system notices within half a minute that the other end of an idle connection is gone.
var system = net.Dialer{KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 15 * time.Second, Interval: 5 * time.Second, Count: 3}}

// DialContext connects to a host and port. Every error is a *net.OpError whose Op is "dial", which tells callers that nothing was sent.
func (d Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := d.dial(ctx, network, address)
	if err == nil {
		return conn, nil
	}
	if first, ok := errors.AsType[*net.OpError](err); ok && first.Op == "dial" {
		return nil, first
	}
	return nil, &net.OpError{Op: "dial", Net: network, Err: err}
}

func (d Dialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	ips, err := LookupHost(ctx, host)
	if err != nil {
		return nil, err
	}
	if d.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, d.Timeout)
		defer cancel()
	}
	return Race(ctx, ips, func(ctx context.Context, ip string) (net.Conn, error) {
		return system.DialContext(ctx, network, net.JoinHostPort(ip, port))
	})
}
