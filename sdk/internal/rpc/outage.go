package rpc

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
)

// OutageLog logs the times in which no engine can be reached. An outage begins when each engine has been asked in vain;
// a call that finds another engine at once is not worth a line. However many calls fail, it logs only a few errors and the end.
type OutageLog struct {
	Log     *slog.Logger
	ongoing atomic.Bool

	mu     sync.Mutex
	since  time.Time       // when the outage began
	logged map[string]bool // the errors that were logged in this outage
	// pollRefusedAt is when an engine last refused a poll. It is zero if a poll has succeeded since.
	pollRefusedAt time.Time
}

// distrustAfterRefusedPoll is how long after a refused poll other responses do not end an outage, because
// engines without a leader still respond to heartbeats. If there is still no leader, the next poll is
// sent within five seconds and refused after two or three more.
const distrustAfterRefusedPoll = 9 * time.Second

// NotePoll records how a poll has ended.
func (o *OutageLog) NotePoll(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case err == nil:
		o.pollRefusedAt = time.Time{}
	case connect.IsWireError(err):
		o.pollRefusedAt = time.Now()
	}
}

// maxLinesPerOutage bounds the lines about one outage. Errors may name a port that is different each time, so each would seem new.
const maxLinesPerOutage = 5

// NoteFailure records a call that has failed and will be repeated after a pause. Without a pause, other engines have yet to be asked.
func (o *OutageLog) NoteFailure(e *Engine, err error, pause time.Duration) {
	if pause <= 0 {
		return
	}
	o.mu.Lock()
	if !o.ongoing.Load() {
		o.since = time.Now()
		o.logged = make(map[string]bool)
		o.ongoing.Store(true)
	}
	line := e.Addr + ": " + err.Error()
	isNew := !o.logged[line] && len(o.logged) < maxLinesPerOutage
	if isNew {
		o.logged[line] = true
	}
	o.mu.Unlock()
	if isNew {
		o.Log.Warn("engine unavailable, trying again", "engine", e.Addr, "error", err)
	}
}

// NoteResponse records that an engine has responded, which ends an outage.
func (o *OutageLog) NoteResponse(e *Engine) {
	if !o.ongoing.Load() {
		return
	}
	o.mu.Lock()
	over := false
	if time.Since(o.pollRefusedAt) >= distrustAfterRefusedPoll {
		over = o.ongoing.Swap(false)
	}
	lasted := time.Since(o.since)
	if !o.pollRefusedAt.IsZero() {
		lasted = max(o.pollRefusedAt.Sub(o.since), 0)
	}
	o.mu.Unlock()
	if over {
		o.Log.Info("engine available again", "engine", e.Addr, "after", lasted.Round(time.Millisecond))
	}
}
