package engine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// ErrDataDirInUse is returned by Start when another running engine uses the
// data directory.
var ErrDataDirInUse = errors.New("data directory is in use by another engine")

// dirLock keeps two engines out of one data directory.
type dirLock struct{ file *os.File }

// lockDir locks a data directory until release is called. It returns ErrDataDirInUse if it cannot get the lock.
func lockDir(dir string) (*dirLock, error) {
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, fmt.Errorf("DataDir: %w", err)
	}
	if err := lockFile(f); err != nil {
		f.Close()
		return nil, fmt.Errorf("%w: %s", ErrDataDirInUse, dir)
	}
	return &dirLock{f}, nil
}

func (l *dirLock) release() error { return l.file.Close() }
