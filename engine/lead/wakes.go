package lead

import (
	"sync"
	"sync/atomic"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// wakes has the channels that wake the leader's background loops. Each has a buffer of one, so a wake-up is not lost
// while its loop is busy.
type wakes struct {
	cascades chan struct{}
	inbox    chan struct{}
	outbox   chan struct{}
	expiry   chan struct{}

	operations chan struct{}

	inboxNotified atomic.Bool // Postgres has sent a notification since the last import

	mu             sync.Mutex
	earliestExpiry int64 // the earliest time that noteExpiry has got since takeEarliestExpiry, or 0
}

func newWakes() *wakes {
	one := func() chan struct{} { return make(chan struct{}, 1) }
	return &wakes{cascades: one(), inbox: one(), outbox: one(), expiry: one(), operations: one()}
}

// noteExpiryOf calls noteExpiry for the first of these newly written rows to expire.
func (w *wakes) noteExpiryOf(rows []dispatch.Row) { w.noteExpiry(firstExpiry(rows)) }

// firstExpiry returns when the first of rows expires, or 0 if none does.
func firstExpiry(rows []dispatch.Row) (first int64) {
	for i := range rows {
		if x := rows[i].ExpiresAt; x != 0 && (first == 0 || x < first) {
			first = x
		}
	}
	return first
}

// noteExpiry notes that a job expires at first, in microseconds since the Unix epoch. It wakes expireJobs if that is
// the earliest time so far. It ignores 0.
func (w *wakes) noteExpiry(first int64) {
	if first == 0 {
		return
	}
	w.mu.Lock()
	earlier := w.earliestExpiry == 0 || first < w.earliestExpiry
	if earlier {
		w.earliestExpiry = first
	}
	w.mu.Unlock()
	if earlier {
		pace.Wake(w.expiry)
	}
}

// takeEarliestExpiry returns and resets the earliest time that noteExpiry has got. It returns 0 if there is none.
func (w *wakes) takeEarliestExpiry() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	x := w.earliestExpiry
	w.earliestExpiry = 0
	return x
}
