package dispatch

import (
	"math"
	"slices"
)

const (
	// maxPollBytes bounds the response to a poll. gRPC clients accept 4 MiB by default.
	// The rest is for the envelope, and for compression that makes the response larger.
	maxPollBytes = 4<<20 - 4<<10
	// leaseOverheadBytes is more than the id, the numbers and the framing of a lease need.
	leaseOverheadBytes = 192
	// maxMatchBytes is the size of all responses together at which a call of Match stops.
	maxMatchBytes = 64 << 20
)

// Match is a job that is matched with a poll. The owner proposes it to the log as a grant.
type Match struct {
	Session uint64
	Poll    uint64
	Row     Row
	job     *job
}

// Match gives due jobs to waiting polls, and appends at most limit such matches to into. The owner
// must call Granted or Rejected for each. A poll that gets a job no longer waits. It gets only as
// many as fit into maxPollBytes, but at least one.
//
// The next job for a poll is chosen by queue, then by priority, then by the shares of tenants and
// keys, and then by when it was due. The polls get one job each in the order of their arrival,
// and then a second one, and so on, so that idle workers share a burst. A flow may go to another poll: see choosePoll.
func (d *Dispatcher) Match(now int64, limit int, into []Match) []Match {
	d.now = now
	d.fireStreamTimers()
	d.matchCutShort = false
	d.matchedBytes = 0
	if d.numPolls == 0 || d.dueStreams == 0 && len(d.isolated) == 0 {
		return into
	}
	maxLen := len(into) + limit
	d.prepareClasses()
	d.reviewReservations()
	for _, c := range d.matchOrder {
		into = d.matchIsolated(c, maxLen, into)
	}
	for progress := true; progress && d.dueStreams > 0; {
		progress = false
		maxPriority := d.priorityOfPass()
		for _, c := range d.matchOrder {
			matchesBefore, unfilledBefore := len(into), len(c.unfilled)
			into = d.matchOneJobPerPoll(c, maxPriority, maxLen, into)
			progress = progress || len(into) > matchesBefore || len(c.unfilled) < unfilledBefore
		}
	}
	d.matchCutShort = len(into) == maxLen || d.matchedBytes >= maxMatchBytes
	for _, c := range d.matchOrder {
		d.removeMatchedPolls(c)
	}
	return into
}

// prepareClasses puts the classes that have polls into matchOrder, and fills their lists of unfilled polls.
func (d *Dispatcher) prepareClasses() {
	d.matchOrder = d.matchOrder[:0]
	for _, c := range d.classes {
		if len(c.polls) > 0 {
			c.unfilled = append(c.unfilled[:0], c.polls...)
			d.matchOrder = append(d.matchOrder, c)
		}
	}
	slices.SortFunc(d.matchOrder, func(a, b *class) int {
		if a.polls[0].arrival < b.polls[0].arrival {
			return -1
		}
		return 1
	})
}

// priorityOfPass returns the least urgent priority that the next pass over the classes may match.
// Jobs of different classes may compete for a limited resource, and the most urgent one must get it,
// whichever class polled first. Without limits, or with only one class, any priority may be matched.
func (d *Dispatcher) priorityOfPass() int16 {
	priority := int16(math.MaxInt16)
	if len(d.limiters) == 0 || len(d.matchOrder) < 2 {
		return priority
	}
	for _, c := range d.matchOrder {
		if len(c.unfilled) > 0 {
			if _, s := d.pickStream(c); s != nil {
				priority = min(priority, s.id.Priority)
			}
		}
	}
	return priority
}

// matchOneJobPerPoll gives each unfilled poll of a class one job, and takes the polls out of
// c.unfilled that can get no more. It stops at a job that is less urgent than maxPriority, and
// when into has maxLen elements.
func (d *Dispatcher) matchOneJobPerPoll(c *class, maxPriority int16, maxLen int, into []Match) []Match {
	numUnfilled := 0
	for i, p := range c.unfilled {
		if p.session.isHeldBack() || p.matchedJobs == p.maxJobs { // flows may have filled it out of turn
			continue
		}
		if len(into) == maxLen || d.matchedBytes >= maxMatchBytes {
			return into
		}
		cq, s := d.pickStream(c)
		if s == nil {
			numUnfilled = 0 // nothing is left for this class
			break
		}
		if s.id.Priority > maxPriority { // another class comes first, so the other polls wait for the next pass
			numUnfilled += copy(c.unfilled[numUnfilled:], c.unfilled[i:])
			break
		}
		size := leaseBytes(&s.window.front().job.row, s.route)
		if p.matchedJobs > 0 && p.matchedBytes+size > maxPollBytes {
			continue // the job stays the first one, for the next poll
		}
		chosen, cq := d.choosePoll(s, size, p, cq)
		chosen.class.chargeQueue(cq)
		j := d.startFirstJob(s)
		into = append(into, d.assign(j, chosen, size))
		if p.matchedJobs < p.maxJobs {
			c.unfilled[numUnfilled] = p
			numUnfilled++
		}
	}
	clear(c.unfilled[numUnfilled:])
	c.unfilled = c.unfilled[:numUnfilled]
	return into
}

// leaseBytes returns an upper bound for the size of a job in the response to a poll.
func leaseBytes(row *Row, r *route) int {
	return leaseOverheadBytes + len(r.Queue) + len(r.Kind) + len(row.Name) + len(row.Lane.Key) + len(row.Opts) + len(row.Args) + int(row.ArgsElsewhere)
}

