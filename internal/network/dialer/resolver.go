package dialer

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// slowLookup is how long a lookup may take before the previous result is used instead. It is well below the shortest
// time limit of a call, which is one second.
const slowLookup = 200 * time.Millisecond

var shared = newResolver(func(host string) ([]string, error) {
	return net.DefaultResolver.LookupHost(context.Background(), host) // the system's configuration bounds it
})

// LookupHost returns the IP addresses of a host. It always asks the system, so it notices a changed address. If the name
// servers are slow or fail, it returns the addresses that they gave last (RFC 8767).
func LookupHost(ctx context.Context, host string) ([]string, error) {
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return []string{host}, nil
	}
	return shared.lookupHost(ctx, host)
}

// resolver runs at most one lookup for each host at a time, and remembers the results.
type resolver struct {
	ask func(host string) ([]string, error)

	mu     sync.Mutex
	latest map[string]*lookup
}

type lookup struct {
	startedAt time.Time
	previous  []string // nil if the host has no known address

	done chan struct{} // closed when ips and err are set
	ips  []string
	err  error
}

func newResolver(ask func(host string) ([]string, error)) *resolver {
	return &resolver{ask: ask, latest: make(map[string]*lookup)}
}

func (r *resolver) lookupHost(ctx context.Context, host string) ([]string, error) {
	l := r.start(host)
	var slow <-chan time.Time
	if l.previous != nil {
		slow = time.After(slowLookup - time.Since(l.startedAt))
	}
	select {
	case <-l.done:
		return slices.Clone(l.ips), l.err
	case <-slow:
		return slices.Clone(l.previous), nil
	case <-ctx.Done():
		err := ctx.Err()
		return nil, &net.DNSError{Name: host, Err: err.Error(), UnwrapErr: err, IsTimeout: errors.Is(err, context.DeadlineExceeded)}
	}
}

// start returns the running lookup of a host, and starts one if there is none.
func (r *resolver) start(host string) *lookup {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := &lookup{startedAt: time.Now(), done: make(chan struct{})}
	if last := r.latest[host]; last != nil {
		select {
		case <-last.done:
			l.previous = last.ips
		default:
			return last
		}
	}
	r.latest[host] = l
	go func() {
		defer close(l.done)
		l.ips, l.err = r.ask(host)
		if failure, ok := errors.AsType[*net.DNSError](l.err); ok && !failure.IsNotFound && l.previous != nil {
			l.ips, l.err = l.previous, nil
		}
	}()
	return l
}
