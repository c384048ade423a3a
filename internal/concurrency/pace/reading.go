package pace

import (
	"context"
	"sync"
	"time"
)

// longestRest bounds how long a caller waits for the pause after a slow read, and by default the pause itself.
const longestRest = 10 * time.Second

// Reading shares one read among all callers. It reads only on demand, and never
// runs two reads at once. It is safe for concurrent use.
type Reading[T any] struct {
	// Read reads the value.
	Read func(context.Context) (T, error)
	// Every is the least time from the start of one read to the start of the next.
	Every time.Duration
	// Rest makes slow reads rarer: the pause after a read is Rest times as long as
	// the read took, up to ten seconds or MaxRest, whichever is longer.
	Rest    int
	MaxRest time.Duration
	// Go starts a read in a goroutine, which continues if the callers give up. They
	// all get its error. If nil, a caller reads with its own context, and only that
	// caller gets the error.
	Go func(read func(context.Context))

	mu      sync.Mutex
	value   T
	err     error
	began   time.Time     // when the read of value began; zero before the first
	took    time.Duration // how long that read took
	next    time.Time     // when the next read may begin
	started time.Time     // when the read that is under way began
	under   chan struct{} // closed at the end of that read; nil if there is none
}

// Recent returns the last value if it is too early for another read, and otherwise
// the next one.
func (r *Reading[T]) Recent(ctx context.Context) (T, error) {
	r.mu.Lock()
	since := time.Now()
	switch {
	case r.under != nil:
		since = r.started
	case since.Before(r.next):
		since = r.began
	}
	r.mu.Unlock()
	return r.Since(ctx, since)
}

// Since returns a value whose read began at since or later. It waits for the read
// that is under way and for the pause after it, unless ctx ends first. If that pause
// still lasts over ten seconds, it returns the last value instead.
func (r *Reading[T]) Since(ctx context.Context, since time.Time) (T, error) {
	var none T
	for {
		r.mu.Lock()
		under, pause := r.under, time.Until(r.next)
		isResting := r.MaxRest > 0 && pause > longestRest
		if !r.began.IsZero() && (!r.began.Before(since) || isResting) {
			defer r.mu.Unlock()
			return r.value, r.err
		}
		mine := under == nil && pause <= 0
		if mine {
			r.under, r.started = make(chan struct{}), time.Now()
		}
		r.mu.Unlock()
		switch {
		case mine && r.Go == nil:
			return r.read(ctx)
		case mine:
			r.Go(func(ctx context.Context) { _, _ = r.read(ctx) }) // the callers find both in r
		case under != nil:
			select {
			case <-under:
			case <-ctx.Done():
				return none, ctx.Err()
			}
		case !Wait(ctx, nil, pause):
			return none, ctx.Err()
		}
	}
}

// ShortenRest ends the current pause no later than it would end without MaxRest.
func (r *Reading[T]) ShortenRest() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if latest := r.began.Add(r.took + longestRest); r.next.After(latest) {
		r.next = latest
	}
}

// read does the read that Since has begun, and wakes the callers that are waiting for it.
func (r *Reading[T]) read(ctx context.Context) (T, error) {
	defer func() { // also after a panic, from which a handler of the API recovers
		r.mu.Lock()
		defer r.mu.Unlock()
		close(r.under)
		r.under = nil
	}()
	value, err := r.Read(ctx)
	if err != nil && r.Go == nil {
		return value, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	// One slow read may be due to a busy database, so the quicker of the last two counts.
	took := time.Since(r.started)
	rest := min(time.Duration(r.Rest)*min(took, r.took), longestRest)
	if err == nil {
		rest = max(rest, min(time.Duration(r.Rest)*min(took, r.took), r.MaxRest))
	}
	r.value, r.err, r.began, r.took = value, err, r.started, took
	r.next = r.started.Add(max(r.Every, took+rest))
	return value, err
}
