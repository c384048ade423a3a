package fsm

import (
	"cmp"
	"container/heap"
	"encoding/binary"
	"maps"
	"slices"
)

const (
	// windowParts is how finely a window is counted. Starts in the same part of it become
	// one run, which leaves the window when its last start does.
	windowParts = 32
	// windowSpare is how much longer than the window a run is kept, in microseconds: the
	// time of the next leader may be a little behind.
	windowSpare = 1_000_000
)

// Starts of jobs that use a resource with a rate: N of them at an instant. Below 0: so
// many of that instant never happened. 0: the state only forgets what is over.
type Starts struct {
	Resource string
	Per      int64 // length of the window, microseconds
	At       int64
	N        int32
}

// Window counts the starts of a resource in any span of length per. It is the same in the
// leader's memory and in the replicated state.
type Window struct {
	per  int64
	runs []startRun // oldest first
	look int64      // when the state looks whether it is over
}

type startRun struct {
	last int64 // the latest start of the run
	n    int64
}

// NewWindow makes one of what Runs gave.
func NewWindow(per int64, runs []int64) Window {
	w := Window{per: per}
	for i := 0; i+1 < len(runs); i += 2 {
		w.runs = append(w.runs, startRun{runs[i], runs[i+1]})
	}
	return w
}

// Runs gives the latest start of each run and the number of its starts, in turn.
func (w *Window) Runs() []int64 {
	out := make([]int64, 0, 2*len(w.runs))
	for _, r := range w.runs {
		out = append(out, r.last, r.n)
	}
	return out
}

// Follow puts the starts of an earlier log before those of the window.
func (w *Window) Follow(earlier Window) {
	w.per = max(w.per, earlier.per)
	w.runs = slices.Concat(earlier.runs, w.runs)
}

// Add counts n starts at an instant, which is not before the last one.
func (w *Window) Add(at, n, per int64) {
	if k := len(w.runs) - 1; k >= 0 && at <= w.runs[k].last && per == w.per { // most come together
		w.runs[k].n += n
		return
	}
	w.per = per
	w.drop(at - windowSpare)
	if k := len(w.runs) - 1; k >= 0 {
		at = max(at, w.runs[k].last)
		if part := (per + windowParts - 1) / windowParts; w.runs[k].last/part == at/part {
			w.runs[k].last = at
			w.runs[k].n += n
			return
		}
	}
	w.runs = append(w.runs, startRun{at, n})
}

// drop forgets what has left the window.
func (w *Window) drop(now int64) {
	i := 0
	for i < len(w.runs) && w.runs[i].last+w.per <= now {
		i++
	}
	w.runs = slices.Delete(w.runs, 0, i)
}

// Back takes one start out again that certainly never happened. Only the last start of a
// run has its instant noted. Of the others nobody knows whether they were counted at all,
// since the rule may be younger, so they stay; with the rates for which it matters, every
// start is a run of its own.
func (w *Window) Back(at int64) bool {
	for i := range w.runs {
		if r := &w.runs[i]; r.last == at {
			r.n--
			if r.n == 0 {
				w.runs = slices.Delete(w.runs, i, i+1)
			}
			return true
		}
	}
	return false
}

// RunOf returns the instant by which Back finds the run that has counted a start.
func (w *Window) RunOf(at int64) (last int64, found bool) {
	for _, r := range w.runs {
		if r.last >= at {
			return r.last, true
		}
	}
	return 0, false
}

// Next is when one more may start: now, if there is room.
func (w *Window) Next(now, rate, per int64) int64 {
	n := w.Count(now, per)
	if n < rate {
		return now
	}
	for _, r := range w.runs {
		if r.last+per > now {
			n -= r.n
			if n < rate {
				return r.last + per
			}
		}
	}
	return now + per
}

// Count of the starts in the window that ends now.
func (w *Window) Count(now, per int64) (n int64) {
	for _, r := range w.runs {
		if r.last+per > now {
			n += r.n
		}
	}
	return n
}

// Counts says whether the state still knows of a start.
func (w *Window) Counts(now int64) bool { return len(w.runs) > 0 && w.Last()+w.per+windowSpare > now }

// Last start that is known; 0: none.
func (w *Window) Last() int64 {
	if len(w.runs) == 0 {
		return 0
	}
	return w.runs[len(w.runs)-1].last
}

// Clone gives a copy that changes by itself.
func (w *Window) Clone() Window { return Window{per: w.per, runs: slices.Clone(w.runs), look: w.look} }

// hash of a resource's window; 0 if it is empty.
func (w *Window) hash(name string) uint64 {
	if len(w.runs) == 0 {
		return 0
	}
	h := mixString(mix(uint64(w.per), 4), name)
	for _, r := range w.runs {
		h = mix(h^uint64(r.last), uint64(r.n))
	}
	return h
}

