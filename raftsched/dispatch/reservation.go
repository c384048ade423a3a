package dispatch

import "slices"

// Each of several full resources has room now and then, but never all at once, since
// others take what comes free. So one place at each of them is kept for a job that is
// passed over: at all of them in one step, so that two jobs never hold what the other needs.
const (
	lookEvery = 1_000_000
	keepAfter = 2_000_000 // a job has waited so long
	keepLooks = 2         // and others were seen to start before it so often
	unused    = 2_000_000 // then a place is given up that no worker takes
	maxLooks  = 1_000     // streams looked at together
)

// start is a job that started, as it stood in the order.
type start struct {
	lane     *lane
	priority int16
	rank     rank
}

// several is what is noted of a stream that uses more than one limited resource.
type several struct {
	listed bool
	nth    int // in the dispatcher's list
	served int64
	passed []int // how often it was seen to be passed over, for each of its lane's gates
	since  int64 // when places began to be kept, or when all were there
}

// look sees to those that use several full resources, once a second.
func (d *Dispatcher) look() {
	if len(d.several) == 0 && len(d.keeping) == 0 || d.elapsed < d.looked+lookEvery {
		return
	}
	d.looked = d.elapsed
	for _, s := range slices.Clone(d.keeping) {
		switch {
		case !s.ready || !d.contested(s):
			d.letGo(s)
		case !d.open(s.lane, s.id.Priority, s):
			s.several.since = d.elapsed
		case d.elapsed-s.several.since >= unused:
			d.letGo(s)
			clear(s.several.passed)
		}
	}
	for range min(maxLooks, len(d.several)) {
		d.severalHand = (d.severalHand + 1) % len(d.several)
		s := d.several[d.severalHand]
		if s.ready && d.now-max(s.window.front().pos.RunAt, s.several.served) >= keepAfter &&
			!slices.Contains(d.keeping, s) && d.passedOver(s) && d.contested(s) {
			d.keep(s)
		}
	}
}

// keep a place for a stream at each of its resources.
func (d *Dispatcher) keep(s *stream) {
	d.keeping = append(d.keeping, s)
	s.several.since = d.elapsed
	for _, g := range s.lane.gates {
		g.kept = s
		d.swing(g)
	}
}

// letGo gives up the places that are kept for a stream.
func (d *Dispatcher) letGo(s *stream) {
	i := slices.Index(d.keeping, s)
	if i < 0 {
		return
	}
	d.keeping = slices.Delete(d.keeping, i, i+1)
	for _, g := range s.lane.gates {
		if g.kept == s {
			g.kept = nil
			d.swing(g)
		}
	}
}

// contested: nothing but running jobs keeps the stream back, and no place of its resources
// is kept for another one.
func (d *Dispatcher) contested(s *stream) bool {
	return !slices.ContainsFunc(s.lane.gates, func(g *gate) bool {
		open, _ := g.pace.room(d.elapsed)
		return !open || g.closing.going(d.elapsed) || g.kept != nil && g.kept != s
	})
}

// passedOver: at two full resources or more, the last job to start stood behind the
// stream in the order, and not just once.
func (d *Dispatcher) passedOver(s *stream) bool {
	if s.route.queue.shared {
		for _, sh := range s.lane.shares {
			if sh != nil {
				d.rank(sh)
			}
		}
	}
	own, over := start{lane: s.lane, priority: s.id.Priority, rank: s.rank()}, 0
	if s.several.passed == nil {
		s.several.passed = make([]int, len(s.lane.gates))
	}
	for i, g := range s.lane.gates {
		if g.crowded() && g.last.lane != nil && own.before(&g.last) {
			s.several.passed[i]++
		}
		if s.several.passed[i] >= keepLooks {
			over++
		}
	}
	return over >= 2
}

func (a *start) before(b *start) bool {
	if a.priority != b.priority {
		return a.priority < b.priority
	}
	for i := range a.lane.shares {
		if a.lane.shares[i] != b.lane.shares[i] {
			return a.rank.turns[i].before(b.rank.turns[i])
		}
	}
	return a.rank.pos.Compare(b.rank.pos) < 0
}

// started notes the first job of a stream, which begins, for those that may wait behind it.
func (d *Dispatcher) started(s *stream) {
	if len(d.several) == 0 {
		return
	}
	for _, g := range s.lane.gates {
		g.last = start{lane: s.lane, priority: s.id.Priority, rank: s.rank()}
	}
	if len(s.lane.gates) > 1 {
		s.several.served = d.now
		clear(s.several.passed)
		d.letGo(s)
	}
}

// keptPlace finds a stream that may start because places were kept for it.
func (d *Dispatcher) keptPlace(c *class, q *queue, priority int16) *stream {
	for _, s := range d.keeping {
		if s.route.queue == q && s.id.Priority == priority && c.serves(s.route) && s.ready && d.open(s.lane, priority, s) && d.fit(s) {
			return s
		}
	}
	return nil
}
