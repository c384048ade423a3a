package attempt

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// Watchdog enforces a heartbeat timeout: it cancels a handler or step that reports no progress for too long.
type Watchdog struct {
	limit time.Duration
	timer *time.Timer

	mu           sync.Mutex
	lastProgress string
}

// NewWatchdog starts one, which calls cancel once limit has passed without progress.
func NewWatchdog(limit time.Duration, cancel context.CancelCauseFunc) *Watchdog {
	w := &Watchdog{limit: limit}
	w.timer = time.AfterFunc(limit, func() {
		w.mu.Lock()
		last := w.lastProgress
		w.mu.Unlock()
		if last == "" {
			last = "none"
		}
		cancel(fmt.Errorf("%w: no progress for %v; last progress: %s", ErrTimeout, limit, last))
	})
	return w
}

// Progress restarts the timer, and remembers the progress for the text of the error.
func (w *Watchdog) Progress(done, total int64, note string) {
	text := fmt.Sprintf("%d of %d", done, total)
	if total <= 0 {
		text = fmt.Sprint(done)
	}
	if note != "" {
		text += " " + note
	}
	w.mu.Lock()
	w.lastProgress = text
	w.mu.Unlock()
	w.timer.Reset(w.limit)
}

// Stop stops the timer.
func (w *Watchdog) Stop() { w.timer.Stop() }
