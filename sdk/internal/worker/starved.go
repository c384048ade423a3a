package worker

import (
	"context"
	"runtime"
	"time"

	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// A hundred handlers that compute on one core let each other goroutine wait for a second or two
// whenever it is woken. Heartbeats with the usual time limits would never get out, and the jobs
// would run again elsewhere.

// starvedAt is how long a goroutine waits for its turn in a process that is short of CPU time.
const starvedAt = 400 * time.Millisecond

// noticeStarving is called after a heartbeat has failed. It reports whether the process has
// newly turned out to be short of CPU time. That holds until a heartbeat is answered quickly.
func (s *session) noticeStarving() bool {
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
	if lag < starvedAt {
		return false
	}
	w.mu.Lock()
	s.starved = true
	w.mu.Unlock()
	if w.said.News("starved") {
		w.log.Warn("the worker is short of CPU time; if its handlers compute, set Slots to about the number of cores",
			"slots", w.cfg.Slots, "cores", runtime.GOMAXPROCS(0), "delay", lag.Round(time.Millisecond))
	}
	return true
}

// beatContext returns the context of a heartbeat that the engine may hold for a while (w.mu is
// held).
func (s *session) beatContext(ctx context.Context, hold time.Duration) (context.Context, context.CancelFunc) {
	if s.starved {
		return context.WithTimeout(rpc.WithLongTimeouts(ctx), s.ttl/2)
	}
	return context.WithTimeout(ctx, hold+overdue(s.ttl))
}
