//go:build unix

package tokenfile

import (
	"os"
	"syscall"
)

// copyOwner gives a file the user and the group of another. The engine often reads the token file through its group.
func copyOwner(to *os.File, from os.FileInfo) error {
	stat := from.Sys().(*syscall.Stat_t)
	return to.Chown(int(stat.Uid), int(stat.Gid))
}
