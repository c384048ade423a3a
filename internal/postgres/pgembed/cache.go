package pgembed

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

// systemCache is root's cache when the one in its home directory is unsuitable. Tests replace it.
var systemCache = "/var/cache/heddle"

// cacheDir returns the directory for downloaded archives and cached initdb output, and creates it if
// necessary. It prefers the user's cache directory. It falls back if there is none, if it cannot be
// created, or if it belongs to another user, as it does under "sudo -E".
func cacheDir() (string, error) {
	dir, err := userCacheDir()
	if err == nil {
		return dir, nil
	}
	dir, fallbackErr := fallbackCacheDir()
	if fallbackErr != nil {
		return "", fmt.Errorf("no usable cache directory: %w; %w; set HOME to a directory that only you can write to", err, fallbackErr)
	}
	return dir, nil
}

// programCacheDir returns the directory for unpacked programs. It is cache, unless the server runs
// as another user who cannot enter that, as is usual for root's home directory.
func programCacheDir(cache string, cred *credential) (string, error) {
	cacheErr := checkReachable(cache, cred)
	if cacheErr == nil {
		return cache, nil
	}
	dir, err := fallbackCacheDir()
	if err == nil {
		err = checkReachable(dir, cred)
	}
	if err != nil {
		return "", fmt.Errorf("no usable directory for the PostgreSQL programs: %w; %w", cacheErr, err)
	}
	return dir, nil
}

func userCacheDir() (string, error) {
	base, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir, err := resolve(filepath.Join(base, "heddle"))
	if err != nil {
		return "", err
	}
	// This comes first, so that root creates nothing in another user's home directory.
	if err := checkParents(dir); err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	return dir, checkTrusted(dir)
}

func fallbackCacheDir() (string, error) {
	if uid := os.Geteuid(); uid != 0 {
		dir := filepath.Join(os.TempDir(), "heddle-cache-"+strconv.Itoa(uid))
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return "", err
		}
		return dir, checkTrusted(dir)
	}
	dir, err := resolve(systemCache)
	if err != nil {
		return "", err
	}
	if err := mkdirReachable(dir); err != nil {
		return "", err
	}
	if err := checkTrusted(dir); err != nil {
		return "", err
	}
	// Another process may have created the directory without having set its mode yet.
	return dir, os.Chmod(dir, 0o755)
}

// resolve returns the absolute path without symbolic links. The last elements need not exist.
func resolve(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	resolved, err := filepath.EvalSymlinks(path)
	if !errors.Is(err, os.ErrNotExist) || path == filepath.Dir(path) {
		return resolved, err
	}
	parent, err := resolve(filepath.Dir(path))
	return filepath.Join(parent, filepath.Base(path)), err
}
