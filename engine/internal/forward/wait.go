package forward

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
)

const (
	// LeaderWait is about how long a call waits for a leader, which is longer than an election
	// takes. Each call waits up to a quarter more or less, so that they do not all give up at once.
	LeaderWait = 2 * time.Second

	// When a leader appears, up to maxCallsAtOnce waiting calls continue together. If there are
	// more, they are spread at random over spreadPerCall for each of them, but over MaxSpread at
	// most. Otherwise they would all hit the new leader in the same instant.
	maxCallsAtOnce = 64
	spreadPerCall  = 20 * time.Microsecond
	MaxSpread      = 100 * time.Millisecond
)

// leaderWaiter lets one call wait for a leader. All waits of the call share one timeout.
type leaderWaiter struct {
	waitingCalls *atomic.Int64 // shared by all calls of a Handler
	timeout      *time.Timer   // nil until the first wait
}

// wait returns nil once changed is closed. It returns errNoLeader if the timeout comes first.
func (w *leaderWaiter) wait(ctx context.Context, changed <-chan struct{}) error {
	if w.timeout == nil {
		w.timeout = time.NewTimer(LeaderWait*3/4 + rand.N(LeaderWait/2))
	}
	waiting := w.waitingCalls.Add(1)
	defer w.waitingCalls.Add(-1)
	select {
	case <-changed:
	case <-w.timeout.C:
		return errNoLeader
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	waiting = max(waiting, w.waitingCalls.Load())
	if waiting > maxCallsAtOnce {
		spread := min(time.Duration(waiting)*spreadPerCall, MaxSpread)
		return pace.Sleep(ctx, rand.N(spread))
	}
	return nil
}

func (w *leaderWaiter) stop() {
	if w.timeout != nil {
		w.timeout.Stop()
	}
}
