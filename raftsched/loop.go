package raftsched

import (
	"errors"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// loop is the one goroutine of a reign that decides. It owns the dispatcher and
// all that is volatile: sessions' polls and heartbeats, running attempts,
// releases to come, reads under way. It never waits for I/O: reads, entries and
// the engine's transactions come back as messages.
type loop struct {
	reign      *reign
	node       *Node
	cfg        *Config
	dispatcher *dispatch.Dispatcher
	clock      clock

	dispatching      bool
	now              time.Time // of this turn
	rateClockStarted bool      // the time of rates is known
	latestRateTime   int64     // what that may be by now

	routes   map[int32]dispatch.Route
	sessions map[uint64]*session
	// running has the leases of the state, as this leader knows them, until their
	// release is piled up.
	running             fsm.JobMap[attempt]
	runningByRoute      map[int32]int // running attempts by route
	runningWithDeadline int           // running attempts with a deadline

	unreported map[uid.Job]unreportedCount

	entries entryQueue
	reads   readState

	nextSessionCheck time.Time // when the sessions are looked through again
	nextOverdueCheck time.Time // when the attempts are
}

func newLoop(r *reign) *loop {
	l := &loop{
		reign: r, node: r.node, cfg: &r.node.cfg,
		dispatcher:     dispatch.New(dispatch.Config{Window: r.node.cfg.Window}),
		clock:          clock{base: time.Now()},
		routes:         map[int32]dispatch.Route{},
		sessions:       map[uint64]*session{},
		runningByRoute: map[int32]int{},
	}
	l.now = l.clock.base
	l.entries.awaitingArgs = map[pollKey]int{}
	return l
}

// run until the reign is over.
func (l *loop) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	var items []func()
	var due time.Time // when this turn had to begin at the latest; zero: any time
	for {
		select {
		case <-l.reign.queue.wake:
		case <-timer.C:
		case <-l.reign.loopEnded:
			return
		}
		items = l.reign.queue.drain(items)
		l.now = time.Now()
		if !due.IsZero() && l.now.Sub(due) > l.cfg.SessionTTL/minTicksPerTTL {
			l.extendSessionsAfterStall()
		}
		for _, f := range items {
			f()
		}
		if wake, ok := l.tick(); ok {
			due = wake
			timer.Reset(max(wake.Sub(l.now), 0))
		} else {
			due = time.Time{}
			timer.Stop()
		}
	}
}

// tick does what the time and the news ask for, and tells when it must run
// again without any.
func (l *loop) tick() (wake time.Time, ok bool) {
	wakeBy := func(t time.Time) {
		if !t.IsZero() && (!ok || t.Before(wake)) {
			wake, ok = t, true
		}
	}
	if !l.dispatching || l.reign.ctx.Err() != nil {
		l.dispatching = false
		wakeBy(l.proposeIfDue(nil)) // releases still go out
		return wake, ok
	}
	l.advanceRateClock()
	wakeBy(l.expireSessions())
	wakeBy(l.endOverdueAttempts())
	wakeBy(l.startReads())
	if l.entries.inFlight == nil {
		wakeBy(l.matchAndPropose())
	}
	if t, later := l.dispatcher.Next(l.clock.now()); later && l.clock.known {
		// At or before now: it waits for the entry in flight or a database that
		// does not answer, which wake the loop themselves, or for the pace.
		d := time.Duration(t-l.clock.now()) * time.Microsecond
		if d > 0 {
			wakeBy(l.now.Add(d))
		} else if l.entries.inFlight == nil && !l.now.Before(l.reads.retryAt) {
			wakeBy(l.now.Add(max(l.entries.nextEntry.Sub(l.now), minTickInterval)))
		}
	}
	return wake, ok
}

// advanceRateClock tells the dispatcher the time that rates go by.
func (l *loop) advanceRateClock() {
	if !l.clock.known {
		return
	}
	if !l.rateClockStarted {
		l.rateClockStarted = true
		l.node.state.read(func(s *fsm.State) { l.clock.catchUpWithLog(s.LastStart()) })
	}
	now, uncertainty := l.clock.rateTime()
	l.dispatcher.Tick(now, uncertainty)
	l.latestRateTime = now + uncertainty
}

// setPauses the pauses.
func (l *loop) setPauses(queues []string, workflows []uid.Workflow) {
	for _, q := range queues {
		l.dispatcher.PauseQueue(q, true)
	}
	for _, w := range workflows {
		l.dispatcher.PauseWorkflow(w, true)
	}
}

func (l *loop) setRoutes(routes []dispatch.Route) {
	for _, r := range routes {
		l.routes[r.ID] = r
	}
	l.dispatcher.SetRoutes(routes)
}

// adoptLeases takes over leases that stand, with the ordinals of their grants.
func (l *loop) adoptLeases(facts []LeaseFact, ordinals []uint32) {
	stands := make([]bool, len(facts))
	l.node.state.read(func(s *fsm.State) {
		for i := range facts {
			lease, ok := s.Lease(facts[i].Lease.Job)
			stands[i] = ok && lease.ID == facts[i].Lease.ID
		}
	})
	for i := range facts {
		if !stands[i] {
			continue // its session was closed since it was looked up
		}
		f := &facts[i]
		a := attempt{leaseID: f.Lease.ID, session: f.Lease.Session, turn: f.Lease.Turn, ordinal: ordinals[i]}
		if f.Row != nil {
			a.route = f.Row.Lane.Route
			a.deadline = l.attemptDeadline(f.Row, f.Lease.GrantedAt)
		}
		l.trackAttempt(f.Lease.Job, a)
		l.dispatcher.Leased(f.Lease, f.Row)
		if f.Row != nil && l.cfg.CancelTold != nil && l.cfg.CancelTold(f.Row.Flags) {
			l.requestCancels([]uid.Job{f.Lease.Job})
		}
	}
}

// beginDispatching dispatching: the state, the rows and the streams are known.
func (l *loop) beginDispatching() {
	var sessions []fsm.Session
	l.node.state.read(func(s *fsm.State) { sessions = s.Sessions() })
	for _, se := range sessions {
		s := l.ensureSession(se)
		s.expiresAt = l.now.Add(l.cfg.SessionTTL)
		s.closing = se.Closing || s.graceful
	}
	l.nextSessionCheck = l.now
	l.dispatching = true
	l.reign.ready.Store(true)
	for _, s := range l.sessions {
		if !s.closing && s.deferredHeartbeat != nil {
			l.compareLeases(s, s.deferredHeartbeat)
		}
		s.deferredHeartbeat = nil
	}
}

// commitFailed ends the reign: an entry was not committed.
func (l *loop) commitFailed(err error) {
	if !errors.Is(err, ErrNotLeader) {
		l.reign.end(errors.Join(errCommit, err))
	}
}

const (
	minTickInterval      = 2 * time.Millisecond
	overdueCheckInterval = time.Second
	endRetryInterval     = 30 * time.Second // an end that was not written is asked for again
)
