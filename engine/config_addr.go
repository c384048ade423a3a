package engine

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
)

// ownAddr is the address of this node as far as the configuration tells it.
func (c Config) ownAddr() (addr string, known bool) {
	if c.Advertise != "" {
		return c.Advertise, true
	}
	host, port, err := splitAddr(c.Listen)
	return c.Listen, err == nil && port != 0 && !isWildcardHost(host)
}

// advertisedAddr is the address of a node that listens at addr, "" if only people
// can tell it.
func (c Config) advertisedAddr(addr net.Addr) string {
	if c.Advertise != "" {
		return c.Advertise
	}
	host, _, err := splitAddr(c.Listen)
	if err != nil || isWildcardHost(host) {
		return ""
	}
	_, port, err := net.SplitHostPort(addr.String())
	if err != nil {
		return ""
	}
	return net.JoinHostPort(host, port)
}

func splitAddr(addr string) (host string, port int, err error) {
	if strings.Contains(addr, "://") || strings.ContainsAny(addr, " \t") {
		return "", 0, fmt.Errorf("%q is not an address; use host:port, without a scheme and without spaces", addr)
	}
	host, p, err := net.SplitHostPort(addr)
	if why := (*net.AddrError)(nil); errors.As(err, &why) {
		return "", 0, fmt.Errorf("%q: %s; use host:port, with an IPv6 address in brackets", addr, why.Err)
	}
	if err != nil {
		return "", 0, err
	}
	port, err = strconv.Atoi(p)
	if err != nil || port < 0 || port > 65535 {
		return "", 0, fmt.Errorf("%q: the port %q is not between 0 and 65535", addr, p)
	}
	return host, port, nil
}

func isWildcardHost(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}

// hasZone is an address that means something on one machine only.
func hasZone(host string) bool { return strings.Contains(host, "%") }

func loopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}
