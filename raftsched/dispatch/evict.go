package dispatch

// bottleneck is what keeps the jobs of several streams from starting: a full resource, or a route
// without a free worker. The zero value says that nothing does.
type bottleneck struct {
	limiter *limiter
	route   *route
	waiters int // how many lanes use the resource, or how many streams the route has
}

// bottleneckOf returns the bottleneck with the most waiters among those that a job of the lane faces.
func (d *Dispatcher) bottleneckOf(ln *lane, priority int16) bottleneck {
	var b bottleneck
	if !d.hasFreeWorker(ln.route) {
		b = bottleneck{route: ln.route, waiters: len(ln.route.streams)}
	}
	for _, lim := range ln.limiters {
		if lim.isFullFor(priority) && lim.numLanes > b.waiters {
			b = bottleneck{limiter: lim, waiters: lim.numLanes}
		}
	}
	return b
}

func (d *Dispatcher) hasFreeWorker(r *route) bool {
	for _, c := range d.classes {
		if len(c.polls) > 0 && c.serves(r) {
			return true
		}
	}
	return false
}

// evictStreamFor tries to drop a stream in favour of a new one of this lane and priority, and reports
// whether it did. Of a small sample, it takes a stream that is empty or that nobody polls for.
// Failing that, it takes one whose bottleneck has more waiters than that of the new stream, or a less
// urgent one at the same bottleneck. Scans find an evicted stream again.
func (d *Dispatcher) evictStreamFor(ln *lane, priority int16) bool {
	const sampleSize = 16
	own := d.bottleneckOf(ln, priority)
	var victim *stream
	var worst bottleneck // that of victim
	for range min(sampleSize, len(d.streamList)) {
		s := d.nextStreamInRotation()
		if !s.hasNoReads() {
			continue
		}
		if s.isEmpty() {
			d.dropStream(s)
			return true
		}
		if s.route.activeClasses == 0 {
			d.noteStreamLeftOut()
			d.dropStream(s)
			return true
		}
		b := d.bottleneckOf(s.lane, s.id.Priority)
		lessUrgentAtSame := b.waiters > 0 && b == worst && s.id.Priority > victim.id.Priority
		if b.waiters > worst.waiters || lessUrgentAtSame {
			victim = s
			worst = b
		}
	}
	if victim == nil {
		return false
	}
	lessUrgentAtSame := worst == own && victim.id.Priority > priority
	if worst.waiters <= own.waiters && !lessUrgentAtSame {
		return false
	}
	d.noteStreamLeftOut()
	d.dropStream(victim)
	return true
}

// noteStreamLeftOut notes that the database has rows of a stream that the dispatcher does not keep.
func (d *Dispatcher) noteStreamLeftOut() {
	d.hasUnknownStreams = true
	d.scan.leftStreamsOut = true
}
