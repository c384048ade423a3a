package dsn

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"
)

// The driver tries the hosts of an address in their order, and waits for each dead one until its timeout. So a Source
// remembers the host that last passed the checks, and tries that one first.

// hostPort is one host of an address, as it is written there.
type hostPort struct {
	host string
	port uint16
}

// waysOf returns the hosts of a configuration in their order. A host appears twice if TLS is optional.
func waysOf(config *pgconn.Config) []*pgconn.FallbackConfig {
	return append([]*pgconn.FallbackConfig{{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}}, config.Fallbacks...)
}

// tryLastHostFirst moves the last good host to the front. The others keep their order.
func (s *Source) tryLastHostFirst(config *pgconn.Config) {
	last := s.lastHost.Load()
	if last == nil {
		return
	}
	isLast := func(way *pgconn.FallbackConfig) bool { return hostPort{way.Host, way.Port} == *last }
	first := slices.DeleteFunc(waysOf(config), func(way *pgconn.FallbackConfig) bool { return !isLast(way) })
	ways := append(first, slices.DeleteFunc(waysOf(config), isLast)...)
	config.Host, config.Port, config.TLSConfig, config.Fallbacks = ways[0].Host, ways[0].Port, ways[0].TLSConfig, ways[1:]
}

// watchLookups lets a configuration note what its host names resolve to. The returned function remembers the host that has
// led to an endpoint as the last good one.
func (s *Source) watchLookups(config *pgconn.Config) (noteGood func(endpoint)) {
	ways, lookUp, resolved := waysOf(config), config.LookupFunc, map[string][]string{}
	config.LookupFunc = func(ctx context.Context, host string) ([]string, error) {
		addresses, err := lookUp(ctx, host)
		resolved[host] = addresses
		return addresses, err
	}
	return func(at endpoint) {
		for _, way := range ways {
			leadsThere := func(host string) bool {
				_, address := pgconn.NetworkAddress(host, way.Port)
				return address == at.address || host == at.address // A lookup may return a port too.
			}
			if leadsThere(way.Host) || slices.ContainsFunc(resolved[way.Host], leadsThere) {
				s.lastHost.Store(&hostPort{way.Host, way.Port})
				return
			}
		}
	}
}
