package pg

import (
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// giveUpUnacked has the system end a connection on which nothing arrives any
// more. It notices a lost way to the server and not a server that stands still.
func giveUpUnacked(network, _ string, c syscall.RawConn) error {
	if !strings.HasPrefix(network, "tcp") {
		return nil
	}
	var set error
	err := c.Control(func(fd uintptr) {
		set = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(unackedTime.Milliseconds()))
	})
	if err != nil {
		return err
	}
	return set
}
