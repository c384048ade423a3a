package live

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// Each of the two generations of Ends holds so many runs, with so many bytes of results.
	maxEndsPerGeneration  = 20_000
	maxBytesPerGeneration = 4 << 20
	// maxCachedResultBytes is the largest result that is kept.
	maxCachedResultBytes = 16 << 10
	// endsIdleTimeout is how long ends are kept after somebody last asked for one.
	endsIdleTimeout = time.Minute
)

// Ends answers those who wait for runs that they have just submitted, from what the leader has committed
// lately. It reads nothing, and keeps nothing unless somebody asks. The zero value is ready to use.
type Ends struct {
	mu sync.Mutex
	// All ends since then are in new or old. Zero: none are kept.
	completeSince, currentSince time.Time
	current, previous           map[uid.Workflow]runEnd
	currentBytes                int
	lastAwait                   time.Time
	waiters                     map[uid.Workflow][]chan struct{}
}

// runEnd is how a run has ended. Unless it has succeeded, the tables have to say how.
type runEnd struct {
	succeeded, hasResult bool
	result               []byte
}

// Note takes what a transaction has committed.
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
		e.completeSince, e.currentSince, e.currentBytes = e.currentSince, now, 0
		e.previous, e.current = e.current, make(map[uid.Workflow]runEnd, len(e.current))
	}
	for _, id := range eff.Touched { // it may have been retried, or grown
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

// Forget is called when ends may have been committed that were not noted, as at the start and end of a reign.
func (e *Ends) Forget() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.forget()
}

func (e *Ends) forget() {
	e.completeSince, e.current, e.previous, e.currentBytes = time.Time{}, nil, nil, 0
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
		e.completeSince, e.currentSince, e.current = e.lastAwait, e.lastAwait, map[uid.Workflow]runEnd{}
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

// knownEnds answers for the runs that have ended, and for those whose end may have been missed.
func (e *Ends) knownEnds(runs []uid.Workflow, submitted []time.Time) (ends []*heddlev1.RunEnd) {
	for i, id := range runs {
		known, ended := e.find(id)
		if ended || e.completeSince.IsZero() || submitted[i].Before(e.completeSince) {
			ends = append(ends, &heddlev1.RunEnd{Place: int32(i), Succeeded: known.succeeded, HasResult: known.hasResult, Result: known.result})
		}
	}
	return ends
}
