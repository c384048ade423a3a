package dispatch

import "cmp"

// limiter decides whether another job may use a resource that has a limit or is closed.
// Each running job takes one of the resource's maxRunning permits.
type limiter struct {
	name       string    // of the resource
	limitUse   *LimitUse // the totals of the limit under which it is reported
	maxRunning int       // 0 means any number
	running    int
	rateLimit
	closing      closing
	numLanes     int         // how many lanes use the resource
	dueStreams   int         // how many of their streams have a due row
	treeNodes    []*treeNode // the tree nodes that are hidden while blocksStarts is true
	blocksStarts bool        // no job may start, as of the last call of updateLimiter

	// These fields serve reservations; see reservation.go.
	reservedFor      *stream // one permit is kept for this stream, and for more urgent ones
	onlyReservedLeft bool    // all other permits are taken
	lastStartRank    startRank
}

// limiterFor returns the limiter of a resource, which it creates if needed. It returns nil if the
// resource has no limiter yet, and neither a cap on running jobs nor a rate.
func (d *Dispatcher) limiterFor(name string) *limiter {
	if lim := d.limiters[name]; lim != nil {
		return lim
	}
	if !d.limitSet.matchesAny(name) {
		return nil
	}
	if maxRunning, _ := d.limitSet.maxRunningOf(name); maxRunning <= 0 && d.limitSet.rateOf(name).Rate <= 0 {
		return nil
	}
	lim := &limiter{name: name}
	d.configureLimiter(lim)
	d.limiters[name] = lim
	d.updateLimiter(lim) // the starts in the log may already make it full
	return lim
}

// configureLimiter gives a limiter the values of the limits that match its resource.
func (d *Dispatcher) configureLimiter(lim *limiter) {
	maxRunning, match := d.limitSet.maxRunningOf(lim.name)
	rate := d.limitSet.rateOf(lim.name)
	lim.maxRunning = max(0, maxRunning)
	lim.limitUse = d.limitUseFor(cmp.Or(match, rate.Match))
	d.setRate(lim, rate)
}

// limitUseFor returns the totals of the limit with this Match. A resource that is only closed
// has an empty match, and gets totals that are not reported.
func (d *Dispatcher) limitUseFor(match string) *LimitUse {
	use := d.limitUses[match]
	if use == nil {
		use = &LimitUse{Match: match}
		if match != "" {
			d.limitUses[match] = use
		}
	}
	return use
}

// addCounts changes the numbers of running jobs and of due streams.
func (lim *limiter) addCounts(running, dueStreams int) {
	lim.running += running
	lim.dueStreams += dueStreams
	lim.limitUse.Running += running
	lim.limitUse.Waiting += dueStreams
}

// forgetLimiterIfUnused forgets a limiter that no lane uses. If it is closed, or has starts that
// still count for its rate, a timer forgets it later.
func (d *Dispatcher) forgetLimiterIfUnused(lim *limiter) {
	if lim.numLanes != 0 || d.limiters[lim.name] != lim {
		return
	}
	neededUntil := lim.closing.until
	if lim.rate > 0 {
		neededUntil = max(neededUntil, lim.starts.Last()+lim.per)
	}
	if neededUntil > d.tickTime {
		d.setLimiterTimer(lim, neededUntil)
		return
	}
	delete(d.limiters, lim.name)
	if lim.blocksStarts {
		lim.limitUse.Full--
	}
	lim.limitUse = &LimitUse{} // a timer may still update it, which must not change the real totals
}

// allowsStart reports whether one more job may use the resource now. If not, opensAt is the tick time
// at which that changes by itself, or 0 if a job has to end first.
func (lim *limiter) allowsStart(now int64) (allowed bool, opensAt int64) {
	if lim.allPermitsTaken() {
		return false, 0
	}
	if allowed, opensAt := lim.closing.allowsStart(now); !allowed {
		return false, opensAt
	}
	return lim.rateLimit.allowsStart(now)
}

// isCertainlyNotFull reports whether the counters alone show that updateLimiter would change nothing.
func (lim *limiter) isCertainlyNotFull() bool {
	return !lim.blocksStarts && lim.reservedFor == nil && !lim.closing.isOnTrial() && !lim.allPermitsTaken() &&
		(lim.rate == 0 || lim.spareStarts > 0 && !lim.smooth)
}

func (lim *limiter) allPermitsTaken() bool {
	return lim.maxRunning > 0 && lim.running >= lim.maxRunning
}

// isFullFor reports whether a job of this priority has to wait, unless its stream has the reservation.
func (lim *limiter) isFullFor(priority int16) bool {
	return lim.blocksStarts || lim.onlyReservedLeft && priority >= lim.reservedFor.id.Priority
}

// updateLimiter finds out whether a limiter is full now, and hides or shows its nodes in the trees.
func (d *Dispatcher) updateLimiter(lim *limiter) {
	allowed, opensAt := d.limiterAllowsStart(lim)
	if opensAt > 0 {
		d.setLimiterTimer(lim, opensAt)
	}
	full := !allowed
	onlyReservedLeft := lim.reservedFor != nil && lim.maxRunning > 0 && lim.running >= lim.maxRunning-1
	if full == lim.blocksStarts && onlyReservedLeft == lim.onlyReservedLeft {
		return
	}
	switch {
	case full && !lim.blocksStarts:
		lim.limitUse.Full++
	case !full && lim.blocksStarts:
		lim.limitUse.Full--
	}
	lim.blocksStarts = full
	lim.onlyReservedLeft = onlyReservedLeft
	propagateAll(lim.treeNodes)
}
