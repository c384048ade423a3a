package dialer

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// The addresses say what they do. No socket is opened.
func TestManyAddresses(t *testing.T) {
	const dialTime = 2 * time.Second
	const handshake = 300 * time.Millisecond
	many := func(n int, addresses ...string) []string { return slices.Repeat(addresses, n) }
	for name, c := range map[string]struct {
		addresses []string
		within    time.Duration
		tried     int64
		found     bool
	}{
		"the first":      {append([]string{"near"}, many(25, "silent")...), 0, 1, true},
		"many fail":      {append(many(500, "fails"), "far"), handshake, 501, true},
		"one is silent":  {[]string{"silent", "near", "fails"}, nextAddress, 2, true},
		"many silent":    {append(many(500, "silent"), "far"), allAddresses + handshake, 501, true},
		"both kinds":     {append(many(50, "silent", "fails"), "far"), allAddresses + handshake, 101, true},
		"two are right":  {[]string{"far", "far"}, handshake, 2, true},
		"all fail":       {many(25, "fails"), 0, 25, false},
		"all are silent": {many(25, "silent"), dialTime, 25, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), dialTime)
			defer cancel()
			var tried atomic.Int64
			began := time.Now()
			conn, err := Race(ctx, c.addresses, func(ctx context.Context, address string) (net.Conn, error) {
				tried.Add(1)
				if address == "fails" {
					return nil, errors.New("refused")
				}
				select {
				case <-time.After(map[string]time.Duration{"far": handshake, "silent": time.Hour}[address]):
					conn, _ := net.Pipe()
					return conn, nil
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			})
			if took := time.Since(began); (conn != nil) != c.found || (err == nil) != c.found || took > c.within || tried.Load() != c.tried {
				t.Errorf("%s: %d tries in %v: %v", name, tried.Load(), took, err)
			}
		})
	}
}
