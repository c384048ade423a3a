package engines

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// loginFile returns where "heddle login" keeps the login for e. The name follows from all
// addresses of e, so that the login is never sent to one for which it was not made.
func (e *Engine) loginFile(env func(string) string) string {
	var addrs []string
	for _, addr := range e.Addrs {
		addrs = append(addrs, strings.TrimRight(addr, "/"))
	}
	slices.Sort(addrs)
	hash := sha256.Sum256([]byte(strings.Join(addrs, ",")))
	return filepath.Join(filepath.Dir(file(env)), "logins", fmt.Sprintf("%x", hash[:16]))
}

// useLogin takes the saved login for the token, unless e has a token. A file that
// cannot be read counts as no login: programs without a home directory need none.
func (e *Engine) useLogin(env func(string) string) {
	if e.Token != "" {
		return
	}
	if login, err := os.ReadFile(e.loginFile(env)); err == nil {
		e.Token = strings.TrimSpace(string(login))
		e.TokenIsLogin = true
	}
}

// SaveLogin keeps a login for later commands, in a file that only the user can read.
func (e *Engine) SaveLogin(env func(string) string, login string) error {
	path := e.loginFile(env)
	if !filepath.IsAbs(path) {
		return errors.New("cannot find your home directory; set HOME or XDG_CONFIG_HOME")
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	temp, err := os.CreateTemp(filepath.Dir(path), "new")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(temp.Name()) }() // it is gone after the rename
	_, err = temp.WriteString(login)
	if err := errors.Join(err, temp.Close()); err != nil {
		return err
	}
	return os.Rename(temp.Name(), path)
}

// ForgetLogin removes the saved login, and reports whether there was one.
func (e *Engine) ForgetLogin(env func(string) string) (bool, error) {
	err := os.Remove(e.loginFile(env))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
