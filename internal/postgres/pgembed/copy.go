package pgembed

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// copyCached copies the data of a new cluster, and its password, from those that an
// earlier start has left in the cache, or makes them there.
func (s *Server) copyCached(ctx context.Context, fresh, pwfile string) error {
	major, err := majorVersion(ctx, s.bin, s.cred)
	if err != nil {
		return err
	}
	cache, err := cacheDir()
	if err != nil {
		s.cfg.Logger.Debug("running initdb without a cache", "error", err)
		return s.initdb(ctx, fresh, pwfile)
	}
	from := filepath.Join(cache, "clusters", strconv.Itoa(major))
	if _, err := os.Stat(from); errors.Is(err, fs.ErrNotExist) {
		if err := s.initdb(ctx, fresh, pwfile, "--wal-segsize=1"); err != nil { // less to copy
			return err
		}
		if err := s.prepareForCopies(ctx, fresh); err != nil {
			return err
		}
		return s.leaveCached(from, fresh)
	}
	if err := copyTree(fresh, from, nil); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(fresh, "password"), pwfile); err != nil {
		return err
	}
	password, err := os.ReadFile(pwfile)
	if err != nil {
		return err
	}
	s.password = strings.TrimSpace(string(password))
	return s.own(fresh)
}

// prepareForCopies creates the database, and makes logins cheap, before the first start. Each copy then has both.
func (s *Server) prepareForCopies(ctx context.Context, data string) error {
	secret, err := quickSecret(s.password)
	if err != nil {
		return err
	}
	statements := fmt.Sprintf("create database %s\nalter role %s password '%s'\n", database, role, secret)
	cmd := exec.CommandContext(ctx, filepath.Join(s.bin, "postgres"+exe()), "--single", "-D", data, "postgres")
	cmd.SysProcAttr = childAttr(s.cred)
	cmd.Dir, cmd.Stdin = data, strings.NewReader(statements)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("create database: %w: %s", err, lastLine(out))
	}
	return nil
}

// quickSecret returns a password in the form in which Postgres stores it for SCRAM (RFC 5803), with fewer than
// the usual 4,096 iterations. A client repeats them at each login, and a random password gains nothing by them.
func quickSecret(password string) (string, error) {
	const iterations = 1000 // lib/pq refuses fewer
	salt := []byte(rand.Text())
	salted, err := pbkdf2.Key(sha256.New, password, salt, iterations, sha256.Size)
	if err != nil {
		return "", err
	}
	sign := func(text string) []byte {
		mac := hmac.New(sha256.New, salted)
		mac.Write([]byte(text))
		return mac.Sum(nil)
	}
	storedKey := sha256.Sum256(sign("Client Key"))
	encode := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("SCRAM-SHA-256$%d:%s$%s:%s", iterations, encode(salt), encode(storedKey[:]), encode(sign("Server Key"))), nil
}

// leaveCached copies new data for later starts. Of several that do so at once,
// one succeeds.
func (s *Server) leaveCached(to, fresh string) error {
	if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	part, err := os.MkdirTemp(filepath.Dir(to), "part-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(part)
	if err := copyTree(part, fresh, nil); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(part, "password"), []byte(s.password+"\n"), 0o600); err != nil {
		return err
	}
	if err := os.Rename(part, to); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// own gives files to the user as whom the server runs.
func (s *Server) own(dir string) error {
	if s.cred == nil {
		return nil
	}
	return filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Chown(path, int(s.cred.Uid), int(s.cred.Gid))
	})
}

// perServer are files and folders of a data directory, or what is in them, that
// belong to one server and not to its data.
var perServer = map[string]bool{
	"postmaster.pid": true, "postmaster.opts": true, "pg_replslot": true, "pg_dynshmem": true, "pg_notify": true,
	"pg_serial": true, "pg_snapshots": true, "pg_stat_tmp": true, "pg_subtrans": true, "archive_status": true,
}

// copyTree copies a directory in which a server works. enter says of which folders
// at the top the content is wanted; nil: of all. Files may vanish meanwhile.
func copyTree(to, from string, enter func(name string) bool) error {
	return filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		target := filepath.Join(to, rel)
		switch {
		case d.IsDir():
			if err := os.MkdirAll(target, 0o700); err != nil {
				return err
			}
			if perServer[d.Name()] || enter != nil && rel == d.Name() && !enter(rel) {
				return filepath.SkipDir
			}
			return nil
		case perServer[d.Name()]:
			return nil
		}
		if err := copyFile(target, path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	})
}

// copyFile leaves the work to the kernel where it can.
func copyFile(to, from string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}
