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

	notified atomic.Bool // of submissions, since the last import

	mu      sync.Mutex
	expires int64 // earliest expiry heard of since the last look; 0: none
}

func newWakes() *wakes {
	one := func() chan struct{} { return make(chan struct{}, 1) }
	return &wakes{cascades: one(), inbox: one(), expiry: one(), operations: one()}
}

// expect notes when rows that were just written expire.
func (l *wakes) expect(rows []dispatch.Row) { l.expectAt(firstExpiry(rows)) }

// firstExpiry is the earliest expiry of rows; 0: none expires.
func firstExpiry(rows []dispatch.Row) (first int64) {
	for i := range rows {
		if x := rows[i].ExpiresAt; x != 0 && (first == 0 || x < first) {
			first = x
		}
	}
	return first
}

// expectAt does the same for one time; 0: none.
func (l *wakes) expectAt(first int64) {
	if first == 0 {
		return
	}
	l.mu.Lock()
	earlier := l.expires == 0 || first < l.expires
	if earlier {
		l.expires = first
	}
	l.mu.Unlock()
	if earlier {
		pace.Wake(l.expiry)
	}
}

// heard takes what expect has noted.
func (l *wakes) heard() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	x := l.expires
	l.expires = 0
	return x
}
