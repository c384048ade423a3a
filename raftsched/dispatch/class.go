package dispatch

import (
	"encoding/binary"
	"slices"
)

// idleAfterMicros is how long a class may have no poll before its streams are no longer swept.
const idleAfterMicros = 2_000_000

// class is a set of sessions that serve the same queues, with the same weights, and the same kinds.
// The dispatcher chooses a job for a class, and then gives it to the class's next poll.
type class struct {
	key          string // in Dispatcher.classByKey
	queues       []classQueue
	weighted     bool // one of the queues has a weight
	kinds        map[string]struct{}
	routeBits    []uint64 // the routes that it serves, as a bit set by route.index
	numSessions  int
	active       bool           // it has a poll, or had one within idleAfterMicros
	lastPolledAt int64          // when a poll last stopped waiting
	polls        []*waitingPoll // in the order of their arrival
	unfilled     []*waitingPoll // during Match, the polls that can take another job
	draining     *session       // it gets no jobs, so that it becomes free for an isolated one
	// owedSince is the start of the time that a new session owes to ordinary jobs. It is 0 unless the last job that
	// any session of the class started was isolated, and so may have killed that session.
	owedSince int64
}

// classQueue is a queue as a class serves it.
type classQueue struct {
	queue  *queue
	weight int
	credit int      // its current weight in the smooth weighted round robin
	hadJob bool     // it had a job for the class at the last call of pickByWeight
	routes []*route // those of the queue's routes that the class serves
}

// serves reports whether jobs of the route may go to the class.
func (c *class) serves(r *route) bool {
	return r.index/64 < len(c.routeBits) && c.routeBits[r.index/64]&(1<<(r.index%64)) != 0
}

// addRouteIfServed adds a route to the class, if the class has its queue and its kind.
func (c *class) addRouteIfServed(r *route) {
	if _, hasKind := c.kinds[r.Kind]; !hasKind || c.serves(r) {
		return
	}
	i := c.indexOfQueue(r.queue)
	if i < 0 {
		return
	}
	c.queues[i].routes = append(c.queues[i].routes, r)
	for r.index/64 >= len(c.routeBits) {
		c.routeBits = append(c.routeBits, 0)
	}
	c.routeBits[r.index/64] |= 1 << (r.index % 64)
	r.numClasses++
	if c.active {
		r.activeClasses++
	}
}

// indexOfQueue returns the index of a queue in c.queues, or -1.
func (c *class) indexOfQueue(q *queue) int {
	return slices.IndexFunc(c.queues, func(cq classQueue) bool { return cq.queue == q })
}

// eachRoute calls f for the routes that the class serves.
func (c *class) eachRoute(f func(*route)) {
	for i := range c.queues {
		for _, r := range c.queues[i].routes {
			f(r)
		}
	}
}

// joinClass puts a session into the class for the queues and kinds of its poll.
func (d *Dispatcher) joinClass(m *membership, p Poll) {
	m.lastPoll = Poll{Queues: slices.Clone(p.Queues), Kinds: slices.Clone(p.Kinds), Only: p.Only}
	kinds := slices.DeleteFunc(slices.Clone(p.Kinds), func(kind string) bool { return !p.Only.Takes(kind) })
	slices.Sort(kinds)
	kinds = slices.Compact(kinds)
	key := classKey(p.Queues, kinds)
	c := d.classByKey[string(key)]
	if c == nil {
		c = d.createClass(string(key), p.Queues, kinds)
	}
	c.numSessions++
	m.class = c
}

// classKey encodes queues and sorted kinds, so that only equal lists have the same key.
func classKey(queues []Queue, kinds []string) []byte {
	var key []byte
	for _, q := range queues {
		key = binary.AppendUvarint(key, uint64(len(q.Name)))
		key = append(key, q.Name...)
		key = binary.AppendVarint(key, int64(q.Weight))
	}
	key = append(key, 0xff)
	for _, kind := range kinds {
		key = binary.AppendUvarint(key, uint64(len(kind)))
		key = append(key, kind...)
	}
	return key
}

func (d *Dispatcher) createClass(key string, queues []Queue, kinds []string) *class {
	c := &class{key: key, kinds: make(map[string]struct{}, len(kinds)), lastPolledAt: d.now}
	c.owedSince = d.leftAfterIsolated[key]
	delete(d.leftAfterIsolated, key)
	for _, kind := range kinds {
		c.kinds[kind] = struct{}{}
	}
	for _, given := range queues {
		q := d.queueFor(given.Name)
		if c.indexOfQueue(q) >= 0 {
			continue // the poll names it twice
		}
		c.queues = append(c.queues, classQueue{queue: q, weight: max(0, given.Weight)})
		c.weighted = c.weighted || given.Weight > 0
	}
	for _, cq := range c.queues {
		for _, r := range cq.queue.routes {
			c.addRouteIfServed(r)
		}
	}
	d.classByKey[key] = c
	d.classes = append(d.classes, c)
	d.scan.due = d.now // its streams may be unknown
	return c
}

// leaveClass takes a session and its polls out of one of its classes, and forgets the class if that was its last session.
func (d *Dispatcher) leaveClass(s *session, m *membership) {
	c := m.class
	if c == nil {
		return
	}
	for _, p := range slices.Clone(s.polls) {
		if p.class == c {
			d.removePoll(p)
		}
	}
	m.class = nil
	c.numSessions--
	if c.draining == s {
		c.draining = nil
	}
	if c.numSessions == 0 {
		d.deactivateClass(c)
		c.eachRoute(func(r *route) { r.numClasses-- })
		d.rememberOwedTime(c)
		delete(d.classByKey, c.key)
		d.classes = slices.DeleteFunc(d.classes, func(other *class) bool { return other == c })
	}
}

// activateClass notes that a class has a poll. The streams that nobody was polling for are read again.
func (d *Dispatcher) activateClass(c *class) {
	if c.active {
		return
	}
	c.active = true
	d.activeClasses++
	c.eachRoute(func(r *route) {
		r.activeClasses++
		if r.activeClasses == 1 {
			d.resumeReads(r)
		}
	})
}

func (d *Dispatcher) deactivateClass(c *class) {
	if !c.active {
		return
	}
	c.active = false
	d.activeClasses--
	c.eachRoute(func(r *route) { r.activeClasses-- })
}

func (d *Dispatcher) deactivateIdleClasses() {
	for _, c := range d.classes {
		if c.active && len(c.polls) == 0 && differByMoreThan(d.now, c.lastPolledAt, idleAfterMicros) {
			d.deactivateClass(c)
		}
	}
}

// differByMoreThan reports whether two times are more than span apart. Either may be the later one,
// since the clock may have been set back.
func differByMoreThan(a, b, span int64) bool { return a-b > span || b-a > span }
