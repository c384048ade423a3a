package dispatch

import (
	"math"
	"slices"
)

// Match is a job matched with a poll, to be proposed as a grant.
type Match struct {
	Session uint64
	Poll    uint64
	Row     Row
	job     *job
}

// Match appends to into at most limit matches of waiting polls with due rows.
// The rows leave their windows; Granted or Rejected must follow for each. A
// poll that got any job waits no longer. It gets only so many that its answer stays
// within pollBytes, however many it asks for; one job always fits.
//
// A poll takes by queue, then priority, then keys in turn, then time. Polls
// that could take the same job get one each in the order of their arrival,
// round after round, so that idle workers share a burst.
func (d *Dispatcher) Match(now int64, limit int, into []Match) []Match {
	d.now = now
	d.fire()
	d.unmatched, d.matched = false, 0
	if d.polls == 0 || d.ready == 0 && len(d.apart) == 0 {
		return into
	}
	end := len(into) + limit
	d.order = d.order[:0]
	for _, c := range d.classes {
		if len(c.polls) > 0 {
			c.live = append(c.live[:0], c.polls...)
			d.order = append(d.order, c)
		}
	}
	slices.SortFunc(d.order, func(a, b *class) int {
		if a.polls[0].order < b.polls[0].order {
			return -1
		}
		return 1
	})
	d.look()
	into = d.matchApart(end, into)
	for progress := true; progress && d.ready > 0; {
		progress = false
		urgent := d.urgent()
		for _, c := range d.order {
			n, live := len(into), len(c.live)
			into = d.matchRound(c, urgent, end, into)
			progress = progress || len(into) > n || len(c.live) < live
		}
	}
	d.unmatched = len(into) == end || d.matched >= allBytes
	for _, c := range d.order {
		d.settlePolls(c)
	}
	return into
}

// urgent is the priority that goes first: where workers take jobs that use the same
// limited resource, the most urgent one gets its place, whoever asked first.
func (d *Dispatcher) urgent() int16 {
	if len(d.gates) == 0 || len(d.order) < 2 {
		return math.MaxInt16
	}
	urgent := int16(math.MaxInt16)
	for _, c := range d.order {
		if len(c.live) > 0 {
			if _, s := d.pick(c); s != nil {
				urgent = min(urgent, s.id.Priority)
			}
		}
	}
	return urgent
}

// matchRound gives each of the class's polls that has room one job, as long as they are
// urgent.
func (d *Dispatcher) matchRound(c *class, urgent int16, end int, into []Match) []Match {
	kept := 0
	for i, p := range c.live {
		s := p.session
		if s.alone || c.reserved == s {
			continue // dropped from live: it gets nothing more
		}
		if len(into) == end || d.matched >= allBytes {
			return into
		}
		q, st := d.pick(c)
		if st == nil {
			kept = 0 // nothing is left for this class
			break
		}
		if st.id.Priority > urgent { // others come first
			kept += copy(c.live[kept:], c.live[i:])
			break
		}
		size := leaseSize(&st.window.front().job.row, st.route)
		if p.got > 0 && p.bytes+size > pollBytes {
			continue // the job stays the first, for the next poll
		}
		c.charge(q)
		j := d.serve(st)
		into = append(into, d.give(j, p, size))
		s.hadAlone = false
		if p.got < p.max {
			c.live[kept] = p
			kept++
		}
	}
	clear(c.live[kept:])
	c.live = c.live[:kept]
	return into
}

// leaseSize is at least how many bytes a job takes in the answer to a poll.
func leaseSize(row *Row, r *route) int {
	return leaseBytes + len(r.Queue) + len(r.Kind) + len(row.Name) + len(row.Lane.Key) + len(row.Opts) + len(row.Args) + int(row.ArgsElsewhere)
}

// give moves a job that waits no longer to a poll.
func (d *Dispatcher) give(j *job, p *poll, size int) Match {
	s := p.session
	j.state, j.stream = granting, nil
	d.granting++
	s.hold(j)
	p.got++
	p.bytes += size
	d.matched += size
	return Match{Session: s.id, Poll: p.number, Row: j.row, job: j}
}

