// Package loopback recognizes the hosts that only this machine can reach. It starts no goroutine.
package loopback

import "net"

// IsHost reports whether host is "localhost" or a loopback IP address. host must have no port and no brackets.
// Other names are not resolved, and never count.
func IsHost(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
