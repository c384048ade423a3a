package pgembed

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// checkTrusted returns an error if another user could have put files into dir.
func checkTrusted(dir string) error {
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return fmt.Errorf("%s is not a directory", dir)
	}
	if err := checkExclusive(dir, info, false); err != nil {
		return err
	}
	return checkParents(dir)
}

// checkParents returns an error if the process is root and another user could replace dir, whose
// path must have no symbolic links. Parents that do not exist yet are skipped.
//
// For other users it accepts any parents, as the go command does for its build cache: containers
// and network file systems often give them unusual owners and modes.
func checkParents(dir string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	for _, parent := range withParents(filepath.Dir(dir)) {
		info, err := os.Lstat(parent)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		// In a sticky directory such as /tmp, users can replace only their own entries.
		if err := checkExclusive(parent, info, info.Mode()&fs.ModeSticky != 0); err != nil {
			return err
		}
	}
	return nil
}

// checkExclusive returns an error if path belongs to another user or, unless mayBeShared is set,
// if other users can write to it.
func checkExclusive(path string, info fs.FileInfo, mayBeShared bool) error {
	if uid, _ := owner(info); int(uid) != os.Geteuid() {
		return fmt.Errorf("%s belongs to another user (uid %d)", path, uid)
	}
	if info.Mode().Perm()&0o022 != 0 && !mayBeShared {
		return fmt.Errorf("other users can write to %s (mode %o)", path, info.Mode().Perm())
	}
	return nil
}

// checkReachable returns an error if the user cred cannot enter dir. A nil cred stands for the
// user of this process, who has just created or opened dir.
func checkReachable(dir string, cred *credential) error {
	if cred == nil {
		return nil
	}
	resolved, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return err
	}
	for _, path := range slices.Concat(withParents(dir), withParents(resolved)) {
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		search := fs.FileMode(0o001)
		switch uid, gid := owner(info); {
		case uid == cred.Uid:
			search = 0o100
		case gid == cred.Gid:
			search = 0o010
		}
		if info.Mode()&search == 0 {
			return fmt.Errorf("PostgreSQL does not run as root, and its user (uid %d) cannot enter %s (mode %o)", cred.Uid, path, info.Mode().Perm())
		}
	}
	return nil
}

// mkdirReachable creates dir and its missing parents. For root it overrides the umask, because the
// server's user has to enter them. It never changes the mode of an existing directory.
func mkdirReachable(dir string) error {
	if os.Geteuid() != 0 {
		return os.MkdirAll(dir, 0o755)
	}
	for _, path := range withParents(dir) {
		if _, err := os.Stat(path); err == nil {
			continue
		}
		err := os.Mkdir(path, 0o755)
		if err == nil {
			err = os.Chmod(path, 0o755)
		}
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}

// makeReadable lets every user read the files below dir and run its programs, and only the owner
// change them, whatever modes the archive and the umask have given them.
func makeReadable(dir string) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Type() == fs.ModeSymlink {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		if info.IsDir() || info.Mode()&0o100 != 0 {
			return os.Chmod(path, 0o755)
		}
		return os.Chmod(path, 0o644)
	})
}

// withParents returns the directories from the root of the file system down to dir.
func withParents(dir string) []string {
	parent := filepath.Dir(dir)
	if parent == dir {
		return []string{dir}
	}
	return append(withParents(parent), dir)
}
