package targets

import (
	"maps"
	"slices"
	"sync"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// events is the memory in which commits leave what the Watcher has to look at. It only saves time, since a sweep finds
// all of that too.
type events struct {
	wake chan struct{}

	mu      sync.Mutex
	pending pendingEvents
	// watched has the targets of released waits, by their live runs. Each has the number of the last sweep that needed it.
	watched     map[uid.Workflow]map[address]int
	sweepNumber int
	// touched has the watched runs in which something has changed.
	touched map[uid.Workflow]bool
}

// pendingEvents is what has happened since the last step of the Watcher.
type pendingEvents struct {
	hasDueTimes bool           // waits have got a time at which they are due
	released    []uid.Job      // waits that were released
	toScan      []uid.Workflow // workflows that may have released more waits than a transaction can list
	toRead      []watch        // targets that may have ended
}

// watch is a target, and the run whose commits can end it.
type watch struct {
	live uid.Workflow
	address
}

func isRunWait(row dispatch.Row) bool { return row.Lane.Route == model.RouteEnded }

func isStreamOfRunWaits(stream dispatch.LanePriority) bool { return stream.Route == model.RouteEnded }

// NoteSubmitted notes the ready jobs of new workflows, or their streams.
func (e *events) NoteSubmitted(ready []dispatch.Row, streams []dispatch.LanePriority) {
	if slices.ContainsFunc(ready, isRunWait) || slices.ContainsFunc(streams, isStreamOfRunWaits) {
		e.noteDueTimes()
	}
}

func (e *events) noteDueTimes() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.pending.hasDueTimes = true
	pace.Wake(e.wake)
}

// NoteEffects notes what a committed transaction of the leader has released, changed and ended.
func (e *events) NoteEffects(eff *model.Effects) {
	e.mu.Lock()
	defer e.mu.Unlock()
	p := &e.pending
	for i := range eff.Ready {
		if eff.Ready[i].Lane.Route == model.RouteEnded {
			p.released = append(p.released, eff.Ready[i].Job)
		}
	}
	if slices.ContainsFunc(eff.Lanes, isStreamOfRunWaits) {
		p.toScan = append(p.toScan, eff.Touched...)
	}
	if len(e.watched) > 0 {
		e.noteChangedRuns(eff)
	}
	if len(p.released)+len(p.toScan)+len(p.toRead) > 0 {
		pace.Wake(e.wake)
	}
}

func (e *events) noteChangedRuns(eff *model.Effects) {
	for _, run := range eff.Ended {
		for a := range e.watched[run] {
			e.pending.toRead = append(e.pending.toRead, watch{run, a})
		}
	}
	for _, run := range eff.Touched {
		if e.watched[run] != nil && !e.touched[run] {
			e.touched[run] = true
			pace.Wake(e.wake)
		}
	}
}

func (e *events) takePending() pendingEvents {
	e.mu.Lock()
	defer e.mu.Unlock()
	pending := e.pending
	e.pending = pendingEvents{}
	return pending
}

func (e *events) hasTouched() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.touched) > 0
}

// takeTouched returns the watched nodes of the runs that have changed.
func (e *events) takeTouched() (nodes []watch) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for run := range e.touched {
		for a := range e.watched[run] {
			if !a.isWholeRun() {
				nodes = append(nodes, watch{run, a})
			}
		}
	}
	clear(e.touched)
	return nodes
}

// addWatch watches a target. A new one is read once more, because it may have ended since the caller has read it.
func (e *events) addWatch(w watch) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.watched[w.live] == nil {
		e.watched[w.live] = map[address]int{}
	}
	if _, isWatched := e.watched[w.live][w.address]; !isWatched {
		e.pending.toRead = append(e.pending.toRead, w)
		pace.Wake(e.wake)
	}
	e.watched[w.live][w.address] = e.sweepNumber
}

// removeWatch stops watching a target, and reports whether it was watched.
func (e *events) removeWatch(w watch) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	_, wasWatched := e.watched[w.live][w.address]
	delete(e.watched[w.live], w.address)
	if len(e.watched[w.live]) == 0 {
		delete(e.watched, w.live)
	}
	return wasWatched
}

// endSweep drops the targets that no wait has needed since the end of the sweep before.
func (e *events) endSweep() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for run, targets := range e.watched {
		maps.DeleteFunc(targets, func(_ address, sweep int) bool { return sweep != e.sweepNumber })
		if len(targets) == 0 {
			delete(e.watched, run)
		}
	}
	e.sweepNumber++
}

func (e *events) forgetAll() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.pending = pendingEvents{}
	e.watched = map[uid.Workflow]map[address]int{}
	e.touched = map[uid.Workflow]bool{}
}
