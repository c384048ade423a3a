package raftsched

import (
	"context"
	"slices"
	"time"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// entryQueue turns matches and releases into entries of the log. Only one entry is in flight at a time.
// What comes up meanwhile goes into the next one, so entries grow with the load.
type entryQueue struct {
	inFlight  *proposedEntry // nil if there is none
	pacer     entryPacer
	nextEntry time.Time // no grants are proposed before this

	releases      []fsm.Release // for the next entry
	released      []fsm.Lease   // the leases of releases, in the same order
	oldestRelease time.Time     // when the first of them was queued
	urgent        bool          // one of them frees a job for another worker, so they do not wait

	afterInFlight []func() // to run when the entry in flight is committed

	// The slices of earlier entries are used again, to save allocations.
	spareMatches  []dispatch.Match
	spareGrants   []fsm.Grant
	spareReleased []fsm.Lease

	// awaitingArgs counts, for each poll, the responses that are committed but still lack arguments.
	awaitingArgs map[pollKey]int
}

// entryPacer is a token bucket that allows one entry per interval on average, because each entry wears the disk.
// After an entry with many grants, the next one always waits, and is fuller for it. After a small one,
// waiting would only add latency, so the next one goes out at once as long as there are tokens.
type entryPacer struct {
	tokens    float64
	lastEntry time.Time
}

const (
	maxEntryBurst    = 500 // the size of the bucket
	smallEntryGrants = 64  // an entry with at most this many grants is small
)

// next counts an entry with the given number of grants, and returns when the following one may be proposed.
func (p *entryPacer) next(now time.Time, interval time.Duration, grants int) time.Time {
	if p.lastEntry.IsZero() {
		p.tokens = maxEntryBurst
	} else if interval > 0 {
		p.tokens = min(p.tokens+float64(now.Sub(p.lastEntry))/float64(interval), maxEntryBurst)
	}
	p.lastEntry = now
	p.tokens = max(p.tokens-1, 0)
	if grants <= smallEntryGrants && p.tokens >= 1 {
		return now
	}
	return now.Add(interval)
}

// pollKey identifies a poll by its session and its number.
type pollKey struct{ session, poll uint64 }

// proposedEntry is what the loop needs to act on an entry once it is committed.
type proposedEntry struct {
	matches []dispatch.Match
	// order has, for each grant of the entry, its index in matches. Grants to the same poll are adjacent.
	order     []int32
	released  []fsm.Lease
	grantedAt int64
	// missingArgs has the positions in the entry of the grants whose arguments are not in their rows, in ascending order.
	missingArgs []int
	args        *argsFetch // nil if missingArgs is empty
}

// argsFetch is the read of the missing arguments of one entry.
type argsFetch struct {
	arrived   bool
	bodies    map[int][]byte // by the position of the grant in the entry
	onArrival []func()       // each responds to one poll
}

// argsGap is a grant in a response that still lacks its arguments.
type argsGap struct {
	inResponse int // the position of the grant among those of its poll
	inEntry    int // its position in the log entry
}

// matchAndPropose matches polls with ready jobs and proposes the grants, unless it is too early for another
// entry. It returns when to try again, or zero if no timer is needed.
func (l *loop) matchAndPropose() time.Time {
	s := &l.entries
	if l.now.Before(s.nextEntry) {
		return s.nextEntry
	}
	var matches []dispatch.Match
	if l.clock.known && !l.reign.isSuspended() {
		l.node.state.read(func(s *fsm.State) { l.dispatcher.SetCountedResources(s.Counted()) })
		matches = l.dispatcher.Match(l.clock.now(), l.cfg.MaxGrants, s.spareMatches[:0])
	}
	return l.proposeIfDue(matches)
}

// proposeIfDue proposes an entry if there are matches or starts for rates. Releases alone wait for such an
// entry until they are many, old or urgent. The result is the end of that wait, or zero.
func (l *loop) proposeIfDue(matches []dispatch.Match) time.Time {
	s := &l.entries
	if s.inFlight != nil {
		return time.Time{}
	}
	if len(matches) == 0 && !l.dispatcher.HasStarts() {
		if len(s.releases) == 0 {
			return time.Time{}
		}
		due := s.oldestRelease.Add(l.cfg.ReleaseDelay)
		canWait := len(s.releases) < l.cfg.ReleaseLimit && !s.urgent && l.now.Before(due)
		if canWait {
			return due
		}
	}
	l.proposeEntry(matches)
	return time.Time{}
}

// proposeEntry proposes one entry with the grants for matches and all queued releases.
func (l *loop) proposeEntry(matches []dispatch.Match) {
	s := &l.entries
	f := &proposedEntry{matches: matches, released: s.released, grantedAt: l.clock.now()}
	entry := &fsm.Schedule{Epoch: l.reign.epoch.Load(), Releases: s.releases, Starts: l.dispatcher.TakeStarts()}
	if len(entry.Starts) > 0 {
		f.grantedAt = l.latestRateTime // the time of the starts; a lease that is taken back finds its start by it
	}
	entry.At = f.grantedAt
	if len(matches) > 0 {
		pace.Wake(l.reign.checkWritesSoon)
		f.order = orderByPoll(matches)
		s.spareGrants = slices.Grow(s.spareGrants[:0], len(matches))[:len(matches)]
		entry.Grants = s.spareGrants
		for i, k := range f.order {
			m := &matches[k]
			entry.Grants[i] = fsm.Grant{Job: m.Row.Job, Session: m.Session, Poll: m.Poll, Turn: m.Row.Turn}
			if m.Row.Args == nil && l.node.store.ArgsInPayloads(m.Row.Flags) {
				f.missingArgs = append(f.missingArgs, i)
			}
		}
	}
	s.released = s.spareReleased
	s.spareReleased = nil
	s.urgent = false
	s.inFlight = f
	if len(matches) != 1 || !l.cfg.UnpacedSingleGrants {
		s.nextEntry = s.pacer.next(l.now, l.cfg.EntryInterval, len(matches))
	}
	l.fetchArgs(f)
	l.reign.proposer.propose(entry, func(res *fsm.Result, err error) {
		l.reign.post(func(l *loop) { l.finishEntry(f, res, err) })
	})
	s.releases = s.releases[:0] // propose has encoded the entry, so its slices can be used again
}

// orderByPoll returns the indexes of matches, grouped by poll with a counting sort. The encoded entry then
// names each poll only once.
func orderByPoll(matches []dispatch.Match) []int32 {
	groups := map[pollKey]int32{}
	group := make([]int32, len(matches))
	var starts []int32
	for i := range matches {
		key := pollKey{matches[i].Session, matches[i].Poll}
		g, ok := groups[key]
		if !ok {
			g = int32(len(starts))
			groups[key] = g
			starts = append(starts, 0)
		}
		group[i] = g
		starts[g]++
	}
	var sum int32
	for g, n := range starts {
		starts[g], sum = sum, sum+n
	}
	order := make([]int32, len(matches))
	for i, g := range group {
		order[starts[g]] = int32(i)
		starts[g]++
	}
	return order
}

// finishEntry acts on the result of the entry in flight: it responds to the polls, or ends the reign if the
// entry was not committed.
func (l *loop) finishEntry(f *proposedEntry, res *fsm.Result, err error) {
	s := &l.entries
	s.inFlight = nil
	if err == nil && res.Refused {
		err = ErrFenced // another reign has begun
	}
	if err != nil {
		l.commitFailed(err)
		return
	}
	l.rereadJobs(l.takenBackLeases(f.released))
	l.deliverEntry(f, res)
	waiting := s.afterInFlight
	s.afterInFlight = nil
	for _, w := range waiting {
		w()
	}
	if cap(f.matches) > 0 {
		clear(f.matches)
		s.spareMatches = f.matches[:0]
	}
	s.spareReleased = f.released[:0]
}

// deliverEntry starts the attempts that a committed entry has granted, and responds to their polls.
// The grants that the replicated state has rejected go back to the dispatcher.
func (l *loop) deliverEntry(f *proposedEntry, res *fsm.Result) {
	rejected := res.Rejected // positions in the entry, in ascending order
	now := l.clock.now()
	matchAt := func(i int) *dispatch.Match { return &f.matches[f.order[i]] }
	for i := 0; i < len(f.order); {
		// The grants from i up to end are those of one poll.
		session, poll := matchAt(i).Session, matchAt(i).Poll
		end := i + 1
		for end < len(f.order) && matchAt(end).Session == session && matchAt(end).Poll == poll {
			end++
		}
		grants := make([]Grant, 0, end-i)
		var gaps []argsGap
		for ; i < end; i++ {
			m := matchAt(i)
			if len(rejected) > 0 && rejected[0] == int32(i) {
				rejected = rejected[1:]
				l.dispatcher.Rejected(m.Row.Job)
				continue
			}
			l.dispatcher.Granted(m)
			l.trackAttempt(m.Row.Job, attempt{
				leaseID: res.Index, session: session, turn: m.Row.Turn, route: m.Row.Lane.Route, ordinal: uint32(i),
				deadline: l.attemptDeadline(&m.Row, now),
			})
			if len(f.missingArgs) > 0 {
				if _, missing := slices.BinarySearch(f.missingArgs, i); missing {
					gaps = append(gaps, argsGap{inResponse: len(grants), inEntry: i})
				}
			}
			grants = append(grants, Grant{
				Lease: fsm.Lease{Job: m.Row.Job, ID: res.Index, Session: session, Turn: m.Row.Turn, Poll: poll, GrantedAt: f.grantedAt},
				Row:   m.Row, Route: l.routes[m.Row.Lane.Route],
			})
		}
		if len(gaps) > 0 && !f.args.arrived {
			l.deliverWhenArgsArrive(pollKey{session, poll}, grants, gaps, f.args)
			continue
		}
		fillArgs(grants, gaps, f.args)
		l.deliverGrants(session, poll, grants)
	}
}

// deliverWhenArgsArrive postpones the response to a poll until the arguments of its jobs have been read.
// The timeouts of the attempts do not run meanwhile, since the worker cannot have started them.
func (l *loop) deliverWhenArgsArrive(key pollKey, grants []Grant, gaps []argsGap, args *argsFetch) {
	const stopped, running = false, true
	l.entries.awaitingArgs[key]++
	l.setTimeoutsRunning(grants, stopped)
	args.onArrival = append(args.onArrival, func() {
		fillArgs(grants, gaps, args)
		l.entries.awaitingArgs[key]--
		if l.entries.awaitingArgs[key] == 0 {
			delete(l.entries.awaitingArgs, key)
		}
		l.setTimeoutsRunning(grants, running)
		l.deliverGrants(key.session, key.poll, grants)
	})
}

// setTimeoutsRunning starts the timeouts of granted attempts now, or removes their deadlines.
func (l *loop) setTimeoutsRunning(grants []Grant, running bool) {
	for i := range grants {
		g := &grants[i]
		a := l.runningAttempt(g.Lease.Job, g.Lease.ID)
		if a == nil {
			continue
		}
		updated := *a
		updated.deadline = 0
		if running {
			updated.deadline = l.attemptDeadline(&g.Row, l.clock.now())
		}
		l.trackAttempt(g.Lease.Job, updated)
	}
}

func fillArgs(grants []Grant, gaps []argsGap, args *argsFetch) {
	for _, gap := range gaps {
		grants[gap.inResponse].Row.Args = args.bodies[gap.inEntry]
	}
}

// deliverGrants responds to a poll with its grants. If the caller has left, or the worker has closed the poll,
// the grants are taken back without counting an attempt.
func (l *loop) deliverGrants(session, poll uint64, grants []Grant) {
	s := l.sessions[session]
	if s == nil || s.closing {
		return // the session's end takes care of its leases
	}
	w := s.polls[poll]
	delete(s.polls, poll)
	if w != nil && !w.callerLeft && poll > s.pollsClosed {
		w.response <- pollResponse{grants: grants, epoch: l.reign.epoch.Load()}
		l.lastDelivery = l.now
		return
	}
	if w != nil {
		l.respondWithoutGrants(w)
	}
	for i := range grants {
		l.takeBackLease(grants[i].Lease.Job, grants[i].Lease.ID)
	}
}

// fetchArgs starts to read the arguments that are not in the rows. The read runs while the entry is being
// committed.
func (l *loop) fetchArgs(f *proposedEntry) {
	if len(f.missingArgs) == 0 {
		return
	}
	f.args = &argsFetch{}
	jobs := make([]uid.Job, len(f.missingArgs))
	for k, i := range f.missingArgs {
		jobs[k] = f.matches[f.order[i]].Row.Job
	}
	l.reign.spawn(func() {
		bodies, err := retryRead(l.reign.ctx, func(ctx context.Context) ([][]byte, error) { return l.node.store.Payloads(ctx, jobs) })
		if err != nil {
			return // the reign has ended
		}
		l.reign.post(func(l *loop) {
			f.args.bodies = make(map[int][]byte, len(bodies))
			for k, i := range f.missingArgs {
				if k < len(bodies) {
					f.args.bodies[i] = bodies[k]
				}
			}
			f.args.arrived = true
			for _, w := range f.args.onArrival {
				w()
			}
			f.args.onArrival = nil
		})
	})
}

// releaseEnded queues the release of lease id, whose outcome is in Postgres. a is the running attempt of the
// job, or nil. The release is not urgent, because the row's turn already prevents a second outcome.
func (l *loop) releaseEnded(job uid.Job, a *attempt, id uint64) {
	if a != nil && a.leaseID == id {
		l.queueRelease(a, fsm.Lease{Job: job, ID: id, Turn: a.turn})
	}
}

// takeBackLease releases a lease that has never reached its worker, without counting an attempt. The job's row
// is read again once the release is committed.
func (l *loop) takeBackLease(job uid.Job, id uint64) {
	a := l.runningAttempt(job, id)
	if a == nil {
		return
	}
	// Unlike releaseEnded, this sets Session. takenBackLeases tells the two apart by that.
	l.queueRelease(a, fsm.Lease{Job: job, ID: id, Turn: a.turn, Session: a.session})
	l.entries.urgent = true
}

// queueRelease adds the release of a lease to the next entry. From now on, its job does not count as running.
func (l *loop) queueRelease(a *attempt, lease fsm.Lease) {
	s := &l.entries
	if len(s.releases) == 0 {
		s.oldestRelease = l.now
	}
	s.releases = append(s.releases, fsm.Release{ID: a.leaseID, Ordinal: a.ordinal})
	s.released = append(s.released, lease)
	l.untrackAttempt(lease.Job)
}

// takenBackLeases returns those of the released leases that takeBackLease has queued. Their jobs have not
// ended.
func (l *loop) takenBackLeases(released []fsm.Lease) []fsm.Lease {
	var out []fsm.Lease
	for i := range released {
		if released[i].Session != 0 {
			out = append(out, released[i])
		}
	}
	return out
}

// flushReleases proposes the queued releases at the end of a reign. That saves the next leader from comparing
// those leases with their rows.
func (l *loop) flushReleases() {
	if s := &l.entries; s.inFlight == nil && (len(s.releases) > 0 || l.dispatcher.HasStarts()) {
		l.proposeEntry(nil)
	}
}

// afterEntryInFlight calls f once the entry in flight is committed, or at once if there is none.
func (l *loop) afterEntryInFlight(f func()) {
	if l.entries.inFlight == nil {
		f()
		return
	}
	l.entries.afterInFlight = append(l.entries.afterInFlight, f)
}
