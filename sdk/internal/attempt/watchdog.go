package attempt

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// Watchdog ends a handler that is silent for too long.
type Watchdog struct {
	limit time.Duration
	timer *time.Timer

	mu   sync.Mutex
	last string
}

// NewWatchdog begins with a handler.
func NewWatchdog(limit time.Duration, cancel context.CancelCauseFunc) *Watchdog {
	p := &Watchdog{limit: limit}
	p.timer = time.AfterFunc(limit, func() {
		p.mu.Lock()
		last := p.last
		p.mu.Unlock()
		if last == "" {
			last = "none"
		}
		cancel(fmt.Errorf("%w: no progress for %v; last progress: %s", ErrTimeout, limit, last))
	})
	return p
}

// Progress is the sign of life of a handler.
func (p *Watchdog) Progress(done, total int64, note string) {
	text := fmt.Sprintf("%d of %d", done, total)
	if total <= 0 {
		text = fmt.Sprint(done)
	}
	if note != "" {
		text += " " + note
	}
	p.mu.Lock()
	p.last = text
	p.mu.Unlock()
	p.timer.Reset(p.limit)
}

// Stop ends the watch.
func (p *Watchdog) Stop() { p.timer.Stop() }
