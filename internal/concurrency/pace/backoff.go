// Package pace holds the pauses of loops that wait for work or try again: how
// long they sleep, and what wakes them. It also paces reads that many callers
// share. It starts no goroutine.
package pace

import (
	"math/rand/v2"
	"time"
)

// Backoff makes growing pauses between tries. Each pause is varied at random, so that many
// callers who wait for the same thing do not come back at once. It is not safe for concurrent use.
type Backoff struct {
	first, limit, next time.Duration
	jitter             func(time.Duration) time.Duration
	count              int
}

// NewBackoff returns pauses that begin with first and double up to limit. Each is varied by Jitter.
func NewBackoff(first, limit time.Duration) *Backoff {
	return &Backoff{first: first, limit: limit, next: first, jitter: Jitter}
}

// NewClientBackoff is NewBackoff for the clients of an engine, of which thousands may lose it at the
// same moment. Their pauses are spread more widely: each is cut to between a half and the whole of it.
func NewClientBackoff(first, limit time.Duration) *Backoff {
	return &Backoff{first: first, limit: limit, next: first, jitter: halfToWhole}
}

// Next returns the length of the next pause, for a caller that does the waiting itself.
func (b *Backoff) Next() time.Duration {
	d := b.jitter(b.next)
	b.next = min(2*b.next, b.limit)
	b.count++
	return d
}

// Sleep waits for the length of the next pause. It returns false if stop ends the wait.
func (b *Backoff) Sleep(stop <-chan struct{}) bool {
	t := time.NewTimer(b.Next())
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-stop:
		return false
	}
}

// Tries returns how many pauses there were since the start or the last Reset.
func (b *Backoff) Tries() int { return b.count }

// Reset makes the next pause the first one again.
func (b *Backoff) Reset() {
	b.next = b.first
	b.count = 0
}

// Jitter returns a pause that is up to a fifth shorter or longer than d, at random.
func Jitter(d time.Duration) time.Duration {
	return time.Duration(float64(d) * (0.8 + 0.4*rand.Float64()))
}

func halfToWhole(d time.Duration) time.Duration { return d/2 + rand.N(d/2+1) }
