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
	endsKept  = 20_000
	endsBytes = 4 << 20
	// endResult is the largest result that is kept.
	endResult = 16 << 10
	// endsIdle is how long ends are kept after somebody last asked for one.
	endsIdle = time.Minute
)

// Ends answers those who wait for runs that they have just submitted, from what the leader has committed
// lately. It reads nothing, and keeps nothing unless somebody asks. The zero value is ready to use.
type Ends struct {
	mu sync.Mutex
	// All ends since then are in new or old. Zero: none are kept.
	since, newSince time.Time
	new, old        map[uid.Workflow]end
	bytes           int
	asked           time.Time
	waiting         map[uid.Workflow][]chan struct{}
}

// end is how a run has ended. Unless it has succeeded, the tables have to say how.
type end struct {
	succeeded, hasResult bool
	result               []byte
}

// Note takes what a transaction has committed.
func (e *Ends) Note(eff *model.Effects) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.since.IsZero() {
		return
	}
	now := time.Now()
	if now.Sub(e.asked) > endsIdle && len(e.waiting) == 0 {
		e.forget()
		return
	}
	if len(e.new) >= endsKept || e.bytes >= endsBytes {
		e.since, e.newSince, e.bytes = e.newSince, now, 0
		e.old, e.new = e.new, make(map[uid.Workflow]end, len(e.new))
	}
	for _, id := range eff.Touched { // it may have been retried, or grown
		if _, ended := e.find(id); ended {
			e.new[id] = end{}
		}
	}
	for _, id := range eff.Ended {
		e.new[id] = end{}
		for _, wake := range e.waiting[id] {
			pace.Wake(wake)
		}
	}
	for _, s := range eff.Succeeded {
		if _, continued := flow.ContinuedBy(s.Result); continued {
			continue
		}
		known := end{succeeded: true}
		if s.HasResult && len(s.Result) <= endResult {
			known.hasResult, known.result = true, s.Result
			e.bytes += len(s.Result)
		}
		e.new[s.Run] = known
	}
}

func (e *Ends) find(id uid.Workflow) (end, bool) {
	if known, ok := e.new[id]; ok {
		return known, true
	}
	known, ok := e.old[id]
	return known, ok
}

// Forget is called when ends may have been committed that were not noted, as at the start and end of a reign.
func (e *Ends) Forget() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.forget()
}

func (e *Ends) forget() {
	e.since, e.new, e.old, e.bytes = time.Time{}, nil, nil, 0
	for _, all := range e.waiting {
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
	e.asked = time.Now()
	if e.since.IsZero() {
		e.since, e.newSince, e.new = e.asked, e.asked, map[uid.Workflow]end{}
	}
	ends := e.look(runs, submitted)
	if len(ends) > 0 {
		return ends
	}
	if e.waiting == nil {
		e.waiting = map[uid.Workflow][]chan struct{}{}
	}
	for _, id := range runs {
		e.waiting[id] = append(e.waiting[id], wake)
	}
	e.mu.Unlock()
	select {
	case <-wake:
	case <-ctx.Done():
	}
	e.mu.Lock()
	for _, id := range runs {
		if all := slices.DeleteFunc(e.waiting[id], func(c chan struct{}) bool { return c == wake }); len(all) > 0 {
			e.waiting[id] = all
		} else {
			delete(e.waiting, id)
		}
	}
	return e.look(runs, submitted)
}

// look answers for the runs that have ended, and for those whose end may have been missed.
func (e *Ends) look(runs []uid.Workflow, submitted []time.Time) (ends []*heddlev1.RunEnd) {
	for i, id := range runs {
		known, ended := e.find(id)
		if ended || e.since.IsZero() || submitted[i].Before(e.since) {
			ends = append(ends, &heddlev1.RunEnd{Place: int32(i), Succeeded: known.succeeded, HasResult: known.hasResult, Result: known.result})
		}
	}
	return ends
}