// startFirstJob takes the first job out of a stream, and counts it as running.
func (d *Dispatcher) startFirstJob(s *stream) *job {
	d.noteStartForReservations(s)
	j := s.window.popFront().job
	d.unlinkFromWorkflow(j)
	d.windowRows--
	d.refreshStream(s)
	d.countAsStarted(j, s.lane)
	d.loadAfterChange(s)
	return j
}

// assign gives a job that no longer waits to a poll.
func (d *Dispatcher) assign(j *job, p *waitingPoll, sizeBytes int) Match {
	j.state = granting
	j.stream = nil
	d.numGranting++
	p.session.addJob(j)
	if p.matchedJobs == 0 {
		p.session.noteStartForIsolation(d.now)
	}
	p.matchedJobs++
	p.matchedBytes += sizeBytes
	d.matchedBytes += sizeBytes
	return Match{Session: p.session.id, Poll: p.number, Row: j.row, job: j}
}

// removeMatchedPolls takes the polls that have got a job out of a class and out of their sessions.
func (d *Dispatcher) removeMatchedPolls(c *class) {
	clear(c.unfilled)
	c.unfilled = c.unfilled[:0]
	numWaiting := 0
	for i, p := range c.polls {
		if p.matchedJobs == 0 {
			if numWaiting != i {
				c.polls[numWaiting] = p
			}
			numWaiting++
			continue
		}
		s := p.session
		inSession := slices.Index(s.polls, p)
		s.polls = slices.Delete(s.polls, inSession, inSession+1)
	}
	if numWaiting == len(c.polls) {
		return
	}
	d.numPolls -= len(c.polls) - numWaiting
	clear(c.polls[numWaiting:])
	c.polls = c.polls[:numWaiting]
	c.lastPolledAt = d.now
}

// pickStream returns the stream whose first job a class gets next, and its queue.
// Both are nil if no job for the class may start.
func (d *Dispatcher) pickStream(c *class) (*classQueue, *stream) {
	if c.weighted {
		if cq, s := d.pickByWeight(c); s != nil {
			return cq, s
		}
	}
	for i := range c.queues {
		if cq := &c.queues[i]; cq.weight == 0 || !c.weighted {
			if s := d.pickInQueue(c, cq); s != nil {
				return cq, s
			}
		}
	}
	return nil, nil
}

// pickByWeight picks among the queues that have a weight, by smooth weighted round robin.
// The pick counts only once chargeQueue is called.
func (d *Dispatcher) pickByWeight(c *class) (best *classQueue, bestStream *stream) {
	for i := range c.queues {
		cq := &c.queues[i]
		cq.hadJob = false
		if cq.weight == 0 {
			continue
		}
		s := d.pickInQueue(c, cq)
		if s == nil {
			continue
		}
		cq.hadJob = true
		if best == nil || cq.credit+cq.weight > best.credit+best.weight {
			best = cq
			bestStream = s
		}
	}
	return best, bestStream
}

// chargeQueue advances the round robin, after the job of the last pick was taken: each queue that
// had a job gains its weight, and the picked one pays for all of them.
func (c *class) chargeQueue(picked *classQueue) {
	if picked.weight == 0 {
		return
	}
	for i := range c.queues {
		if cq := &c.queues[i]; cq.hadJob {
			cq.credit += cq.weight
			picked.credit -= cq.weight
		}
	}
}

// pickInQueue returns the stream of one queue whose first job a class gets next, or nil. It takes the
// most urgent priority that has a job which may start. There, a stream with a reservation comes first.
func (d *Dispatcher) pickInQueue(c *class, cq *classQueue) *stream {
	if cq.queue.paused || cq.queue.dueStreams == 0 {
		return nil
	}
	if d.onlyKey != "" {
		return d.pickWithOnlyKey(cq)
	}
	for levelIndex, level := range cq.queue.levels {
		if level.dueStreams == 0 {
			continue
		}
		if s := d.pickReservationHolder(c, cq.queue, level.priority); s != nil {
			return s
		}
		for {
			s := firstInTrees(cq.routes, levelIndex, level.priority)
			if s == nil {
				break
			}
			// The trees may be out of date. A check that fails corrects them, so the loop ends.
			if d.confirmFirstRow(s) && d.confirmStartsCanBeCounted(s) && d.confirmShareRanks(s) {
				return s
			}
		}
	}
	return nil
}

// firstInTrees returns the stream that ranks first in the trees of these routes at one priority, or nil.
func firstInTrees(routes []*route, levelIndex int, priority int16) *stream {
	var best *treeNode
	for _, r := range routes {
		root := r.roots[levelIndex]
		if len(root.heap) == 0 {
			continue
		}
		first := root.heap[0]
		if (best == nil || first.rank.precedes(&best.rank, acrossTenants)) && !first.firstStream.lane.isQueueOrKindFull(priority) {
			best = first
		}
	}
	if best == nil {
		return nil
	}
	return best.firstStream
}

// confirmFirstRow reports whether a stream's first row may start now. If the row has expired, it is
// discarded. If it is no longer due, because the clock was set back, the stream goes back to its timer.
func (d *Dispatcher) confirmFirstRow(s *stream) bool {
	first := s.window.front()
	if first.pos.RunAt > d.now {
		d.refreshStream(s)
		return false
	}
	if first.job.row.isExpired(d.now) {
		d.discardWaiting(first.job)
		return false
	}
	return true
}
