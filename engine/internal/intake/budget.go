package intake

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/heddle-io/heddle/engine/model"
)

// memoryWaitTimeout is how long a message waits for memory before its call is refused.
const memoryWaitTimeout = 5 * time.Second

// ErrOverloaded means that the engine has more work under way than it takes on.
var ErrOverloaded = errors.New("overloaded")

var errNoMemory = model.Explain(ErrOverloaded, "too many large requests are in progress; try again in a moment")

// memoryPool is the memory that the calls of a Class share. A message always reserves from
// reading first and from decoded second, so two calls cannot wait for each other.
type memoryPool struct {
	reading *budget // for messages as they were sent, until they have been decoded
	decoded *budget // for the values that are made from them, until the call ends
	// gzipSemaphore bounds how many messages are decompressed at once in order to measure them.
	gzipSemaphore chan struct{}
}

func newMemoryPool(readingBytes, decodedBytes int) *memoryPool {
	return &memoryPool{
		reading:       newBudget(readingBytes),
		decoded:       newBudget(decodedBytes),
		gzipSemaphore: make(chan struct{}, 2),
	}
}

// budget is an amount of memory that requests reserve from. It only counts, and allocates nothing.
// A request that needs more than the whole budget gets the whole budget, and so runs alone.
type budget struct {
	sizeBytes int64
	free      *semaphore.Weighted
}

func newBudget(sizeBytes int) *budget {
	return &budget{sizeBytes: int64(sizeBytes), free: semaphore.NewWeighted(int64(sizeBytes))}
}

// reservation is the part of a budget that one request has reserved. It is safe for concurrent
// use, because the goroutine that reads a stream may outlast its call.
type reservation struct {
	budget        *budget
	reservedBytes atomic.Int64
	closed        atomic.Bool
}

// tryReserve reserves more memory if it is free right now, and returns errNoMemory otherwise.
func (r *reservation) tryReserve(bytes int) error {
	n := min(int64(bytes), r.budget.sizeBytes)
	if !r.budget.free.TryAcquire(n) {
		return errNoMemory
	}
	r.record(n)
	return nil
}

// reserve reserves more memory, and waits for it if necessary. Requests get memory in the order
// in which they asked. It returns errNoMemory after memoryWaitTimeout, or when ctx ends.
func (r *reservation) reserve(ctx context.Context, bytes int) error {
	n := min(int64(bytes), r.budget.sizeBytes)
	if !r.budget.free.TryAcquire(n) {
		ctx, cancel := context.WithTimeout(ctx, memoryWaitTimeout)
		defer cancel()
		if r.budget.free.Acquire(ctx, n) != nil {
			return errNoMemory
		}
	}
	r.record(n)
	return nil
}

// record adds memory that was just acquired to the reservation. If the call has ended in the
// meantime, nobody else would release that memory, so record does.
func (r *reservation) record(bytes int64) {
	r.reservedBytes.Add(bytes)
	if r.closed.Load() {
		r.release()
	}
}

// release gives back all reserved memory. The reservation can be used again.
func (r *reservation) release() {
	if n := r.reservedBytes.Swap(0); n > 0 {
		r.budget.free.Release(n)
	}
}

// close gives back all reserved memory. Whatever is reserved afterwards is given back at once.
func (r *reservation) close() {
	r.closed.Store(true)
	r.release()
}
