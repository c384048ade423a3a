package raftsched

import "github.com/heddle-io/heddle/raftsched/dispatch"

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
