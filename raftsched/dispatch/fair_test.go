package dispatch

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/rules/resource"
	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// works is a factory of so many slots, with a dispatcher and endless time.
type works struct {
	d    *Dispatcher
	now  int64
	free int
	runs runs
	poll uint64
	jobs int
}

type run struct {
	ends  int64
	lease fsm.Lease
	lane  Lane
}

type runs []run

func (h runs) Len() int           { return len(h) }
func (h runs) Less(i, j int) bool { return h[i].ends < h[j].ends }
func (h runs) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *runs) Push(x any)        { *h = append(*h, x.(run)) }
func (h *runs) Pop() any {
	o := *h
	v := o[len(o)-1]
	*h = o[:len(o)-1]
	return v
}

func newWorks(slots int, limits ...Limit) *works {
	w := &works{d: New(Config{}), now: 1_000_000 * second, free: slots}
	w.d.SetRoutes([]Route{{ID: 1, Queue: "q", Kind: "x"}, {ID: 2, Queue: "q", Kind: "y"}})
	w.d.SetLimits(limits)
	w.pass(w.now)
	return w
}

// put jobs of a lane, due now.
func (w *works) put(lane Lane, priority int16, n int) {
	rows := make([]Row, n)
	for i := range rows {
		w.jobs++
		rows[i] = Row{Job: jobID(w.jobs), Lane: lane, Priority: priority, RunAt: w.now, Batch: -1}
	}
	w.d.Commit(w.d.BeginMark(), nil, nil, rows)
}

// start whatever can, for as long as length says.
func (w *works) start(length func(Lane) int64) (started []Row) {
	for w.free > 0 {
		w.poll++
		w.d.ClosePolls(1, w.poll-1)
		w.d.Poll(Poll{Session: 1, Poll: w.poll, Max: w.free, Queues: []Queue{{Name: "q"}}, Kinds: []string{"x", "y"}})
		matches := w.d.Match(w.now, 4096, nil)
		if len(matches) == 0 {
			return started
		}
		for i := range matches {
			m := &matches[i]
			w.d.Granted(m)
			heap.Push(&w.runs, run{w.now + length(m.Row.Lane), fsm.Lease{Job: m.Row.Job}, m.Row.Lane})
			w.free--
			started = append(started, m.Row)
		}
	}
	return started
}

// pass the time up to an instant, and end what ends then.
func (w *works) pass(to int64) {
	w.now = to
	w.d.Tick(to, 0)
	w.d.Wants(to)
	var ended []fsm.Lease
	for len(w.runs) > 0 && w.runs[0].ends <= to {
		ended = append(ended, heap.Pop(&w.runs).(run).lease)
		w.free++
	}
	w.d.Commit(w.d.BeginMark(), ended, nil, nil)
}

// demand is endless work of a key or tenant, from an instant on.
type demand struct {
	name   string // of its key; tenant/key
	length func(*rand.Rand) int64
	from   int64
	most   func(passed int64) int32 // jobs at once; nil: no limit
}

func (d *demand) lane() Lane {
	l := resource.Lane{Key: d.name}
	if tenant, key, two := strings.Cut(d.name, "/"); two {
		l = resource.Lane{Tenant: tenant, Key: key}
	}
	return Lane{Route: 1, Key: l.Pack()}
}

func fixed(d int64) func(*rand.Rand) int64 { return func(*rand.Rand) int64 { return d } }

func mixed(d int64) func(*rand.Rand) int64 {
	return func(r *rand.Rand) int64 { return 1 + int64(r.ExpFloat64()*float64(d)) }
}

