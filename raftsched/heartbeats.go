package raftsched

import (
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

type waitingHeartbeat struct {
	response chan heartbeatResponse
}

type heartbeatResponse struct {
	commands Commands
	err      error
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
