package dispatch

// fifo is a first-in, first-out queue that reuses its slice.
type fifo[T any] struct {
	items []T
	head  int // where the queue begins in items
}

func (q *fifo[T]) len() int { return len(q.items) - q.head }
func (q *fifo[T]) front() T { return q.items[q.head] }

func (q *fifo[T]) push(v T) {
	// If the slice is full but half of it has been popped, move the rest to the front instead of growing it.
	if q.head > 0 && len(q.items) == cap(q.items) && q.head >= len(q.items)/2 {
		n := copy(q.items, q.items[q.head:])
		clear(q.items[n:])
		q.items = q.items[:n]
		q.head = 0
	}
	q.items = append(q.items, v)
}

func (q *fifo[T]) pop() T {
	v := q.items[q.head]
	var zero T
	q.items[q.head] = zero
	q.head++
	if q.head == len(q.items) {
		q.items = q.items[:0]
		q.head = 0
	}
	return v
}

// swapRemove removes element i of an unordered list by moving the last element there. It returns
// the element that it has moved, whose stored index the caller must set to i.
func swapRemove[T any](list *[]*T, i int) (moved *T) {
	s := *list
	last := len(s) - 1
	moved = s[last]
	s[i] = moved
	s[last] = nil
	*list = s[:last]
	return moved
}
