package raftsched

import (
	"time"

	"github.com/heddle-io/heddle/raftsched/fsm"
)

// session is what the leader knows of a worker's session, beyond what the log says (fsm.Session).
// It belongs to the loop, and is dropped with the reign.
type session struct {
	id      uint64
	worker  string
	process string
	ttl     time.Duration // how long it may go without a heartbeat

	// closing is set once the session begins to end. It then gets no more grants or commands.
	closing bool
	// graceful is set if the worker itself closes the session. Its leases are then given back, and no
	// attempt counts as lost.
	graceful bool

	expiresAt      time.Time // the session is lost if no heartbeat arrives by then
	lastHeartbeat  time.Time // zero if none has arrived in this reign
	knownSince     time.Time // when this leader learned of the session
	othersServedAt time.Time // see mayBeShutOut
	nextEndRequest time.Time // of a lost session: when the sink is asked again to end its attempts

	polls       map[uint64]*waitingPoll // by number
	pollsClosed uint64                  // the worker has closed its polls up to this number
	queues      []string                // that the newest poll asked for
	kinds       []string                // that the newest poll asked for

	// waitingHeartbeat is the call that gets the next command. It is nil if no call is waiting.
	waitingHeartbeat *waitingHeartbeat
	// deferredHeartbeat is the newest one that has arrived during the takeover. Its leases are compared
	// with the log once the leader dispatches.
	deferredHeartbeat *Heartbeat
	// knowsEpoch is set once a response has given the worker the current epoch.
	knowsEpoch bool

	// Each command to the worker has a number. Responses repeat a command until a heartbeat says
	// that the worker has seen its number.
	lastCommand    uint64               // the number of the newest command
	maxSentCommand uint64               // the highest number that the worker can have got from this history of the log
	seenCommand    uint64               // the highest number that the worker has seen
	drainCommand   uint64               // the number of the command to drain, or 0 if there is none
	cancels        map[HeldLease]uint64 // leases to cancel, with the numbers of those commands
	lostLeases     map[HeldLease]uint64 // leases that the worker names but no longer has, likewise

	// confirming is set while afterLeadershipConfirmed waits for its entry.
	confirming bool
	// needsRenumbering is set if the worker has seen a command number of another history of the log,
	// and our numbers are not yet above it (C16).
	needsRenumbering bool
}

// commandBase returns the number above which the commands of an epoch begin. So the numbers rise from reign to reign.
func commandBase(epoch uint64) uint64 { return epoch << 24 }

// nextCommand returns the number for a new command.
func (s *session) nextCommand() uint64 {
	s.lastCommand++
	return s.lastCommand
}

// ensureSession returns the leader's side of a session of the log. It creates that if necessary, with a whole
// TTL.
func (l *loop) ensureSession(logged fsm.Session) *session {
	if s := l.sessions[logged.ID]; s != nil {
		return s
	}
	base := commandBase(l.reign.epoch.Load())
	ttl := max(time.Duration(logged.TTLMicros)*time.Microsecond, l.cfg.SessionTTL)
	s := &session{
		id:             logged.ID,
		worker:         logged.Worker,
		process:        logged.Process,
		closing:        logged.Closing,
		ttl:            ttl,
		expiresAt:      l.now.Add(ttl),
		knownSince:     l.now,
		polls:          map[uint64]*waitingPoll{},
		cancels:        map[HeldLease]uint64{},
		lostLeases:     map[HeldLease]uint64{},
		lastCommand:    base,
		maxSentCommand: base,
	}
	l.sessions[logged.ID] = s
	if l.nextSessionCheck.IsZero() || s.expiresAt.Before(l.nextSessionCheck) {
		l.nextSessionCheck = s.expiresAt
	}
	return s
}

