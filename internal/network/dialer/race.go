package dialer

import (
	"cmp"
	"context"
	"errors"
	"net"
	"time"
)

const (
	// nextAddress is how long an address that is silent is tried before the next one, too.
	// If there are many, it is less: the last one is begun within allAddresses.
	nextAddress  = 100 * time.Millisecond
	allAddresses = 500 * time.Millisecond
)

// Race returns the first connection that one of the addresses gives. It begins with the next
// address as soon as one has failed, or has been silent for a while (RFC 8305). There must be at least one address.
func Race(ctx context.Context, addresses []string, try func(context.Context, string) (net.Conn, error)) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	results := make(chan result, len(addresses))
	pause := min(nextAddress, allAddresses/time.Duration(len(addresses)))
	var found net.Conn
	var errs []error
	for running := 0; ; {
		var silent <-chan time.Time
		if len(addresses) > 0 && ctx.Err() == nil {
			address := addresses[0]
			addresses, running, silent = addresses[1:], running+1, time.After(pause)
			go func() {
				conn, err := try(ctx, address)
				results <- result{conn, err}
			}()
		} else if running == 0 {
			break
		}
		select {
		case <-silent:
		case r := <-results:
			running--
			switch {
			case r.err != nil:
				errs = append(errs, r.err)
			case found == nil:
				found = r.conn
				cancel()
			default:
				r.conn.Close()
			}
		}
	}
	if found == nil {
		return nil, cmp.Or(errors.Join(errs...), ctx.Err())
	}
	return found, nil
}
