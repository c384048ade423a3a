package dispatch

import (
	"container/heap"

	"github.com/heddle-io/heddle/raftsched/fsm"
)

// smoothBurst is how far ahead of an even pace jobs may start, in microseconds: grants
// come in groups.
const smoothBurst = 100_000

// pace is how fast jobs that use a resource may start. Its times are the dispatcher's own,
// which only pass: a leader reads a window with the earliest time that it may be, and dates
// starts with the latest.
type pace struct {
	rate, per int64 // 0: any number
	smooth    bool
	window    fsm.Window
	spare     int64 // so many more may start, whatever the time is
	even      int64 // when the next one starts at an even pace
	noted     int   // its place in the dispatcher's starts, counted from 1
	timer     int64 // when it is looked at next
	unkept    bool  // it is in the dispatcher's list
}

func (p *pace) room(now int64) (bool, int64) {
	if p.rate == 0 {
		return true, 0
	}
	opens := now
	if p.spare <= 0 {
		opens = p.window.Next(now, p.rate, p.per)
		p.spare = max(0, p.rate-p.window.Count(now, p.per))
	}
	if p.smooth {
		opens = max(opens, p.even-smoothBurst)
	}
	if opens > now {
		return false, opens
	}
	return true, 0
}

// setPace follows a rule. A resource that had no rate yet takes over the starts that are
// known.
func (d *Dispatcher) setPace(g *gate, l Limit) {
	begins := l.Rate > 0 && g.rate == 0 && d.windows != nil
	g.rate, g.per, g.smooth, g.spare = max(0, int64(l.Rate)), l.Per, l.Smooth, 0
	if !begins {
		return
	}
	g.window = d.windows(g.name)
	d.lost.add(&g.window, g.name, l)
	if g.window.Last() > 0 {
		d.keepLater(g) // an earlier leader may not have come to it
	}
}

// start counts a job that uses the resource.
func (d *Dispatcher) start(g *gate) {
	if g.rate == 0 {
		return
	}
	at := d.elapsed + d.doubt
	counts := g.window.Last() == at || g.window.Counts(d.elapsed)
	g.window.Add(at, 1, g.per)
	g.spare--
	if g.smooth {
		g.even = max(g.even, d.elapsed) + g.per/g.rate
	}
	if i := g.noted - 1; i >= 0 && i < len(d.starts) && d.starts[i].At == at && d.starts[i].Resource == g.name && d.starts[i].N > 0 {
		d.starts[i].N++
		return
	}
	d.starts = append(d.starts, fsm.Starts{Resource: g.name, Per: g.per, At: at, N: 1})
	g.noted = len(d.starts)
	d.keepLater(g)
	if !counts {
		d.counted++
	}
}

// unstart takes the start of a job back that never reached its worker.
func (d *Dispatcher) unstart(j *job) {
	j.never = true
	if j.lane == nil {
		return
	}
	for _, g := range j.lane.gates {
		if g.rate > 0 && g.window.Back(j.started) {
			d.starts = append(d.starts, fsm.Starts{Resource: g.name, Per: g.per, At: j.started, N: -1})
		}
	}
}

// SetWindows tells where the starts are that the log knows. It comes before the limits.
func (d *Dispatcher) SetWindows(of func(resource string) fsm.Window) { d.windows = of }

// Starts gives what the next entry of the log has to say of starts, once.
func (d *Dispatcher) Starts() []fsm.Starts {
	s := d.starts
	d.starts = nil
	return s
}

// HasStarts says whether Starts has something to give.
func (d *Dispatcher) HasStarts() bool { return len(d.starts) > 0 }

// Tick tells the time that rates and shares go by: it only passes, whatever becomes of the
// database's clock. It is the earliest that it can be now, and doubt later at most.
func (d *Dispatcher) Tick(now, doubt int64) {
	d.elapsed, d.doubt = max(d.elapsed, now), doubt
	for len(d.opening) > 0 && d.opening[0].at <= d.elapsed {
		t := heap.Pop(&d.opening).(opening)
		if t.gate.timer != t.at {
			continue
		}
		t.gate.timer = 0
		d.swing(t.gate)
		if t.gate.lanes == 0 && d.gates[t.gate.name] == t.gate {
			t.gate.lanes++
			d.leaveGate(t.gate)
		}
	}
}

// wakeGate has a gate looked at when it may open.
func (d *Dispatcher) wakeGate(g *gate, at int64) {
	if g.timer != at {
		g.timer = at
		heap.Push(&d.opening, opening{at, g})
	}
}

// opening is a gate that time alone opens.
type opening struct {
	at   int64
	gate *gate
}

type openings []opening

func (h openings) Len() int           { return len(h) }
func (h openings) Less(i, j int) bool { return h[i].at < h[j].at }
func (h openings) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *openings) Push(x any)        { *h = append(*h, x.(opening)) }
func (h *openings) Pop() any {
	o := *h
	t := o[len(o)-1]
	o[len(o)-1] = opening{}
	*h = o[:len(o)-1]
	return t
}