// shares runs slots for some minutes and gives each one's part of the slot time, minute
// by minute.
func shares(slots, minutes int, weights []Limit, demands []demand) (out []map[string]float64) {
	r := rand.New(rand.NewPCG(7, 7))
	w := newWorks(slots, weights...)
	begun, next := w.now, w.now+60*second
	of := map[Lane]*demand{}
	waiting := make([]int, len(demands))
	place := map[Lane]int{}
	for i := range demands {
		of[demands[i].lane()], place[demands[i].lane()] = &demands[i], i
	}
	used := map[string]float64{}
	for len(out) < minutes {
		limits := weights
		for i := range demands {
			d := &demands[i]
			if w.now-begun >= d.from && waiting[i] < slots {
				w.put(d.lane(), 2, 2*slots)
				waiting[i] += 2 * slots
			}
			if d.most != nil {
				limits = append(limits[:len(limits):len(limits)], Limit{Match: "key/" + d.name, Running: d.most(w.now - begun)})
			}
		}
		if len(limits) > len(weights) {
			w.d.SetLimits(limits)
		}
		for _, row := range w.start(func(l Lane) int64 { return of[l].length(r) }) {
			waiting[place[row.Lane]]--
		}
		to := next
		if len(w.runs) > 0 {
			to = min(to, w.runs[0].ends)
		}
		for i := range demands {
			if at := begun + demands[i].from; at > w.now {
				to = min(to, at)
			}
		}
		for _, x := range w.runs {
			name, _, _ := strings.Cut(of[x.lane].name, "/")
			used[name] += float64(to - w.now)
		}
		w.pass(to)
		if to == next {
			sum := 0.0
			for _, u := range used {
				sum += u
			}
			for k := range used {
				used[k] /= sum
			}
			out, used, next = append(out, used), map[string]float64{}, next+60*second
		}
	}
	return out
}

// Whatever the length and number of their jobs and keys, two with endless work get slot
// time by their weights.
func TestFairShares(t *testing.T) {
	rounds.Usual(t)
	const ms = 1000
	thousand := func() (out []demand) {
		for i := range 1000 {
			out = append(out, demand{name: fmt.Sprint("a/", i), length: fixed(second)})
		}
		return append(out, demand{name: "b/1", length: fixed(200 * ms)})
	}
	free := func(from int64, most int32) func(int64) int32 {
		return func(passed int64) int32 {
			if passed < from {
				return most
			}
			return Unlimited
		}
	}
	for _, c := range []struct {
		name    string
		slots   int
		weights []Limit
		demands []demand
		want    float64 // of b
		from    int     // minute
		off     float64
	}{
		{"10 ms beside 10 s", 20, nil, []demand{{name: "a", length: fixed(10 * second)}, {name: "b", length: fixed(10 * ms)}}, .5, 0, .025},
		{"10 ms beside 2 min, all slots free at once", 21, nil, []demand{{name: "a", length: fixed(120 * second)}, {name: "b", length: fixed(10 * ms)}}, .5, 0, .025},
		{"a thousand keys beside one", 40, nil, thousand(), .5, 0, .025},
		{"one that comes after two minutes", 100, nil, []demand{{name: "a", length: fixed(second)}, {name: "b", length: fixed(100 * ms), from: 120 * second}}, .5, 2, .025},
		{"one whose limit is lifted after two minutes", 100, nil, []demand{{name: "a", length: fixed(second)}, {name: "b", length: fixed(100 * ms), most: free(120*second, 1)}}, .5, 2, .025},
		{"one limited to its half", 100, nil, []demand{{name: "a", length: mixed(second)}, {name: "b", length: mixed(100 * ms), most: func(int64) int32 { return 50 }}}, .5, 0, .025},
		{"weights of 3 and 1", 40, []Limit{{Match: "key/a", Weight: 3}}, []demand{{name: "a", length: fixed(50 * ms)}, {name: "b", length: fixed(5 * second)}}, .25, 0, .0125},
	} {
		t.Run(c.name, func(t *testing.T) {
			var all []string
			for i, m := range shares(c.slots, rounds.Of(c.from+1, 6), c.weights, c.demands) {
				all = append(all, fmt.Sprintf("%.4f", m["b"]))
				if i >= c.from && (m["b"] < c.want-c.off || m["b"] > c.want+c.off) {
					t.Errorf("minute %d: %.4f, not %.4f", i, m["b"], c.want)
				}
			}
			t.Logf("share of the slot time, minute by minute: %s; fair is %.4f", strings.Join(all, " "), c.want)
		})
	}
}
