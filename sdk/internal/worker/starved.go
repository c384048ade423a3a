package worker

import (
	"context"
	"runtime"
	"time"

	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// If a hundred handlers compute on one core, every other goroutine waits for a second or two whenever it
// is woken. Heartbeats with the usual time limits would all fail, the session would expire, and its jobs
// would run again elsewhere. So a worker that is starved of CPU time uses longer limits.

// starvedDelay is how long a goroutine has to wait for the processor before the process counts as starved.
const starvedDelay = 400 * time.Millisecond

// hasJustBecomeStarved is called after a heartbeat has failed. It measures how long a goroutine waits for the processor, and reports
// whether the session has just become starved. It stays so until a heartbeat gets a quick response.
func (s *session) hasJustBecomeStarved() bool {
	w := s.w
	w.mu.Lock()
	known := s.starved
	w.mu.Unlock()
	if known {
		return false
	}
	begun := time.Now()
	runtime.Gosched()
	lag := time.Since(begun)
	if lag < starvedDelay {
		return false
	}
	w.mu.Lock()
	s.starved = true
	w.mu.Unlock()
	if w.warningThrottle.News("starved") {
		w.log.Warn("the worker is short of CPU time; if its handlers are CPU-bound, set Slots to about the number of cores",
			"slots", w.cfg.Slots, "cores", runtime.GOMAXPROCS(0), "delay", lag.Round(time.Millisecond))
	}
	return true
}

// heartbeatContext returns the context with the time limit for a heartbeat that may wait at the engine. The caller holds w.mu.
func (s *session) heartbeatContext(ctx context.Context, wait time.Duration) (context.Context, context.CancelFunc) {
	if s.starved {
		return context.WithTimeout(rpc.WithLongTimeouts(ctx), s.ttl/2)
	}
	return context.WithTimeout(ctx, wait+responseMargin(s.ttl))
}
