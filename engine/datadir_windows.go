package engine

import (
	"os"

	"golang.org/x/sys/windows"
)

// lockFile fails if another process has f locked. The system frees the lock
// when the process ends, however it ends.
func lockFile(f *os.File) error {
	const exclusive = windows.LOCKFILE_EXCLUSIVE_LOCK | windows.LOCKFILE_FAIL_IMMEDIATELY
	return windows.LockFileEx(windows.Handle(f.Fd()), exclusive, 0, 1, 0, new(windows.Overlapped))
}
