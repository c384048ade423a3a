package pace

import (
	"context"
	"time"
)

// Wake puts a value into a channel with a buffer of one, unless one is there already. It never
// blocks. The receiver wakes once, however often Wake was called while it was busy.
func Wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Sleep waits for d. If ctx ends before that, it returns the error of ctx.
func Sleep(ctx context.Context, d time.Duration) error {
	if !Wait(ctx, nil, d) {
		return ctx.Err()
	}
	return nil
}

// Wait waits until wake has a value or d has passed. It returns false if ctx ends before that.
// wake may be nil.
func Wait(ctx context.Context, wake <-chan struct{}, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-wake:
		return true
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
