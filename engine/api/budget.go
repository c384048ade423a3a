package api

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

// roomWait is how long a message waits for memory.
const roomWait = 5 * time.Second

var errNoRoom = fmt.Errorf("%w: too many large requests are under way; try again in a moment", ErrOverloaded)

// budget is memory that requests share, in bytes. Who needs more than all of it gets all of
// it, and so runs alone.
type budget struct {
	size int64
	free *semaphore.Weighted
}

func newBudget(size int) *budget { return &budget{int64(size), semaphore.NewWeighted(int64(size))} }

// share is what one request holds of a budget. It is safe for concurrent use: the reader of a
// stream may outlast its call.
type share struct {
	of    *budget
	held  atomic.Int64
	ended atomic.Bool
}

// try takes memory if there is some right now.
func (s *share) try(bytes int) error {
	n := min(int64(bytes), s.of.size)
	if !s.of.free.TryAcquire(n) {
		return toConnectError(errNoRoom)
	}
	s.hold(n)
	return nil
}

// await takes memory, in the order of arrival.
func (s *share) await(ctx context.Context, bytes int) error {
	n := min(int64(bytes), s.of.size)
	if !s.of.free.TryAcquire(n) {
		ctx, cancel := context.WithTimeout(ctx, roomWait)
		defer cancel()
		if s.of.free.Acquire(ctx, n) != nil {
			return toConnectError(errNoRoom)
		}
	}
	s.hold(n)
	return nil
}

func (s *share) hold(n int64) {
	s.held.Add(n)
	if s.ended.Load() {
		s.release()
	}
}

// end gives back all that is held, and all that is still taken afterwards.
func (s *share) end() {
	s.ended.Store(true)
	s.release()
}

// release gives back all that is held.
func (s *share) release() {
	if n := s.held.Swap(0); n > 0 {
		s.of.free.Release(n)
	}
}

// memoryPool is the memory of one sort of calls, so that no sort starves another. A message first
// takes from reading and then from decoded, and never the other way round.
type memoryPool struct {
	reading *budget // for messages as they were sent, until they are decoded
	decoded *budget // for what is made of them, until the call ends
	// unpacking has a value for each message that is being decompressed to be weighed.
	unpacking chan struct{}
}

func newLane(reading, decoded int) *memoryPool {
	return &memoryPool{reading: newBudget(reading), decoded: newBudget(decoded), unpacking: make(chan struct{}, 2)}
}
