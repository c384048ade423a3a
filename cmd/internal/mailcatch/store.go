// Package mailcatch is a mail server that sends nothing. It keeps the newest mails as files in a
// directory, and shows them on a web page. heddle dev uses it. Its only goroutines are those of the
// SMTP server, which end with Close.
package mailcatch

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
)

// Bounds of what is kept. Older mails are removed, and still counted.
const (
	keptMails = 20_000
	keptBytes = 1 << 30
)

// Store has the caught mails. They are numbered from 1, so the newest number is their count. It is safe
// for concurrent use, but only one Store may use a directory.
type Store struct {
	dir       string
	mostMails int64
	mostBytes int64

	mu     sync.Mutex
	oldest int64 // that is kept
	newest int64
	bytes  int64
}

// Open creates the directory, or continues with the mails in it.
func Open(dir string) (*Store, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	s := &Store{dir: dir, mostMails: keptMails, mostBytes: keptBytes, oldest: 1}
	for _, f := range files {
		if strings.HasSuffix(f.Name(), ".part") { // it was arriving at a crash, and was never accepted
			if err := os.Remove(filepath.Join(dir, f.Name())); err != nil {
				return nil, err
			}
			continue
		}
		n, err := strconv.ParseInt(strings.TrimSuffix(f.Name(), ".eml"), 10, 64)
		if err != nil || n < 1 || filepath.Base(s.file(n)) != f.Name() {
			continue
		}
		info, err := f.Info()
		if err != nil {
			return nil, err
		}
		if s.newest == 0 { // the names sort as their numbers do
			s.oldest = n
		}
		s.newest, s.bytes = n, s.bytes+info.Size()
	}
	return s, nil
}

// Count returns how many mails were caught, including those that are no longer kept.
func (s *Store) Count() int64 {
	_, newest := s.kept()
	return newest
}

func (s *Store) kept() (oldest, newest int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.oldest, s.newest
}

func (s *Store) file(n int64) string { return filepath.Join(s.dir, fmt.Sprintf("%012d.eml", n)) }

// add stores a mail, completely or not at all.
func (s *Store) add(mail io.Reader) error {
	f, err := os.CreateTemp(s.dir, "*.part")
	if err != nil {
		return err
	}
	size, err := io.Copy(f, mail)
	if err == nil {
		err = f.Sync()
	}
	if closed := f.Close(); err == nil {
		err = closed
	}
	if err == nil {
		err = s.keep(f.Name(), size)
	}
	if err != nil {
		_ = os.Remove(f.Name()) // otherwise the next Open does
	}
	return err
}

// keep gives a file the next number, and makes room for it.
func (s *Store) keep(part string, size int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ; s.oldest < s.newest && (s.newest-s.oldest+1 >= s.mostMails || s.bytes+size > s.mostBytes); s.oldest++ {
		info, err := os.Stat(s.file(s.oldest))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			err = os.Remove(s.file(s.oldest))
		}
		if err != nil {
			return err
		}
		s.bytes -= info.Size()
	}
	if err := os.Rename(part, s.file(s.newest+1)); err != nil {
		return err
	}
	s.newest, s.bytes = s.newest+1, s.bytes+size
	return nil
}
