package rig

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// CanTellLinks: this system tells whose a connection is, so that single links
// can be cut.
const CanTellLinks = true

// socketOwners returns the name of the process that owns each TCP socket of
// the processes in pids. The keys are those of socketKey.
func socketOwners(pids map[int]string) map[string]string {
	files := make(map[string]string) // the target of a descriptor's link, and its process
	for pid, name := range pids {
		dir := filepath.Join("/proc", strconv.Itoa(pid), "fd")
		descriptors, _ := os.ReadDir(dir) // a process that has ended has none
		for _, d := range descriptors {
			if target, err := os.Readlink(filepath.Join(dir, d.Name())); err == nil {
				files[target] = name
			}
		}
	}
	table, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		return nil
	}
	owners := make(map[string]string)
	for line := range strings.Lines(string(table)) {
		// sl, local, remote, state, queues, timer, retransmits, uid, timeout, inode
		if field := strings.Fields(line); len(field) > 9 {
			if name, ok := files["socket:["+field[9]+"]"]; ok {
				owners[field[1]+" "+field[2]] = name
			}
		}
	}
	return owners
}

// socketKey identifies the socket at local that is connected to remote.
func socketKey(local, remote *net.TCPAddr) string {
	return hexAddr(local) + " " + hexAddr(remote)
}

// hexAddr writes an IPv4 address as /proc/net/tcp does.
func hexAddr(a *net.TCPAddr) string {
	ip := a.IP.To4()
	return fmt.Sprintf("%02X%02X%02X%02X:%04X", ip[3], ip[2], ip[1], ip[0], a.Port)
}
