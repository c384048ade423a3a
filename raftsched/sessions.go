package raftsched

import (
	"time"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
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

type waitingPoll struct {
	req        PollRequest
	callerLeft bool // its caller has left
	response   chan pollResponse
}

type pollResponse struct {
	grants []Grant
	epoch  uint64
	err    error
}

type waitingHeartbeat struct {
	response chan heartbeatResponse
}

type heartbeatResponse struct {
	commands Commands
	err      error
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

// addPoll takes a poll in.
func (l *loop) addPoll(w *waitingPoll) {
	s, err := l.findSession(w.req.Session)
	if err != nil {
		w.response <- pollResponse{err: err}
		return
	}
	if w.req.Poll <= s.pollsClosed {
		w.response <- pollResponse{epoch: l.reign.epoch.Load()}
		return
	}
	queues := make([]dispatch.Queue, len(w.req.Queues))
	s.queues = s.queues[:0]
	for i, q := range w.req.Queues {
		queues[i] = dispatch.Queue{Name: q.Name, Weight: q.Weight}
		s.queues = append(s.queues, q.Name)
	}
	s.kinds = w.req.Kinds
	if old := s.polls[w.req.Poll]; old != nil {
		// Sent again: the newer call takes the older one's place, and what is
		// being granted to it.
		old.response <- pollResponse{epoch: l.reign.epoch.Load()}
		if l.hasPendingGrants(s.id, w.req.Poll) {
			s.polls[w.req.Poll] = w
			return
		}
		l.dispatcher.ClosePoll(s.id, w.req.Poll)
	}
	s.polls[w.req.Poll] = w
	l.dispatcher.Poll(dispatch.Poll{Session: s.id, Poll: w.req.Poll, Max: w.req.Max, Queues: queues, Kinds: w.req.Kinds})
}

// withdrawPoll takes a poll back whose time is over or whose caller has gone. One that
// is being granted something is answered when that is committed.
func (l *loop) withdrawPoll(w *waitingPoll, callerLeft bool) {
	s := l.sessions[w.req.Session]
	if s == nil || s.polls[w.req.Poll] != w {
		return // answered
	}
	w.callerLeft = callerLeft
	if l.hasPendingGrants(w.req.Session, w.req.Poll) {
		return
	}
	l.dispatcher.ClosePoll(s.id, w.req.Poll)
	delete(s.polls, w.req.Poll)
	w.response <- pollResponse{epoch: l.reign.epoch.Load()}
}

// hasPendingGrants tells whether a poll has grants in flight, or arguments under way.
func (l *loop) hasPendingGrants(session, poll uint64) bool {
	if f := l.entries.inFlight; f != nil {
		for i := range f.matches {
			if f.matches[i].Session == session && f.matches[i].Poll == poll {
				return true
			}
		}
	}
	return l.entries.awaitingArgs[pollKey{session, poll}] > 0
}

// handleHeartbeat takes in what a worker holds and tells it what it should know.
func (l *loop) handleHeartbeat(hb *Heartbeat, w *waitingHeartbeat) {
	s, err := l.findSession(hb.Session)
	if err != nil {
		w.response <- heartbeatResponse{err: err}
		return
	}
	s.expiresAt, s.lastHeartbeat = l.now.Add(l.cfg.SessionTTL), l.now
	if s.waitingHeartbeat != nil {
		l.respondToHeartbeat(s)
	}
	s.needsRenumbering = s.needsRenumbering || hb.CommandsSeen > s.maxSentCommand
	if !s.needsRenumbering {
		s.seenCommand = max(s.seenCommand, hb.CommandsSeen)
	}
	for n := range s.polls {
		if n <= hb.PollsClosed {
			p := s.polls[n]
			if !l.hasPendingGrants(s.id, n) {
				delete(s.polls, n)
				p.response <- pollResponse{epoch: l.reign.epoch.Load()}
			}
		}
	}
	if hb.PollsClosed > s.pollsClosed {
		s.pollsClosed = hb.PollsClosed
		l.dispatcher.ClosePolls(s.id, hb.PollsClosed)
	}
	if l.dispatching {
		l.compareLeases(s, hb)
	} else {
		s.deferredHeartbeat = hb
	}
	s.waitingHeartbeat = w
	if !s.knowsEpoch || hb.Wait <= 0 || s.hasUnseenCommands() {
		l.respondToHeartbeat(s)
	}
}

// compareLeases compares a snapshot with the state. A lease whose poll is closed and
// which is not named never reached the worker (C1). The snapshot is one moment
// of the worker's, so it may come late or twice: a poll once closed stays so.
// What the worker names and the state does not have is lost.
func (l *loop) compareLeases(s *session, hb *Heartbeat) {
	named := make(map[HeldLease]bool, len(hb.Held))
	for _, h := range hb.Held {
		named[h] = true
	}
	var undelivered, beyondLog []HeldLease
	lost := map[HeldLease]uint64{}
	l.node.state.read(func(st *fsm.State) {
		for lease := range st.SessionLeases(s.id) {
			h := HeldLease{Job: lease.Job, ID: lease.ID}
			if lease.Poll <= hb.PollsClosed && !named[h] {
				undelivered = append(undelivered, h)
			}
		}
		for _, h := range hb.Held {
			if h.ID > st.Index() && s.lostLeases[h] == 0 {
				beyondLog = append(beyondLog, h) // another leader granted it (C2)
				continue
			}
			if lease, ok := st.Lease(h.Job); !ok || lease.ID != h.ID || lease.Session != s.id {
				lost[h] = s.lostLeases[h]
			}
		}
	})
	l.handleUndelivered(undelivered)
	if len(beyondLog) > 0 || s.needsRenumbering {
		l.afterLeadershipConfirmed(s, func() {
			if s.needsRenumbering {
				l.renumberCommands(s, hb.CommandsSeen)
			}
			if len(beyondLog) > 0 {
				l.declareLeasesLost(s, beyondLog)
			}
		})
	}
	for h, number := range lost {
		if number == 0 {
			s.lastCommand++
			lost[h] = s.lastCommand
		}
	}
	s.lostLeases = lost
	for h := range s.cancels {
		if a := l.running.Find(h.Job); a == nil || a.leaseID != h.ID {
			delete(s.cancels, h)
		}
	}
}

// hasUnseenCommands: there are commands that the worker has not carried out.
func (s *session) hasUnseenCommands() bool {
	if s.drainCommand > s.seenCommand {
		return true
	}
	for _, number := range s.cancels {
		if number > s.seenCommand {
			return true
		}
	}
	for _, number := range s.lostLeases {
		if number > s.seenCommand {
			return true
		}
	}
	return false
}

// respondToHeartbeat answers the waiting heartbeat, if any.
func (l *loop) respondToHeartbeat(s *session) {
	if s.waitingHeartbeat == nil {
		return
	}
	c := Commands{Epoch: l.reign.epoch.Load(), Number: s.lastCommand, Drain: s.drainCommand != 0}
	for h, number := range s.cancels {
		if number > s.seenCommand {
			c.Cancel = append(c.Cancel, h)
		}
	}
	for h, number := range s.lostLeases {
		if number > s.seenCommand {
			c.Lost = append(c.Lost, h)
		}
	}
	s.waitingHeartbeat.response <- heartbeatResponse{commands: c}
	s.waitingHeartbeat, s.knowsEpoch, s.maxSentCommand = nil, true, max(s.maxSentCommand, s.lastCommand)
}

// announceEpoch has the next heartbeat of each session answered at once.
func (l *loop) announceEpoch() {
	for _, s := range l.sessions {
		s.knowsEpoch = false
		s.lastCommand = max(s.lastCommand, l.reign.epoch.Load()<<24)
		s.maxSentCommand = max(s.maxSentCommand, l.reign.epoch.Load()<<24)
		l.respondToHeartbeat(s)
	}
}

// requestCancels the holders of jobs to cancel them.
func (l *loop) requestCancels(jobs []uid.Job) {
	for _, job := range jobs {
		a := l.running.Find(job)
		if a == nil {
			continue
		}
		s := l.sessions[a.session]
		if s == nil {
			var se fsm.Session
			open := false
			l.node.state.read(func(st *fsm.State) { se, open = st.Session(a.session) })
			if !open {
				continue
			}
			s = l.ensureSession(se)
		}
		s.lastCommand++
		s.cancels[HeldLease{Job: job, ID: a.leaseID}] = s.lastCommand
		l.respondToHeartbeat(s)
	}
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
