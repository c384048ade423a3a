package access

import (
	"crypto/subtle"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// reloadEvery is how often a token file is looked at, at most.
const reloadEvery = time.Second

// Tokens holds the tokens from a token file, and reloads the file when it changes.
type Tokens struct {
	path string
	log  *slog.Logger
	list atomic.Pointer[[]Token]
	// histories maps the hash of each token to its *tokenHistory. It is a pointer because Tokens is API,
	// and must stay a comparable type.
	histories *sync.Map

	mu      sync.Mutex // held by who looks at the file
	checked time.Time
	seen    fileMark
}

// fileMark tells whether a file has changed.
type fileMark struct {
	size  int64
	mtime time.Time
}

// OpenTokens reads a token file. If the logger is nil, errors during later reloads are not logged.
func OpenTokens(path string, log *slog.Logger) (*Tokens, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	t := &Tokens{path: path, log: log, histories: &sync.Map{}, checked: time.Now()}
	if err := t.read(time.Time{}); err != nil {
		return nil, err
	}
	return t, nil
}

// errBeingSaved means that the token file is empty, but that its new text may be about to follow.
var errBeingSaved = errors.New("the token file is being saved")

// wasJustTruncated reports whether a file that was read as empty has become so within the last reloadEvery.
// Many editors empty a file before they write it. A file that stays empty withdraws all tokens.
func wasJustTruncated(beforeRead os.FileInfo) bool {
	return beforeRead.Size() > 0 || time.Since(beforeRead.ModTime()).Abs() < reloadEvery
}

// read reads the file if it has changed. lastLook is when that was last checked, and zero at the start.
func (t *Tokens) read(lastLook time.Time) error {
	info, err := os.Stat(t.path)
	if err != nil {
		return fmt.Errorf("tokens: %w", err)
	}
	mark := fileMark{info.Size(), info.ModTime()}
	if mark == t.seen {
		return nil
	}
	text, err := os.ReadFile(t.path)
	if err != nil {
		return fmt.Errorf("tokens: %w", err)
	}
	if len(text) == 0 && !lastLook.IsZero() && wasJustTruncated(info) {
		return errBeingSaved
	}
	t.seen = mark
	list, err := ParseTokens(text)
	if err != nil {
		return fmt.Errorf("tokens: %s: %w", t.path, err)
	}
	for i := range list {
		t.histories.LoadOrStore(list[i].hash, &tokenHistory{addedAfter: lastLook})
	}
	t.list.Store(&list)
	return nil
}

// reloadIfChanged reads the file again if it has changed. While the file cannot be read, has
// a mistake or is being saved, the tokens that were read before stay in force.
func (t *Tokens) reloadIfChanged() {
	if !t.mu.TryLock() {
		return // somebody else is at it
	}
	defer t.mu.Unlock()
	now := time.Now()
	if now.Sub(t.checked) < reloadEvery {
		return
	}
	lastLook := t.checked
	t.checked = now
	before := t.list.Load()
	err := t.read(lastLook)
	if errors.Is(err, errBeingSaved) {
		t.checked = lastLook // the next call looks again, so that a withdrawal is not delayed
		return
	}
	if err != nil {
		t.log.Error("cannot read the token file, keeping the previous tokens", "error", err)
		return
	}
	if after := t.list.Load(); after != before {
		t.log.Info("token file read", "tokens", len(*after))
	}
}

// find gives the caller who has a token. Every line is compared in full: the
// time it takes says nothing. With an error, the caller has no role, and a name
// only if the token has expired.
func (t *Tokens) find(secret string) (Caller, error) {
	t.reloadIfChanged()
	hash := Hash(secret)
	var found *Token
	list := *t.list.Load()
	for i := range list {
		if subtle.ConstantTimeCompare(list[i].hash[:], hash) == 1 {
			found = &list[i]
		}
	}
	if found != nil {
		t.noteUse(found, list)
	}
	switch {
	case found == nil:
		return Caller{Name: Anonymous}, errToken
	case found.HasExpired(time.Now()):
		return Caller{Name: found.Name}, fmt.Errorf("this token of %s expired at %s; create a new one with \"heddle token rotate\"", found.Name, found.Expires.UTC().Format(time.RFC3339))
	}
	return Caller{Name: found.Name, Role: found.Role, Scope: found.Scope}, nil
}
