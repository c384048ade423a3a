package live

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// A generation of Ends is full at maxEndsPerGeneration runs, or at maxBytesPerGeneration of results.
	maxEndsPerGeneration  = 20_000
	maxBytesPerGeneration = 4 << 20
	// maxCachedResultBytes is the largest result that is kept.
	maxCachedResultBytes = 16 << 10
	// endsIdleTimeout is how long ends are kept after somebody last asked for one.
	endsIdleTimeout = time.Minute
)

// Ends remembers how runs have ended lately on this leader. Callers that wait for runs which they have just submitted
// thus need no read of the database. It remembers nothing until somebody calls Await. The zero value is ready to use.
//
// It bounds its memory with two generations: when the current one is full, it replaces the previous one.
type Ends struct {
	mu sync.Mutex
	// Every end since completeSince is in current or previous. It is zero while nothing is remembered.
	completeSince     time.Time
	current, previous map[uid.Workflow]runEnd
	currentSince      time.Time // when the current generation began
	currentBytes      int       // the size of its results
	lastAwait         time.Time
	waiters           map[uid.Workflow][]chan struct{} // the calls of Await that wait for each run
}

// runEnd is how a run has ended. Only successes are remembered in full. The zero value tells the caller to read the
// run from the database.
type runEnd struct {
	succeeded, hasResult bool
	result               []byte
}

// Note remembers the ends of a committed transaction, and wakes those who wait for them.
func (e *Ends) Note(eff *model.Effects) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.completeSince.IsZero() {
		return
	}
	now := time.Now()
	if now.Sub(e.lastAwait) > endsIdleTimeout && len(e.waiters) == 0 {
		e.forget()
		return
	}
	if len(e.current) >= maxEndsPerGeneration || e.currentBytes >= maxBytesPerGeneration {
		e.previous = e.current
		e.completeSince = e.currentSince
		e.current = make(map[uid.Workflow]runEnd, len(e.previous))
		e.currentSince = now
		e.currentBytes = 0
	}
	// A run that changes after its end may have been retried or have grown, so its remembered result no longer holds.
	for _, id := range eff.Touched {
		if _, ended := e.find(id); ended {
			e.current[id] = runEnd{}
		}
	}
	for _, id := range eff.Ended {
		e.current[id] = runEnd{}
		for _, wake := range e.waiters[id] {
			pace.Wake(wake)
		}
	}
	for _, s := range eff.Succeeded {
		if _, continued := flow.ContinuedBy(s.Result); continued {
			continue
		}
		known := runEnd{succeeded: true}
		if s.HasResult && len(s.Result) <= maxCachedResultBytes {
			known.hasResult, known.result = true, s.Result
			e.currentBytes += len(s.Result)
		}
		e.current[s.Run] = known
	}
}

func (e *Ends) find(id uid.Workflow) (runEnd, bool) {
	if known, ok := e.current[id]; ok {
		return known, true
	}
	known, ok := e.previous[id]
	return known, ok
}

// Forget drops all remembered ends, and sends the waiting callers to the database. Call it when ends may have been
// committed without a call of Note, as at the start and the end of a reign.
func (e *Ends) Forget() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.forget()
}

func (e *Ends) forget() {
	e.completeSince = time.Time{}
	e.current, e.previous = nil, nil
	e.currentBytes = 0
	for _, all := range e.waiters {
		for _, wake := range all {
			pace.Wake(wake)
		}
	}
}

// Await implements api.Ends.
func (e *Ends) Await(ctx context.Context, runs []uid.Workflow, submitted []time.Time) []*heddlev1.RunEnd {
	wake := make(chan struct{}, 1)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.lastAwait = time.Now()
	if e.completeSince.IsZero() {
		e.completeSince = e.lastAwait
		e.currentSince = e.lastAwait
		e.current = map[uid.Workflow]runEnd{}
	}
	ends := e.knownEnds(runs, submitted)
	if len(ends) > 0 {
		return ends
	}
	if e.waiters == nil {
		e.waiters = map[uid.Workflow][]chan struct{}{}
	}
	for _, id := range runs {
		e.waiters[id] = append(e.waiters[id], wake)
	}
	e.mu.Unlock()
	select {
	case <-wake:
	case <-ctx.Done():
	}
	e.mu.Lock()
	for _, id := range runs {
		if all := slices.DeleteFunc(e.waiters[id], func(c chan struct{}) bool { return c == wake }); len(all) > 0 {
			e.waiters[id] = all
		} else {
			delete(e.waiters, id)
		}
	}
	return e.knownEnds(runs, submitted)
}

// knownEnds returns an entry for each run that has ended. A run that was submitted before completeSince gets one
// too, since its end may have been missed. The caller holds e.mu.
func (e *Ends) knownEnds(runs []uid.Workflow, submitted []time.Time) (ends []*heddlev1.RunEnd) {
	for i, id := range runs {
		known, ended := e.find(id)
		if ended || e.completeSince.IsZero() || submitted[i].Before(e.completeSince) {
			ends = append(ends, &heddlev1.RunEnd{Place: int32(i), Succeeded: known.succeeded, HasResult: known.hasResult, Result: known.result})
		}
	}
	return ends
}
