package raftsched

import (
	"context"
	"slices"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// entryQueue is what becomes of matches and releases: entries of the log, one in
// flight at a time. While one is in flight the next one fills; that is the
// batching.
type entryQueue struct {
	inFlight  *proposedEntry
	pacer     entryPacer
	nextEntry time.Time // not before this

	releases      []fsm.Release
	released      []fsm.Lease // of the same leases, in the same order
	oldestRelease time.Time   // the oldest of them
	urgent        bool        // they free jobs to be granted again

	afterInFlight []func() // run when the entry in flight has landed
	// Room of entries past.
	spareMatches  []dispatch.Match
	spareGrants   []fsm.Grant
	spareReleased []fsm.Lease
	// awaitingArgs counts, by poll, answers that wait for arguments.
	awaitingArgs map[pollKey]int
}

// entryPacer spreads entries, for the disk's endurance and not for its speed: over
// time there is at most one per interval. Entries with many grants keep to it
// strictly, since waiting fills the next one; those with few are somebody's
// latency, and go out at once as long as entries have been saved up.
type entryPacer struct {
	tokens    float64
	lastEntry time.Time
}

const (
	maxEntryBurst    = 500 // entries that may be saved up
	smallEntryGrants = 64  // grants of an entry that does not wait
)

// next tells when the entry after this one may be proposed.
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

// pollKey names a poll.
type pollKey struct{ session, poll uint64 }

// proposedEntry is an entry that has been proposed.
type proposedEntry struct {
	matches []dispatch.Match
	// order of the grants in the entry, poll by poll: indexes of matches.
	order     []int32
	released  []fsm.Lease
	grantedAt int64
	// missingArgs grants, by their place in the entry: their rows do not carry their
	// arguments, which are under way.
	missingArgs []int
	args        *argsFetch
}

// argsFetch are arguments under way.
type argsFetch struct {
	arrived   bool
	bodies    map[int][]byte
	onArrival []func() // answers
}

// matchAndPropose matches polls with jobs and proposes their grants, at most one entry
// at a time and at the pace. It tells when to try again.
func (l *loop) matchAndPropose() time.Time {
	s := &l.entries
	if l.now.Before(s.nextEntry) {
		return s.nextEntry
	}
	var matches []dispatch.Match
	if l.clock.known {
		l.node.state.read(func(s *fsm.State) { l.dispatcher.SetCounted(s.Counted()) })
		matches = l.dispatcher.Match(l.clock.now(), l.cfg.MaxGrants, s.spareMatches[:0])
	}
	return l.proposeIfDue(matches)
}

// proposeIfDue proposes grants with the releases that have piled up; releases alone
// only when they are many, old or urgent.
func (l *loop) proposeIfDue(matches []dispatch.Match) time.Time {
	s := &l.entries
	if s.inFlight != nil {
		return time.Time{}
	}
	if len(matches) == 0 {
		if len(s.releases) == 0 && !l.dispatcher.HasStarts() {
			return time.Time{}
		}
		if due := s.oldestRelease.Add(l.cfg.ReleaseDelay); !l.dispatcher.HasStarts() && len(s.releases) < l.cfg.ReleaseLimit && !s.urgent && l.now.Before(due) {
			return due
		}
	}
	l.proposeEntry(matches)
	return time.Time{}
}

// proposeEntry proposes an entry.
func (l *loop) proposeEntry(matches []dispatch.Match) {
	s := &l.entries
	f := &proposedEntry{matches: matches, released: s.released, grantedAt: l.clock.now()}
	entry := &fsm.Schedule{Epoch: l.reign.epoch.Load(), Releases: s.releases, Starts: l.dispatcher.Starts()}
	if len(entry.Starts) > 0 {
		f.grantedAt = l.latestRateTime // by which a lease finds its start again
	}
	entry.At = f.grantedAt
	if len(matches) > 0 {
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
	s.released, s.spareReleased, s.urgent = s.spareReleased, nil, false
	s.inFlight = f
	s.nextEntry = s.pacer.next(l.now, l.cfg.EntryInterval, len(matches))
	l.fetchArgs(f) // beside the commit
	l.reign.proposer.propose(entry, func(res *fsm.Result, err error) {
		l.reign.post(func(l *loop) { l.finishEntry(f, res, err) })
	})
	s.releases = s.releases[:0] // they have become bytes, like the grants
}

// orderByPoll orders matches so that those of one poll stand together: the entry
// then names it once.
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

// finishEntry takes the outcome of the entry in flight.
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

// deliverEntry the polls with what was accepted.
func (l *loop) deliverEntry(f *proposedEntry, res *fsm.Result) {
	rejected, now := res.Rejected, l.clock.now()
	at := func(i int) *dispatch.Match { return &f.matches[f.order[i]] }
	for i := 0; i < len(f.order); {
		session, poll := at(i).Session, at(i).Poll
		j := i + 1
		for j < len(f.order) && at(j).Session == session && at(j).Poll == poll {
			j++
		}
		grants := make([]Grant, 0, j-i)
		var late []int // positions in grants whose arguments are under way
		var from []int
		for ; i < j; i++ {
			m := at(i)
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
				if _, ok := slices.BinarySearch(f.missingArgs, i); ok {
					late, from = append(late, len(grants)), append(from, i)
				}
			}
			grants = append(grants, Grant{
				Lease: fsm.Lease{Job: m.Row.Job, ID: res.Index, Session: session, Turn: m.Row.Turn, Poll: poll, GrantedAt: f.grantedAt},
				Row:   m.Row, Route: l.routes[m.Row.Lane.Route],
			})
		}
		if len(late) > 0 && !f.args.arrived {
			l.entries.awaitingArgs[pollKey{session, poll}]++
			l.setTimeoutsRunning(grants, false)
			f.args.onArrival = append(f.args.onArrival, func() {
				fillArgs(grants, late, from, f.args)
				key := pollKey{session, poll}
				l.entries.awaitingArgs[key]--
				if l.entries.awaitingArgs[key] == 0 {
					delete(l.entries.awaitingArgs, key)
				}
				l.setTimeoutsRunning(grants, true)
				l.deliverGrants(session, poll, grants)
			})
			continue
		}
		if len(late) > 0 {
			fillArgs(grants, late, from, f.args)
		}
		l.deliverGrants(session, poll, grants)
	}
}

// setTimeoutsRunning lets the timeouts of granted attempts run from now on, or not run until
// their arguments have come and the poll is answered.
func (l *loop) setTimeoutsRunning(grants []Grant, running bool) {
	for i := range grants {
		g := &grants[i]
		a := l.running.Find(g.Lease.Job)
		if a == nil || a.leaseID != g.Lease.ID {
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

func fillArgs(grants []Grant, late, from []int, args *argsFetch) {
	for k, g := range late {
		grants[g].Row.Args = args.bodies[from[k]]
	}
}

// deliverGrants hands grants to the poll that waits for them. A poll that nobody
// waits for any more, or that its worker has closed, gets nothing: its grants
// are taken back, uncounted.
func (l *loop) deliverGrants(session, poll uint64, grants []Grant) {
	s := l.sessions[session]
	if s == nil || s.closing {
		return // the session's end takes care of its leases
	}
	w := s.polls[poll]
	delete(s.polls, poll)
	if w != nil && !w.callerLeft && poll > s.pollsClosed {
		w.response <- pollResponse{grants: grants, epoch: l.reign.epoch.Load()}
		return
	}
	if w != nil {
		w.response <- pollResponse{epoch: l.reign.epoch.Load()}
	}
	for i := range grants {
		l.takeBackLease(grants[i].Lease.Job, grants[i].Lease.ID)
	}
}

// fetchArgs reads the arguments that rows do not carry, beside the commit.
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

// releaseEnded piles up the release of a lease whose fact is written; a is what runs of
// the job, nil for nothing. It goes out with the next entry; nothing hangs on
// when.
func (l *loop) releaseEnded(job uid.Job, a *attempt, id uint64) {
	if a != nil && a.leaseID == id {
		l.queueRelease(a, fsm.Lease{Job: job, ID: id, Turn: a.turn})
	}
}

// takeBackLease releases a lease that never reached its worker, uncounted. Its
// row is read again when the release has been applied.
func (l *loop) takeBackLease(job uid.Job, id uint64) {
	a := l.running.Find(job)
	if a == nil || a.leaseID != id {
		return
	}
	// Its session marks it as no end: see uncounted.
	l.queueRelease(a, fsm.Lease{Job: job, ID: id, Turn: a.turn, Session: a.session})
	l.entries.urgent = true
}

// queueRelease piles up the release of what runs, which is no more from here on.
func (l *loop) queueRelease(a *attempt, lease fsm.Lease) {
	s := &l.entries
	if len(s.releases) == 0 {
		s.oldestRelease = l.now
	}
	s.releases = append(s.releases, fsm.Release{ID: a.leaseID, Ordinal: a.ordinal})
	s.released = append(s.released, lease)
	l.untrackAttempt(lease.Job)
}

// takenBackLeases picks those of the releases that were no end.
func (l *loop) takenBackLeases(released []fsm.Lease) []fsm.Lease {
	var out []fsm.Lease
	for i := range released {
		if released[i].Session != 0 {
			out = append(out, released[i])
		}
	}
	return out
}

// flushReleases proposes what has piled up: the reign ends, and the next one need
// not look these leases up.
func (l *loop) flushReleases() {
	if s := &l.entries; s.inFlight == nil && (len(s.releases) > 0 || l.dispatcher.HasStarts()) {
		l.proposeEntry(nil)
	}
}

// afterEntryInFlight runs f when no entry is in flight that was matched before now.
func (l *loop) afterEntryInFlight(f func()) {
	if l.entries.inFlight == nil {
		f()
		return
	}
	l.entries.afterInFlight = append(l.entries.afterInFlight, f)
}
