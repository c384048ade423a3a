package store

import (
	"sync"

	"github.com/heddle-io/heddle/engine/create"
)

// maxGroupRows is the number of rows at which a group of submissions is full. A larger submission is a group of its own.
const maxGroupRows = 4000

// submitQueue holds the planned submissions that wait for a committer.
type submitQueue struct {
	mu       sync.Mutex
	notEmpty sync.Cond
	plans    []*create.Plan
	closed   bool
}

func (q *submitQueue) init() { q.notEmpty.L = &q.mu }

// put adds plans to the queue. It returns false if the queue is closed.
func (q *submitQueue) put(plans []*create.Plan) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return false
	}
	if len(plans) > 0 {
		q.plans = append(q.plans, plans...)
		q.notEmpty.Signal()
	}
	return true
}

// nextGroup waits for submissions, and removes a group of them from the queue. A group has no id twice: a second
// submission with the same id stays for the next group. It returns nil when the queue is closed and empty.
func (q *submitQueue) nextGroup() []*create.Plan {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.plans) == 0 {
		if q.closed {
			return nil
		}
		q.notEmpty.Wait()
	}
	var group, duplicates []*create.Plan
	rows := 0
	scanned := 0
	seen := make(map[[16]byte]bool, min(len(q.plans), maxGroupRows))
	for ; scanned < len(q.plans); scanned++ {
		p := q.plans[scanned]
		if rows > 0 && rows+p.RowCount > maxGroupRows {
			break
		}
		if seen[p.ID] {
			duplicates = append(duplicates, p)
			continue
		}
		seen[p.ID] = true
		group = append(group, p)
		rows += p.RowCount
	}
	// The duplicates become the head of the queue, in front of the plans that were not scanned.
	copy(q.plans[len(group):scanned], duplicates)
	clear(q.plans[:len(group)])
	q.plans = q.plans[len(group):]
	if len(q.plans) > 0 { // another committer can take those
		q.notEmpty.Signal()
	}
	return group
}

func (q *submitQueue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.notEmpty.Broadcast()
}
