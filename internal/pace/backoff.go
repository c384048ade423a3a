// Package pace holds the pauses of loops that wait for work or try again: how
// long they sleep, and what wakes them. It also paces reads that many callers
// share. It starts no goroutine.
package pace

import (
	"math/rand/v2"
	"time"
)

// Backoff is a growing pause between tries, spread so that many who wait for
// the same thing do not come back at once. Not safe for concurrent use.
type Backoff struct {
	first, limit, next time.Duration
	count              int
}

// NewBackoff returns pauses that begin with first and double up to limit.
func NewBackoff(first, limit time.Duration) *Backoff {
	return &Backoff{first: first, limit: limit, next: first}
}

// Sleep waits for the next pause; false says that stop came first.
func (b *Backoff) Sleep(stop <-chan struct{}) bool {
	d := Jitter(b.next)
	b.next = min(2*b.next, b.limit)
	b.count++
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-stop:
		return false
	}
}

// Tries is how many pauses there were since the start or the last Reset.
func (b *Backoff) Tries() int { return b.count }

// Reset begins anew with the first pause.
func (b *Backoff) Reset() { b.next, b.count = b.first, 0 }

// Jitter spreads a pause by a fifth to both sides.
func Jitter(d time.Duration) time.Duration {
	return time.Duration(float64(d) * (0.8 + 0.4*rand.Float64()))
}
