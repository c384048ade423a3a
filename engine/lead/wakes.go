package lead

import (
	"sync"
	"sync/atomic"

	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// wakes is how others wake the leader's work. Its channels hold one value.
type wakes struct {
	cascades chan struct{}
	inbox    chan struct{}
	expiry   chan struct{}

	operations chan struct{}

	inboxNotified atomic.Bool // of submissions, since the last import

	mu             sync.Mutex
	earliestExpiry int64 // earliest expiry heard of since the last look; 0: none
}

func newWakes() *wakes {
	one := func() chan struct{} { return make(chan struct{}, 1) }
	return &wakes{cascades: one(), inbox: one(), expiry: one(), operations: one()}
}

// noteExpiryOf notes when rows that were just written expire.
func (w *wakes) noteExpiryOf(rows []dispatch.Row) { w.noteExpiry(firstExpiry(rows)) }

// firstExpiry is the earliest expiry of rows; 0: none expires.
func firstExpiry(rows []dispatch.Row) (first int64) {
	for i := range rows {
		if x := rows[i].ExpiresAt; x != 0 && (first == 0 || x < first) {
			first = x
		}
	}
	return first
}

// noteExpiry does the same for one time; 0: none.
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

// takeEarliestExpiry takes what expect has noted.
func (w *wakes) takeEarliestExpiry() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	x := w.earliestExpiry
	w.earliestExpiry = 0
	return x
}
