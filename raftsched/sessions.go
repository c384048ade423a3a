package raftsched

import (
	"time"

	"github.com/heddle-io/heddle/raftsched/fsm"
)

// session is what only the leader knows of a session.
type session struct {
	id       uint64
	worker   string
	process  string
	closing  bool // its end is under way; nothing is granted or told any more
	graceful bool // closing gracefully: its leases are given back, not lost

	expiresAt      time.Time // silent until then, it is lost
	lastHeartbeat  time.Time // last heartbeat; zero: none in this reign
	nextEndRequest time.Time // closing: when its ends are asked for again

	polls       map[uint64]*waitingPoll
	pollsClosed uint64
	queues      []string // of its newest poll
	kinds       []string

	waitingHeartbeat  *waitingHeartbeat
	deferredHeartbeat *Heartbeat // the newest, kept until the leader may act on it

	lastCommand    uint64 // of the newest command
	maxSentCommand uint64 // the highest number that the worker can have from this history
	seenCommand    uint64
	knowsEpoch     bool // it has had an answer of this reign, so it knows the epoch
	drainCommand   uint64
	cancels        map[HeldLease]uint64
	lostLeases     map[HeldLease]uint64

	confirming       bool // see loop.confirm
	needsRenumbering bool // the worker has seen a number of another history, and ours are not yet above it
}

// ensureSession is made on first sight; se is its part of the state.
func (l *loop) ensureSession(logged fsm.Session) *session {
	s := l.sessions[logged.ID]
	if s == nil {
		s = &session{
			id: logged.ID, worker: logged.Worker, process: logged.Process, closing: logged.Closing,
			expiresAt: l.now.Add(l.cfg.SessionTTL),
			polls:     map[uint64]*waitingPoll{}, cancels: map[HeldLease]uint64{}, lostLeases: map[HeldLease]uint64{},
			// Numbers rise from reign to reign.
			lastCommand: l.reign.epoch.Load() << 24, maxSentCommand: l.reign.epoch.Load() << 24,
		}
		l.sessions[logged.ID] = s
		if l.nextSessionCheck.IsZero() || s.expiresAt.Before(l.nextSessionCheck) {
			l.nextSessionCheck = s.expiresAt
		}
	}
	return s
}

// findSession a session for one of its calls. One that is not there is gone for good,
// unless it was opened behind what this node has applied: it may be deposed and
// unaware (C2). Nor is one gone whose loss is not committed yet.
func (l *loop) findSession(id uint64) (*session, error) {
	s := l.sessions[id]
	if s != nil && !s.closing {
		return s, nil
	}
	if s != nil && s.graceful {
		return nil, ErrUnknownSession
	}
	var se fsm.Session
	var ok, follows bool
	l.node.state.read(func(st *fsm.State) {
		se, ok = st.Session(id)
		follows = st.Follows(id)
	})
	switch {
	case !follows, s != nil && ok && !se.Closing:
		return nil, ErrNotLeader
	case !ok || se.Closing:
		return nil, ErrUnknownSession
	}
	return l.ensureSession(se), nil
}

// minTicksPerTTL of the TTL is the least time between two turns while there are
// sessions, and by how much a turn that came later shows that this process
// stood still.
const minTicksPerTTL = 10

// extendSessionsAfterStall lets all workers speak before the next ones are lost: while this
// process stood still, it heard none.
func (l *loop) extendSessionsAfterStall() {
	for _, s := range l.sessions {
		if soon := l.now.Add(l.cfg.SessionTTL / 3); s.expiresAt.Before(soon) {
			s.expiresAt = soon
		}
	}
}

// expireSessions begins the end of sessions that were silent for too long, and
// tells when to look again.
func (l *loop) expireSessions() time.Time {
	next := l.checkSessionExpiry()
	if soon := l.now.Add(l.cfg.SessionTTL / minTicksPerTTL); len(l.sessions) > 0 && soon.Before(next) {
		return soon
	}
	return next
}

func (l *loop) checkSessionExpiry() time.Time {
	if l.now.Before(l.nextSessionCheck) {
		return l.nextSessionCheck
	}
	l.nextSessionCheck = l.now.Add(l.cfg.SessionTTL)
	for _, s := range l.sessions {
		switch {
		case s.graceful:
		case s.closing && !l.now.Before(s.nextEndRequest):
			l.endLostAttempts(s)
			fallthrough
		case s.closing:
			if s.nextEndRequest.Before(l.nextSessionCheck) {
				l.nextSessionCheck = s.nextEndRequest
			}
		case !l.now.Before(s.expiresAt):
			l.closeAsLost(s)
		case s.expiresAt.Before(l.nextSessionCheck):
			l.nextSessionCheck = s.expiresAt
		}
	}
	return l.nextSessionCheck
}

// closeAsLost is the first of the three steps of a lost session: closing, through the
// log. The second is its attempts' facts in the database, written by the sink;
// the third their release.
func (l *loop) closeAsLost(s *session) {
	l.cfg.Logger.Info("session lost", "session", s.id, "worker", s.worker)
	l.stopGranting(s)
	s.nextEndRequest = l.now.Add(endRetryInterval)
	l.reign.proposer.propose(fsm.CloseSession{Session: s.id, Lost: true}, func(_ *fsm.Result, err error) {
		l.reign.post(func(l *loop) {
			if err != nil {
				l.commitFailed(err)
				return
			}
			l.failWaitingCalls(s)
			l.endLostAttempts(s)
		})
	})
}

// stopGranting stops granting to a session.
func (l *loop) stopGranting(s *session) {
	s.closing = true
	l.dispatcher.DropSession(s.id)
}

// failWaitingCalls tells the waiting calls of a session that it is gone.
func (l *loop) failWaitingCalls(s *session) {
	for n, w := range s.polls {
		delete(s.polls, n)
		w.response <- pollResponse{err: ErrUnknownSession}
	}
	if s.waitingHeartbeat != nil {
		s.waitingHeartbeat.response <- heartbeatResponse{err: ErrUnknownSession}
		s.waitingHeartbeat = nil
	}
}

// endLostAttempts has the attempts of a lost session written as ended. One whose
// report was written first is not touched: the turn decides.
func (l *loop) endLostAttempts(s *session) {
	s.nextEndRequest = l.now.Add(endRetryInterval)
	var leases []fsm.Lease
	open := false
	l.node.state.read(func(st *fsm.State) {
		_, open = st.Session(s.id)
		for lease := range st.SessionLeases(s.id) {
			leases = append(leases, lease)
		}
	})
	if !open {
		delete(l.sessions, s.id)
		return
	}
	ends := make([]End, 0, len(leases))
	for _, lease := range leases {
		if a := l.running.Find(lease.Job); a != nil && a.leaseID == lease.ID {
			ends = append(ends, End{Lease: lease, Reason: EndLost, Worker: s.worker})
		}
	}
	l.sendToSink(ends)
}

// finishGracefulClose takes the outcome of a graceful close.
func (l *loop) finishGracefulClose(id uint64, res *fsm.Result) {
	delete(l.sessions, id)
	var returned []fsm.Lease
	for _, lease := range res.Leases {
		if a := l.running.Find(lease.Job); a != nil && a.leaseID == lease.ID {
			l.untrackAttempt(lease.Job)
			returned = append(returned, lease)
		}
	}
	l.rereadJobs(returned)
}
