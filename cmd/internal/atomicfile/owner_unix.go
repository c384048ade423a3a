//go:build unix

package atomicfile

import (
	"os"
	"syscall"
)

// copyOwner copies the user and group of a file, since programs often read it through its group.
func copyOwner(to *os.File, from os.FileInfo) error {
	stat := from.Sys().(*syscall.Stat_t)
	return to.Chown(int(stat.Uid), int(stat.Gid))
}
