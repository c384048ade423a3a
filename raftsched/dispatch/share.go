package dispatch

import (
	"math"

	"github.com/heddle-io/heddle/internal/resource"
)

const (
	shareFades = 60_000_000 // microseconds in which slot time fades to about a third
	shareAhead = 1_000_000  // what a running job counts before it has used anything
)

// share is the slot time that a tenant or a key has used of its queue lately. The one
// that has used least goes first. The queue itself is the share that all others are in.
type share struct {
	name  string // of the resource that rules know it by
	in    *share
	parts map[string]*share
	lanes int

	weight  float64
	used    float64 // faded, as of at
	running int
	at      int64
	turn    turn
	nodes   []*node

	// The part that was served last, as it stood then: its cost, and how much of that it
	// had used.
	lastCost, lastUsed float64
	lastAt             int64
}

// turn says when a share is served: the least first. Its score is on a scale on which
// those that are idle stand still and all others only rise: an old value is never too
// high, but for the end of a job, which corrects it.
type turn struct {
	score  float64
	served uint64 // when it was served last, in turns
}

func (a turn) before(b turn) bool {
	if a.score != b.score {
		return a.score < b.score
	}
	return a.served < b.served
}

// move brings what was used up to now.
func (a *share) move(now int64) {
	if now <= a.at {
		return
	}
	e := math.Exp(-float64(now-a.at) / shareFades)
	a.used = a.used*e + float64(a.running)*shareFades*(1-e)
	a.at = now
}

// cost of the next slot: the lowest is next.
func (a *share) cost(now int64) float64 {
	a.move(now)
	return (a.used + shareAhead*float64(a.running)) / a.weight
}

// claim bounds what a share can have saved up while it did not wait, or waited for a
// full resource: whoever comes below the one served last, by more than a job, has used
// no less than that one. How many jobs it runs still counts.
func (a *share) claim(now int64) {
	fade := math.Exp(-float64(now-a.in.lastAt) / shareFades)
	if a.cost(now) < a.in.lastCost*fade-shareAhead/a.weight {
		a.used = max(a.used, a.in.lastUsed*fade*a.weight)
	}
}

// part finds or makes a share of a share.
func (d *Dispatcher) part(in *share, name string) *share {
	s := in.parts[name]
	if s == nil {
		if in.parts == nil {
			in.parts = map[string]*share{}
		}
		s = &share{name: name, in: in, weight: d.limits.weight(name), at: d.elapsed, turn: turn{score: math.Inf(-1)}}
		in.parts[name] = s
	}
	return s
}

// sharesOf a lane: its tenant's and its key's, or its key's alone.
func (d *Dispatcher) sharesOf(q *queue, l *resource.Lane) (first, second *share) {
	key := resource.Key + l.Key
	if l.Tenant == "" {
		first = d.part(&q.all, key)
	} else {
		first = d.part(&q.all, resource.Tenant+l.Tenant)
		second = d.part(first, key)
	}
	if !q.shared && (len(q.all.parts) > 1 || len(first.parts) > 1) {
		q.shared = true // with one there is nothing to share, and no slot time is counted
		for _, s := range q.all.parts {
			d.beginShare(s)
		}
	}
	return first, second
}

// beginShare counts slot time from now on.
func (d *Dispatcher) beginShare(s *share) {
	s.used, s.at = 0, d.elapsed
	for _, p := range s.parts {
		d.beginShare(p)
	}
	settleAll(s.nodes)
}

// leave forgets a share that no lane is in.
func (a *share) leave() {
	a.lanes--
	if a.lanes == 0 {
		delete(a.in.parts, a.name)
	}
}

// rank brings a share's place in the order up to date; false: it was.
func (d *Dispatcher) rank(s *share) bool {
	cost := s.cost(d.elapsed)
	score := float64(s.at)/shareFades + math.Log(cost) // of nothing: -Inf, before all others
	if old := s.turn.score; score == old || math.Abs(score-old) < 1e-7 {
		return false // or rounding
	}
	s.turn.score = score
	settleAll(s.nodes)
	return true
}

// behind says whether the share of a stream is further behind in the order than it
// seemed, and puts it there.
func (d *Dispatcher) behind(s *stream) bool {
	if !s.route.queue.shared {
		return false
	}
	for _, sh := range s.lane.shares {
		if sh == nil {
			continue
		}
		sh.claim(d.elapsed)
		if d.rank(sh) {
			return true
		}
	}
	return false
}

// spend counts a job that starts, or with -1 one that runs no longer.
func (d *Dispatcher) spend(ln *lane, n int) {
	shared := ln.route.queue.shared
	if shared && n > 0 {
		d.turn++
	}
	for _, s := range ln.shares {
		if s == nil {
			continue
		}
		if !shared {
			s.running += n
			continue
		}
		if n > 0 {
			s.in.lastCost, s.in.lastUsed, s.in.lastAt = s.cost(d.elapsed), s.used/s.weight, d.elapsed
			s.turn.served = d.turn
		}
		s.move(d.elapsed)
		s.running += n
		if !d.rank(s) && n > 0 {
			settleAll(s.nodes)
		}
	}
}
