// Package group helps to write what many callers send at the same time in one transaction or request.
//
// A Queue gathers the callers' items into groups. If a group fails because of one item, Bisect finds that item, so
// that the others do not fail with it. The package starts no goroutines.
package group

import "sync"

// Item is what a Queue holds.
type Item interface {
	// Size returns about how many bytes the item takes. It must not change while the item is in a queue.
	Size() int
}

// Queue gathers the items that arrive while a group is being written. They form the next group. No item waits for
// a timer: groups have one item when there is little to do, and grow with the load.
//
// A queue has at most one writer, and none while it is empty. Add tells a caller when to start one, which is a
// goroutine that calls Drain.
//
// The zero value is an empty queue. Its methods may be called at the same time.
type Queue[T Item] struct {
	mu           sync.Mutex
	pending      []T
	pendingBytes int
	hasWriter    bool
}

// Add appends an item. If it returns true, the queue had no writer, and the caller must start one.
func (q *Queue[T]) Add(item T) (startWriter bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.addLocked(item)
}

// AddIfRoom is like Add, but refuses the item if more than maxBytes would then be waiting. An empty queue accepts an
// item of any size, because that item could otherwise never be written.
func (q *Queue[T]) AddIfRoom(item T, maxBytes int) (added, startWriter bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.pending) > 0 && q.pendingBytes+item.Size() > maxBytes {
		return false, false
	}
	return true, q.addLocked(item)
}

func (q *Queue[T]) addLocked(item T) (startWriter bool) {
	q.pending = append(q.pending, item)
	q.pendingBytes += item.Size()
	startWriter = !q.hasWriter
	q.hasWriter = true
	return startWriter
}

// Len returns how many items are waiting. The group that is being written does not count.
func (q *Queue[T]) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.pending)
}

// Drain calls write with one group after another, in the order in which the items were added, until the queue is
// empty. write must not keep the slice.
//
// groupLen gets the waiting items, and returns how many of the first ones form the next group. A group has at least
// one item, whatever groupLen returns. The queue is locked while groupLen runs.
func (q *Queue[T]) Drain(groupLen func(pending []T) int, write func(items []T)) {
	for {
		items := q.nextGroup(groupLen)
		if len(items) == 0 {
			return
		}
		write(items)
		clear(items) // the waiting items share this array, which would keep the written ones in memory
	}
}

// nextGroup removes the next group from the queue. If there is none, it notes under the same lock that the writer
// ends. Otherwise an item could be added in between, and nobody would write it.
func (q *Queue[T]) nextGroup(groupLen func(pending []T) int) []T {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.pending) == 0 {
		q.pending = nil
		q.hasWriter = false
		return nil
	}
	n := max(groupLen(q.pending), 1)
	items := q.pending[:n:n]
	q.pending = q.pending[n:]
	for _, item := range items {
		q.pendingBytes -= item.Size()
	}
	return items
}
