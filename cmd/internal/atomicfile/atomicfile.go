// Package atomicfile replaces files of tokens and keys in one step, so that no program reads half of one and a crash
// loses nothing. It starts no goroutine.
package atomicfile

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// Replace writes newText to a file, provided that it still contains oldText. The file keeps its owner and mode.
// A missing file counts as empty, and is created so that only its owner can read it.
func Replace(path string, oldText, newText []byte) (err error) {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	draft, err := os.OpenFile(path+".lock", os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, os.ErrExist) {
		return fmt.Errorf("another command is changing the file; if no other command is running, delete %s.lock", path)
	} else if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.Remove(draft.Name()))
		}
	}()
	_, err = draft.Write(newText)
	if err := errors.Join(err, copyOwnerAndMode(draft, path), draft.Sync(), draft.Close()); err != nil {
		return err
	}
	current, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if !bytes.Equal(current, oldText) {
		return errors.New("another process just changed the file; try again")
	}
	return os.Rename(draft.Name(), path)
}

func copyOwnerAndMode(draft *os.File, path string) error {
	info, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return errors.Join(copyOwner(draft, info), draft.Chmod(info.Mode().Perm()))
}
