//go:build unix

package engine

import (
	"os"
	"syscall"
)

// lockFile fails if another process has f locked. The system frees the lock
// when the process ends, however it ends.
func lockFile(f *os.File) error {
	return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
}