// windows are those of all resources, and when each can be forgotten.
type windows struct {
	byName map[string]*Window
	over   expiries
	sum    uint64 // of their hashes
}

// count what an entry says of starts.
func (ws *windows) count(starts []Starts) {
	for _, s := range starts {
		w := ws.byName[s.Resource]
		if w == nil {
			if s.N <= 0 {
				continue
			}
			if ws.byName == nil {
				ws.byName = map[string]*Window{}
			}
			w = &Window{}
			ws.byName[s.Resource] = w
			ws.lookAt(s.Resource, w, s.At+s.Per+windowSpare)
		}
		ws.sum -= w.hash(s.Resource)
		if s.N > 0 {
			w.Add(s.At, int64(s.N), s.Per)
		}
		for n := s.N; n < 0 && w.Back(s.At); n++ {
		}
		ws.sum += w.hash(s.Resource)
	}
	if len(starts) > 0 {
		ws.forget(starts[0].At)
	}
}

// forget the windows that are over. Their order does not depend on how a node came to its
// state.
func (ws *windows) forget(now int64) {
	for len(ws.over) > 0 && ws.over[0].at <= now {
		e := heap.Pop(&ws.over).(expiry)
		w := ws.byName[e.name]
		if w.Counts(now) {
			ws.lookAt(e.name, w, w.Last()+w.per+windowSpare)
			continue
		}
		ws.sum -= w.hash(e.name)
		delete(ws.byName, e.name)
	}
}

func (ws *windows) lookAt(name string, w *Window, at int64) {
	w.look = at
	heap.Push(&ws.over, expiry{at, name})
}

// Window of a resource, as a copy.
func (s *State) Window(resource string) Window {
	if w := s.windows.byName[resource]; w != nil {
		return w.Clone()
	}
	return Window{}
}

// Counted is of how many resources the state knows starts.
func (s *State) Counted() int { return len(s.windows.byName) }

// LastStart is the latest instant of a start that any window knows.
func (s *State) LastStart() (last int64) {
	for _, w := range s.windows.byName {
		last = max(last, w.Last())
	}
	return last
}

type expiry struct {
	at   int64
	name string
}

type expiries []expiry

func (h expiries) Len() int { return len(h) }
func (h expiries) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[i].at, h[j].at), cmp.Compare(h[i].name, h[j].name)) < 0
}
func (h expiries) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *expiries) Push(x any)   { *h = append(*h, x.(expiry)) }
func (h *expiries) Pop() any {
	o := *h
	e := o[len(o)-1]
	*h = o[:len(o)-1]
	return e
}

func appendStarts(b []byte, starts []Starts) []byte {
	b = binary.AppendUvarint(b, uint64(len(starts)))
	for _, s := range starts {
		b = binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(appendString(b, s.Resource), s.Per), s.At), int64(s.N))
	}
	return b
}

func (r *reader) starts(into []Starts) []Starts {
	for n := r.count(4); n > 0 && r.err == nil; n-- {
		s := Starts{Resource: r.str(), Per: r.varint(), At: r.varint(), N: r.int32(r.varint())}
		if s.Per <= 0 || s.Per > maxPer || s.At < 0 || s.At > maxInstant {
			r.fail("starts")
		}
		into = append(into, s)
	}
	return into
}

const (
	maxPer     = 1 << 50 // some 35 years
	maxInstant = 1 << 61
)

// append the windows to a snapshot.
func (ws *windows) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(ws.byName)))
	for _, name := range slices.Sorted(maps.Keys(ws.byName)) {
		w := ws.byName[name]
		b = binary.AppendVarint(binary.AppendVarint(appendString(b, name), w.per), w.look)
		b = binary.AppendUvarint(b, uint64(len(w.runs)))
		for _, r := range w.runs {
			b = binary.AppendVarint(binary.AppendVarint(b, r.last), r.n)
		}
	}
	return b
}

func (ws *windows) decode(r *reader) {
	for n := r.count(4); n > 0; n-- {
		name, w := r.str(), &Window{per: r.varint()}
		look := r.varint()
		for runs := r.count(2); runs > 0 && r.err == nil; runs-- {
			w.runs = append(w.runs, startRun{r.varint(), r.varint()})
		}
		if r.err != nil || ws.byName[name] != nil || w.per <= 0 || w.per > maxPer {
			r.fail("window")
			return
		}
		if ws.byName == nil {
			ws.byName = map[string]*Window{}
		}
		ws.byName[name] = w
		ws.lookAt(name, w, look)
		ws.sum += w.hash(name)
	}
}

func (ws *windows) clone() windows {
	c := windows{over: slices.Clone(ws.over), sum: ws.sum}
	if len(ws.byName) > 0 {
		c.byName = make(map[string]*Window, len(ws.byName))
		for name, w := range ws.byName {
			v := w.Clone()
			c.byName[name] = &v
		}
	}
	return c
}
