package rpc

import (
	"context"
	"math/rand/v2"
	"time"

	"connectrpc.com/connect"
)

// Backoff spreads repeated calls: delays double from first to most, each cut at
// random to between a half and the whole of it.
type Backoff struct {
	First, Most time.Duration
	next        time.Duration
}

func NewBackoff() *Backoff { return &Backoff{First: 50 * time.Millisecond, Most: 5 * time.Second} }

// reset starts again with the first delay.
func (b *Backoff) Reset() { b.next = 0 }

// Delay gives the next delay.
func (b *Backoff) Delay() time.Duration {
	if b.next == 0 {
		b.next = b.First
	}
	d := b.next
	b.next = min(2*b.next, b.Most)
	return d/2 + rand.N(d/2+1)
}

func Sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Attempts paces the calls of a loop that goes on until one is answered. After a
// failure it turns to another engine at once, and pauses when each has been
// asked; even a single one is asked again without a pause the first time. An
// engine that is overloaded is left alone.
type Attempts struct {
	failed int // in a row
	Backoff
}

func NewAttempts() *Attempts { return &Attempts{Backoff: *NewBackoff()} }

// reset is for after an answer.
func (a *Attempts) Reset() {
	a.failed = 0
	a.Backoff.Reset()
}

// Pause gives the time before the next try, after one that failed with err.
func (a *Attempts) Pause(engines int, err error) time.Duration {
	a.failed++
	if (a.failed == 1 || a.failed%engines != 0) && connect.CodeOf(err) != connect.CodeResourceExhausted {
		return 0
	}
	return max(a.Delay(), Pause(err))
}
