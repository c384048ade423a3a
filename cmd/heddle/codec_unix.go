//go:build unix

package main

import (
	"errors"
	"os"
	"syscall"
)

// copyAccess gives a draft the owner and the mode of the file that it will replace, so that the same programs can read it.
func copyAccess(draft *os.File, path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	return errors.Join(draft.Chown(int(owner.Uid), int(owner.Gid)), draft.Chmod(info.Mode().Perm()))
}
