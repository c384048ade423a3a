package dispatch

import (
	"slices"

	"github.com/heddle-io/heddle/internal/rules/resource"
)

// lane holds what the jobs of one route and key have in common: their shares and their limited resources.
type lane struct {
	id    Lane
	route *route
	// shares are those of the tenant and of the key. Without a tenant, they are that of the key, and nil.
	shares [2]*share

	// limiters are all limiters that apply to the lane. The first numRouteLimiters are those of its
	// queue and kind. They apply to a whole tree, and so have no nodes in it.
	limiters         []*limiter
	numRouteLimiters int
	// These are the rest of limiters, by their roles. The first two may be nil.
	tenantLimiter, keyLimiter *limiter
	otherLimiters             []*limiter

	listIndex  int // in Dispatcher.laneList
	running    int // how many of its jobs are granting or leased
	dueStreams int // how many of its streams have a due row
	numStreams int
}

// laneFor returns a lane, which it creates if it is unknown. It returns nil if the route is unknown.
func (d *Dispatcher) laneFor(id Lane) *lane {
	if ln := d.lanes[id]; ln != nil {
		return ln
	}
	r := d.routes[id.Route]
	if r == nil {
		return nil
	}
	ln := &lane{id: id, route: r, listIndex: len(d.laneList)}
	d.lanes[id] = ln
	d.laneList = append(d.laneList, ln)
	names := resource.Unpack(id.Key)
	ln.shares = d.sharesFor(r.queue, &names)
	for _, sh := range ln.shares {
		if sh != nil {
			sh.numLanes++
		}
	}
	d.bindLimiters(ln, &names)
	return ln
}

// forgetLaneIfUnused forgets a lane that has neither streams nor running jobs.
func (d *Dispatcher) forgetLaneIfUnused(ln *lane) {
	if ln.numStreams > 0 || ln.running > 0 {
		return
	}
	delete(d.lanes, ln.id)
	moved := swapRemove(&d.laneList, ln.listIndex)
	moved.listIndex = ln.listIndex
	for _, lim := range ln.limiters {
		lim.numLanes--
		d.forgetLimiterIfUnused(lim)
	}
	for _, sh := range ln.shares {
		if sh != nil {
			sh.removeLane()
		}
	}
}

// bindLimiters finds the limiters of a lane, and moves the lane's counts to them. It reports whether
// they have changed. If so, the caller has to put the lane's streams into the tree again.
func (d *Dispatcher) bindLimiters(ln *lane, names *resource.Lane) (changed bool) {
	before := ln.limiters
	ln.limiters = nil
	ln.numRouteLimiters = 0
	ln.tenantLimiter, ln.keyLimiter, ln.otherLimiters = nil, nil, nil
	if d.limitSet.namespaces != 0 {
		d.findLimiters(ln, names)
	}
	for _, lim := range ln.limiters {
		lim.numLanes++
		lim.addCounts(ln.running, ln.dueStreams)
	}
	for _, lim := range before {
		lim.addCounts(-ln.running, -ln.dueStreams)
		lim.numLanes--
		d.forgetLimiterIfUnused(lim)
	}
	return !slices.Equal(before, ln.limiters)
}

// findLimiters fills a lane's fields for limiters.
func (d *Dispatcher) findLimiters(ln *lane, names *resource.Lane) {
	// The name comes in two parts, so that they are joined only if a limit may match it.
	addIfLimited := func(namespace namespaces, prefix, name string) *limiter {
		if d.limitSet.namespaces&namespace == 0 {
			return nil
		}
		lim := d.limiterFor(prefix + name)
		if lim != nil {
			ln.limiters = append(ln.limiters, lim)
		}
		return lim
	}
	addIfLimited(queueNames, resource.Queue, ln.route.Queue)
	addIfLimited(kindNames, resource.Kind, ln.route.Kind)
	ln.numRouteLimiters = len(ln.limiters)
	keyShare := ln.shares[0] // a share has the full name of its resource
	if names.Tenant != "" {
		ln.tenantLimiter = addIfLimited(tenantNames, "", ln.shares[0].name)
		keyShare = ln.shares[1]
	}
	if names.Key != "" {
		ln.keyLimiter = addIfLimited(keyNames, "", keyShare.name)
	}
	for _, name := range names.Uses {
		if lim := addIfLimited(otherNames, "", name); lim != nil {
			ln.otherLimiters = append(ln.otherLimiters, lim)
		}
	}
}

// countAsStarted counts a job that is matched now, both in the rates of its resources and as running.
func (d *Dispatcher) countAsStarted(j *job, ln *lane) {
	for _, lim := range ln.limiters {
		d.countStartInRate(lim)
	}
	d.countAsRunning(j, ln, d.tickTime+d.tickUncertainty)
}

// countAsRunning counts a job as running in its lane, its shares and its limiters.
func (d *Dispatcher) countAsRunning(j *job, ln *lane, startedAt int64) {
	j.lane = ln
	j.startedAt = startedAt
	ln.running++
	d.countInShares(ln, 1)
	for _, lim := range ln.limiters {
		lim.running++
		lim.limitUse.Running++
		lim.closing.jobStarted(startedAt)
		if !lim.isCertainlyNotFull() {
			d.updateLimiter(lim)
		}
	}
}

// countAsStopped takes back what countAsRunning has counted.
func (d *Dispatcher) countAsStopped(j *job) {
	ln := j.lane
	if ln == nil {
		return
	}
	j.lane = nil
	ln.running--
	d.countInShares(ln, -1)
	for _, lim := range ln.limiters {
		lim.running--
		lim.limitUse.Running--
		lim.closing.jobStopped(j.startedAt, j.undelivered)
		if lim.blocksStarts || lim.onlyReservedLeft {
			d.updateLimiter(lim)
		}
	}
	d.forgetLaneIfUnused(ln)
}

// isQueueOrKindFull reports whether a limit on the lane's queue or kind keeps jobs of this priority from starting.
func (ln *lane) isQueueOrKindFull(priority int16) bool {
	for _, lim := range ln.limiters[:ln.numRouteLimiters] {
		if lim.isFullFor(priority) {
			return true
		}
	}
	return false
}

// limitsAllowStart reports whether all limiters of a lane let a job of this priority start now.
// s is the job's stream, which may use the permits that are reserved for it. It may be nil.
func (d *Dispatcher) limitsAllowStart(ln *lane, priority int16, s *stream) bool {
	for _, lim := range ln.limiters {
		if allowed, _ := d.limiterAllowsStart(lim); !allowed {
			return false
		}
		hasReservation := s != nil && lim.reservedFor == s
		if lim.isFullFor(priority) && !hasReservation {
			return false
		}
	}
	return true
}