// findSession returns the open session that a call names.
//
// ErrUnknownSession makes a worker drop its jobs, so it is returned only if the session is certainly gone. If
// this node cannot be sure, the error is ErrNotLeader, and the worker asks again.
func (l *loop) findSession(id uint64) (*session, error) {
	s := l.sessions[id]
	if s != nil && !s.closing {
		return s, nil
	}
	if s != nil && s.graceful {
		return nil, ErrUnknownSession
	}
	var logged fsm.Session
	var inLog, openingApplied bool
	l.node.state.read(func(st *fsm.State) {
		logged, inLog = st.Session(id)
		openingApplied = st.Follows(id)
	})
	openInLog := inLog && !logged.Closing
	switch {
	case !openingApplied: // this node may have been deposed, and its successor have opened the session (C2)
		return nil, ErrNotLeader
	case s != nil && openInLog: // this leader has given the session up, but that may never be committed
		return nil, ErrNotLeader
	case !openInLog:
		return nil, ErrUnknownSession
	}
	return l.ensureSession(logged), nil
}

// minTicksPerTTL is how often the loop ticks at least within a SessionTTL, while there are sessions. If a tick
// is late by more than one such interval, the process must have stood still.
const minTicksPerTTL = 10

// extendSessionsAfterStall gives every session at least a third of a TTL. The process has stood still and
// heard no heartbeats, so healthy workers would otherwise be lost.
func (l *loop) extendSessionsAfterStall() {
	for _, s := range l.sessions {
		if soon := l.now.Add(s.ttl / 3); s.expiresAt.Before(soon) {
			s.expiresAt = soon
		}
	}
}

// expireSessions closes the sessions that have been silent for too long. It returns when the loop must tick
// next, which is early enough to notice a stall of the process.
func (l *loop) expireSessions() time.Time {
	next := l.checkSessionExpiry()
	if soon := l.now.Add(l.cfg.SessionTTL / minTicksPerTTL); len(l.sessions) > 0 && soon.Before(next) {
		return soon
	}
	return next
}

// checkSessionExpiry goes through all sessions if that is due, and returns when it is due next. It closes the
// expired ones, and asks again for the ends of attempts of those that are lost already.
func (l *loop) checkSessionExpiry() time.Time {
	if l.now.Before(l.nextSessionCheck) {
		return l.nextSessionCheck
	}
	l.nextSessionCheck = l.now.Add(l.cfg.SessionTTL)
	for _, s := range l.sessions {
		if !s.closing && !l.now.Before(s.expiresAt) && l.mayBeShutOut(s) {
			s.expiresAt = l.now.Add(s.ttl / 3)
		}
		switch {
		case s.graceful: // finishGracefulClose removes it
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

// closeAsLost ends a session whose worker is gone. That takes three steps: the log marks the session as
// closing, the sink writes its attempts as lost, and then its leases are released. In any other order, a
// change of leaders could leave the attempts uncounted (C5).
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

// stopGranting marks a session as closing, and takes its polls out of the dispatcher.
func (l *loop) stopGranting(s *session) {
	s.closing = true
	l.dispatcher.DropSession(s.id)
}

// failWaitingCalls ends the waiting polls and the waiting heartbeat of a session with ErrUnknownSession.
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

// endLostAttempts asks the sink to write the attempts of a lost session as ended. If a report of one was
// written first, the row has another turn, and the loss changes nothing. Once the session has left the log,
// the leader forgets it too.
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
	silence := min(l.now.Sub(s.lastHeartbeat), l.now.Sub(s.knownSince))
	ends := make([]End, 0, len(leases))
	for _, lease := range leases {
		if l.runningAttempt(lease.Job, lease.ID) != nil {
			ends = append(ends, End{Lease: lease, Reason: EndLost, Worker: s.worker, Silence: silence})
		}
	}
	l.sendToSink(ends)
}

// finishGracefulClose forgets a session whose graceful close is committed. That entry has also released its
// leases, so their jobs are read again and can be granted to others.
func (l *loop) finishGracefulClose(id uint64, res *fsm.Result) {
	delete(l.sessions, id)
	var returned []fsm.Lease
	for _, lease := range res.Leases {
		if l.runningAttempt(lease.Job, lease.ID) != nil {
			l.untrackAttempt(lease.Job)
			returned = append(returned, lease)
		}
	}
	l.rereadJobs(returned)
}
