package dispatch

import (
	"slices"
	"sort"
)

// queue is a named queue, with its priorities and the shares of its tenants and keys.
type queue struct {
	name       string
	paused     bool
	dueStreams int              // how many of its streams have a due row
	levels     []*priorityLevel // the priorities that have occurred, the most urgent first
	routes     []*route
	rootShare  share
	shared     bool // it has had more than one key, so slot time is counted
}

// priorityLevel is one priority of a queue.
type priorityLevel struct {
	priority   int16
	dueStreams int
}

// route is a pair of queue and kind, with its streams.
type route struct {
	Route
	index         int // counts the routes from 0 without gaps, for class.routeBits
	queue         *queue
	roots         []*treeNode // the root of a tree for each of queue.levels
	streams       []*stream
	numClasses    int // how many classes serve it
	activeClasses int // how many of those have polled lately
}

// isServed reports whether somebody has lately polled for the route's jobs, and its queue is not paused.
func (r *route) isServed() bool { return r.activeClasses > 0 && !r.queue.paused }

// queueFor returns a queue, which it creates if it is unknown.
func (d *Dispatcher) queueFor(name string) *queue {
	q := d.queues[name]
	if q == nil {
		q = &queue{name: name, rootShare: share{weight: 1}}
		d.queues[name] = q
	}
	return q
}

// levelIndexFor returns the index of a priority in q.levels. If the priority is new, it inserts a
// level, and a tree in each route.
func (q *queue) levelIndexFor(priority int16) int {
	i := sort.Search(len(q.levels), func(i int) bool { return q.levels[i].priority >= priority })
	if i < len(q.levels) && q.levels[i].priority == priority {
		return i
	}
	q.levels = slices.Insert(q.levels, i, &priorityLevel{priority: priority})
	for _, r := range q.routes {
		r.roots = slices.Insert(r.roots, i, &treeNode{priority: priority})
		for _, s := range r.streams {
			if s.levelIndex >= i {
				s.levelIndex++
			}
		}
	}
	return i
}

// SetRoutes adds the routes that are not known yet, and creates the streams that were waiting for them.
func (d *Dispatcher) SetRoutes(routes []Route) {
	for _, given := range routes {
		if d.routes[given.ID] != nil {
			continue
		}
		q := d.queueFor(given.Queue)
		r := &route{Route: given, index: len(d.routes), queue: q}
		for _, level := range q.levels {
			r.roots = append(r.roots, &treeNode{priority: level.priority})
		}
		d.routes[given.ID] = r
		q.routes = append(q.routes, r)
		for _, c := range d.classes {
			c.addRouteIfServed(r)
		}
	}
	unrouted := d.unroutedStreams
	d.unroutedStreams = nil
	for id := range unrouted {
		d.createAndLoadStream(id)
	}
	d.routesWanted = false // a route that is still unknown is asked for again only when another row names it
}

// PauseQueue pauses or resumes a queue. While it is paused, its rows stay in memory, but none is matched.
func (d *Dispatcher) PauseQueue(name string, paused bool) {
	q := d.queueFor(name)
	if q.paused == paused {
		return
	}
	q.paused = paused
	if paused {
		return
	}
	for _, r := range q.routes {
		if r.activeClasses > 0 {
			d.resumeReads(r)
		}
	}
}

// WorkersFor reports whether any worker serves a route, and whether one of them has a waiting poll.
func (d *Dispatcher) WorkersFor(routeID int32) (hasWorker, hasFreeWorker bool) {
	r := d.routes[routeID]
	if r == nil || r.numClasses == 0 {
		return false, false
	}
	for _, c := range d.classes {
		if c.serves(r) && c.numSessions > 0 {
			hasWorker = true
			hasFreeWorker = hasFreeWorker || len(c.polls) > 0
		}
	}
	return hasWorker, hasFreeWorker
}
