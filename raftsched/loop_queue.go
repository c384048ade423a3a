package raftsched

import (
	"sync"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
)

// loopQueue has the functions that the loop is to run next. It has no bound, so a sender never waits for the
// loop.
type loopQueue struct {
	mu     sync.Mutex
	items  []func()
	closed bool
	wake   chan struct{} // put signals it, and the loop receives
}

func newLoopQueue() *loopQueue { return &loopQueue{wake: make(chan struct{}, 1)} }

// put queues f. It returns false if the queue is closed.
func (b *loopQueue) put(f func()) bool {
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return false
	}
	b.items = append(b.items, f)
	b.mu.Unlock()
	pace.Wake(b.wake)
	return true
}

// drain removes and returns all queued functions. spare is the result of the previous call, whose memory the
// queue uses again.
func (b *loopQueue) drain(spare []func()) []func() {
	clear(spare)
	b.mu.Lock()
	out := b.items
	b.items = spare[:0]
	b.mu.Unlock()
	return out
}

// close drops the queued functions, and refuses further ones.
func (b *loopQueue) close() {
	b.mu.Lock()
	b.closed = true
	b.items = nil
	b.mu.Unlock()
}
