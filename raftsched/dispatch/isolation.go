package dispatch

import (
	"slices"
	"sort"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
)

// Jobs that were lost repeatedly may be what kills their workers. They wait
// apart from the windows, in order, and are granted to a session that holds
// nothing, which then gets nothing beside until they end. Neither emptying a
// session nor keeping it for one job lasts longer than HoldBackTime. The jobs
// that it holds after that are long ones, and no longer count.

// HoldBackTime is how long a session gets no other jobs while it is emptied for a job that runs alone, and again
// while it runs that job.
const HoldBackTime = 30 * time.Second

const (
	// thirdLossWait is how long a job that was lost three times waits for an empty session. Each further loss doubles
	// it, at most mostDoublings times.
	thirdLossWait = 5 * time.Minute
	mostDoublings = 8
)

// besideLongFrom returns when a job that runs alone may start beside long jobs. If it keeps killing its workers, it
// takes those with it less and less often.
func besideLongFrom(row *Row) int64 {
	if row.Losses <= aloneFrom {
		return row.RunAt
	}
	return row.RunAt + thirdLossWait.Microseconds()<<min(row.Losses-aloneFrom-1, mostDoublings)
}

// enterApart lets a row in among those that run alone. If there are too many,
// it is left in the database, where the next sweep sees it, unless another one
// should make room.
func (d *Dispatcher) enterApart(s *stream, row *Row, e entry) {
	if len(d.apart) >= maxApart && !d.makeRoom(s) {
		return
	}
	j := d.newJob(row, s, e)
	j.state = apart
	pos := row.cursor()
	i := sort.Search(len(d.apart), func(i int) bool { return d.apart[i].row.cursor().Compare(pos) > 0 })
	d.apart = append(d.apart, nil)
	copy(d.apart[i+1:], d.apart[i:])
	d.apart[i] = j
}

// makeRoom takes one of the jobs that run alone out again, for one of a stream
// that somebody serves: the last that nobody serves, or of the route that has
// the most, if that is not the stream's own.
func (d *Dispatcher) makeRoom(s *stream) bool {
	if !s.served() {
		return false
	}
	counts := map[*route]int{}
	most := s.route
	for i := len(d.apart) - 1; i >= 0; i-- {
		r := d.routes[d.apart[i].row.Lane.Route]
		if r.active == 0 || r.queue.paused {
			d.leave(d.apart[i])
			return true
		}
		counts[r]++
		if counts[r] > counts[most] {
			most = r
		}
	}
	if counts[most] <= counts[s.route]+1 {
		return false // they have their shares
	}
	for i := len(d.apart) - 1; ; i-- {
		if j := d.apart[i]; j.row.Lane.Route == most.ID {
			d.leave(j)
			return true
		}
	}
}

// leave forgets a waiting job; its row stays in the database.
func (d *Dispatcher) leave(j *job) {
	d.takeOut(j)
	d.release(j)
}

// matchApart gives due jobs that run alone to sessions that hold nothing, and
// has sessions emptied for what remains: one of each class at a time. A session
// that had such a job takes ordinary ones first, so that neither starves.
func (d *Dispatcher) matchApart(end int, into []Match) []Match {
	for _, c := range d.order {
		d.endHoldBacks(c)
		// waits says that a job has found no session, and besideLong that it would also take one with long jobs.
		waits, besideLong := false, false
		for i := 0; i < len(d.apart) && len(into) < end; {
			j := d.apart[i]
			if j.row.RunAt > d.now {
				break
			}
			r := d.routes[j.row.Lane.Route]
			if expired(&j.row, d.now) {
				d.takeOut(j)
				d.release(j)
				continue
			}
			takesLong := besideLongFrom(&j.row) <= d.now
			if waits && !takesLong || r.queue.paused || !c.serves(r) || !d.hasRoom(&j.row) {
				i++
				continue
			}
			p := d.idle(c, takesLong)
			if p == nil {
				waits, besideLong = true, takesLong
				if besideLong {
					break
				}
				i++
				continue
			}
			d.takeOut(j)
			d.occupy(j, d.laneOf(j.row.Lane))
			p.session.alone, p.session.hadAlone = true, true
			p.session.heldBack = d.now
			if c.reserved == p.session {
				c.reserved = nil
			}
			into = append(into, d.give(j, p, leaseSize(&j.row, r)))
		}
		if !waits {
			c.reserved = nil
		} else if c.reserved == nil {
			d.reserve(c, besideLong)
		}
	}
	return into
}

