package rpc

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
)

// OutageLog is a time without an engine. It is logged when every engine has been
// asked in vain, and when it ends, however many calls fail in between: that a
// call finds another engine at once is no news.
type OutageLog struct {
	Log  *slog.Logger
	lies atomic.Bool // one is under way

	mu    sync.Mutex
	since time.Time
	told  map[string]bool // what has been logged of this one
	idle  time.Time       // when an engine last refused a poll; zero: one was answered since
}

// idleFor is how long after a refused poll the answers to other calls prove
// nothing: engines without a leader answer heartbeats. The next poll follows
// within five seconds, and is refused after two or three.
const idleFor = 9 * time.Second

// NotePoll takes note of the end of a poll.
func (o *OutageLog) NotePoll(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case err == nil:
		o.idle = time.Time{}
	case connect.IsWireError(err):
		o.idle = time.Now()
	}
}

// toldMost bounds the lines about one outage: errors may name a port that is
// different each time.
const toldMost = 5

// NoteFailure takes note of a call that failed and will be repeated after a pause.
func (o *OutageLog) NoteFailure(e *Engine, err error, pause time.Duration) {
	if pause <= 0 {
		return
	}
	o.mu.Lock()
	if !o.lies.Load() {
		o.since, o.told = time.Now(), make(map[string]bool)
		o.lies.Store(true)
	}
	line := e.Addr + ": " + err.Error()
	news := !o.told[line] && len(o.told) < toldMost
	if news {
		o.told[line] = true
	}
	o.mu.Unlock()
	if news {
		o.Log.Warn("engine unavailable, trying again", "engine", e.Addr, "error", err)
	}
}

// NoteResponse takes note of a call that an engine answered.
func (o *OutageLog) NoteResponse(e *Engine) {
	if !o.lies.Load() {
		return
	}
	o.mu.Lock()
	over := time.Since(o.idle) >= idleFor && o.lies.Swap(false)
	lasted := time.Since(o.since)
	if !o.idle.IsZero() {
		lasted = max(o.idle.Sub(o.since), 0)
	}
	o.mu.Unlock()
	if over {
		o.Log.Info("engine available again", "engine", e.Addr, "after", lasted.Round(time.Millisecond))
	}
}
