//go:build unix && !linux

package rig

import "net"

// CanTellLinks: this system does not tell whose a connection is. Only all links
// to a process can be cut, not those from it.
const CanTellLinks = false

func socketOwners(map[int]string) map[string]string { return nil }

func socketKey(_, _ *net.TCPAddr) string { return "" }