// endHoldBacks lets the sessions take jobs again that have had none for HoldBackTime.
func (d *Dispatcher) endHoldBacks(c *class) {
	for _, p := range c.polls {
		s := p.session
		if !s.alone && c.reserved != s {
			continue
		}
		if s.heldBack == 0 { // its job was found at the takeover
			s.heldBack = d.now
		}
		if !apartBy(d.now, s.heldBack, HoldBackTime.Microseconds()) {
			continue
		}
		s.era++
		s.recent, s.alone = 0, false
		if c.reserved == s {
			c.reserved = nil
		}
	}
}

// hasRoom says whether all that a job uses has room.
func (d *Dispatcher) hasRoom(row *Row) bool {
	ln := d.laneOf(row.Lane)
	defer d.forget(ln)
	return d.open(ln, row.Priority, nil)
}

// idle finds a poll of a session that holds nothing. If there is none and besideLong is set, one with only long jobs
// will do.
func (d *Dispatcher) idle(c *class, besideLong bool) *poll {
	var withLong *poll
	busy := -1 // unknown whether there are ordinary jobs
	for _, p := range c.polls {
		s := p.session
		if s.recent > 0 || s.alone || s.held > 0 && (!besideLong || withLong != nil) {
			continue
		}
		if s.hadAlone {
			if busy < 0 {
				busy = 0
				if d.has(c) {
					busy = 1
				}
			}
			if busy == 1 {
				continue
			}
		}
		if s.held == 0 {
			return p
		}
		withLong = p
	}
	return withLong
}

// has says whether the class has a due ordinary job.
func (d *Dispatcher) has(c *class) bool {
	for i := range c.queues {
		if d.pickIn(c, &c.queues[i]) != nil {
			return true
		}
	}
	return false
}

// reserve chooses the session that holds least to be emptied. One with long jobs will do only if besideLong is set.
func (d *Dispatcher) reserve(c *class, besideLong bool) {
	var least *session
	for _, p := range c.polls {
		s := p.session
		hasLong := s.held > s.recent
		if s.alone || s.hadAlone || hasLong && !besideLong {
			continue
		}
		if least == nil || s.recent < least.recent {
			least = s
		}
	}
	c.reserved = least
	if least != nil {
		least.heldBack = d.now
	}
}

// Isolation says how jobs that run alone affect a waiting job.
type Isolation struct {
	// Losses is how often the job itself was lost, if it waits to run alone. Otherwise it is 0.
	Losses int
	// BesideLongIn is how long the job still waits for a session without any job.
	BesideLongIn time.Duration
	// HeldBack are the sessions that could take the job, but are being emptied or run another job alone.
	HeldBack []uint64
}

// Isolation returns how jobs that run alone affect a waiting job of a route.
func (d *Dispatcher) Isolation(job uid.Job, route int32) Isolation {
	var found Isolation
	if e, _ := d.index.Get(job); e.job != nil && e.job.state == apart {
		found.Losses = int(e.job.row.Losses)
		found.BesideLongIn = time.Duration(max(besideLongFrom(&e.job.row)-d.now, 0)) * time.Microsecond
		return found
	}
	r := d.routes[route]
	for id, s := range d.sessions {
		if r != nil && s.class != nil && s.class.serves(r) && (s.alone || s.class.reserved == s) {
			found.HeldBack = append(found.HeldBack, id)
		}
	}
	slices.Sort(found.HeldBack)
	return found
}