// settlePolls takes the polls that got something out of the class.
func (d *Dispatcher) settlePolls(c *class) {
	clear(c.live)
	c.live = c.live[:0]
	kept := 0
	for i, p := range c.polls {
		if p.got == 0 {
			if kept != i {
				c.polls[kept] = p
			}
			kept++
			continue
		}
		s := p.session
		i := slices.Index(s.polls, p)
		s.polls = slices.Delete(s.polls, i, i+1)
	}
	if kept == len(c.polls) {
		return
	}
	d.polls -= len(c.polls) - kept
	clear(c.polls[kept:])
	c.polls = c.polls[:kept]
	c.seen = d.now
}

// serve takes the first job of a stream.
func (d *Dispatcher) serve(s *stream) *job {
	d.started(s)
	j := s.window.popFront().job
	d.unlink(j)
	d.rows--
	d.place(s)
	d.occupy(j, s.lane)
	d.consider(s)
	return j
}

// pick gives the stream whose first job a class takes next, and its queue; nil if there is
// none that may start.
func (d *Dispatcher) pick(c *class) (*classQueue, *stream) {
	if c.weighted {
		if q, s := d.pickWeighted(c); s != nil {
			return q, s
		}
	}
	for i := range c.queues {
		if q := &c.queues[i]; q.weight == 0 || !c.weighted {
			if s := d.pickIn(c, q); s != nil {
				return q, s
			}
		}
	}
	return nil, nil
}

// pickWeighted picks by smooth weighted round robin.
func (d *Dispatcher) pickWeighted(c *class) (best *classQueue, first *stream) {
	for i := range c.queues {
		q := &c.queues[i]
		q.offers = false
		if q.weight == 0 {
			continue
		}
		s := d.pickIn(c, q)
		if s == nil {
			continue
		}
		q.offers = true
		if best == nil || q.credit+q.weight > best.credit+best.weight {
			best, first = q, s
		}
	}
	return best, first
}

// charge a queue for the job that was picked from it last.
func (c *class) charge(picked *classQueue) {
	if picked.weight == 0 {
		return
	}
	for i := range c.queues {
		if q := &c.queues[i]; q.offers {
			q.credit += q.weight
			picked.credit -= q.weight
		}
	}
}

// pickIn is pick within one queue: the first priority that has a due job for the class
// whose resources have room, there the tenant and key that have used least, of them the
// first job.
func (d *Dispatcher) pickIn(c *class, q *classQueue) *stream {
	if q.queue.paused || q.queue.ready == 0 {
		return nil
	}
	for i, lv := range q.queue.levels {
		if lv.ready == 0 {
			continue
		}
		if s := d.keptPlace(c, q.queue, lv.priority); s != nil {
			return s
		}
		for {
			s := first(q.routes, i, lv.priority)
			if s == nil {
				break
			}
			if d.fit(s) && d.countable(s) && !d.behind(s) {
				return s
			}
		}
	}
	return nil
}

// first stream of a level in the order, of these routes.
func first(routes []*route, level int, priority int16) *stream {
	var best *node
	for _, r := range routes {
		if root := r.roots[level]; len(root.kids) > 0 && (best == nil || root.kids[0].rank.before(&best.rank, false)) && !root.kids[0].top.lane.shut(priority) {
			best = root.kids[0]
		}
	}
	if best == nil {
		return nil
	}
	return best.top
}

// fit says whether a stream's first row may be served. Rows that are not due are left from
// before the clock was set back, and go elsewhere; expired ones are not run.
func (d *Dispatcher) fit(s *stream) bool {
	f := s.window.front()
	if f.pos.RunAt > d.now {
		d.place(s)
		return false
	}
	if expired(&f.job.row, d.now) {
		j := f.job
		d.takeOut(j)
		d.release(j)
		return false
	}
	return true
}
