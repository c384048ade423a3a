//go:build !linux

package pg

import "syscall"

// giveUpUnacked does nothing here: keep-alives end a dead connection, later.
func giveUpUnacked(string, string, syscall.RawConn) error { return nil }
