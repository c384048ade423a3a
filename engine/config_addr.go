package engine

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
)

// ownAddr returns the address at which others reach this node. known is false if the configuration alone does not
// determine it, because Listen has no fixed host or port.
func (c Config) ownAddr() (addr string, known bool) {
	if c.Advertise != "" {
		return c.Advertise, true
	}
	host, port, err := splitAddr(c.Listen)
	return c.Listen, err == nil && port != 0 && !isWildcardHost(host)
}

// advertisedAddr returns the address at which others reach this node, given the one that its listener got. It
// returns "" if Listen covers every address of the machine and Advertise is not set.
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

// splitAddr splits host:port. Its errors say how to correct the address.
func splitAddr(addr string) (host string, port int, err error) {
	if strings.Contains(addr, "://") || strings.ContainsAny(addr, " \t") {
		return "", 0, fmt.Errorf("%q is not an address; use host:port, without a scheme and without spaces", addr)
	}
	host, p, err := net.SplitHostPort(addr)
	var addrErr *net.AddrError
	if errors.As(err, &addrErr) {
		return "", 0, fmt.Errorf("%q: %s; use host:port, with an IPv6 address in brackets", addr, addrErr.Err)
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

// isWildcardHost reports whether host stands for every address of the machine, as "" and 0.0.0.0 do.
func isWildcardHost(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}

// hasZone reports whether host has an IPv6 zone, as in fe80::1%eth0. A zone means nothing on other machines.
func hasZone(host string) bool { return strings.Contains(host, "%") }
