package raftsched

import "github.com/heddle-io/heddle/raftsched/dispatch"

// waitingPoll is a call of Node.Poll that has no response yet.
type waitingPoll struct {
	req        PollRequest
	callerLeft bool              // nobody reads the response, so its grants must be taken back
	response   chan pollResponse // has room for one; the loop sends exactly one
}

type pollResponse struct {
	grants []Grant
	epoch  uint64
	err    error
}

// addPoll hands a poll to the dispatcher. If the worker has already closed its number, the poll gets an empty
// response at once.
func (l *loop) addPoll(w *waitingPoll) {
	s, err := l.findSession(w.req.Session)
	if err != nil {
		w.response <- pollResponse{err: err}
		return
	}
	if w.req.Poll <= s.pollsClosed {
		l.respondWithoutGrants(w)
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
		// The worker has sent this poll again. The new call replaces the old one, and gets
		// the grants that are on their way to it.
		l.respondWithoutGrants(old)
		if l.hasPendingGrants(s.id, w.req.Poll) {
			s.polls[w.req.Poll] = w
			return
		}
		l.dispatcher.ClosePoll(s.id, w.req.Poll)
	}
	s.polls[w.req.Poll] = w
	l.dispatcher.Poll(dispatch.Poll{Session: s.id, Poll: w.req.Poll, Max: w.req.Max, Queues: queues, Kinds: w.req.Kinds, Only: w.req.Only})
}

// withdrawPoll ends a poll whose time is over or whose caller has left. If grants are on their way to it, it
// stays until deliverGrants responds.
func (l *loop) withdrawPoll(w *waitingPoll, callerLeft bool) {
	s := l.sessions[w.req.Session]
	if s == nil || s.polls[w.req.Poll] != w {
		return // it already has its response
	}
	w.callerLeft = callerLeft
	if l.hasPendingGrants(w.req.Session, w.req.Poll) {
		return
	}
	l.dispatcher.ClosePoll(s.id, w.req.Poll)
	delete(s.polls, w.req.Poll)
	l.respondWithoutGrants(w)
}

// closePollsUpTo ends the polls that a worker has closed. Those with grants on their way stay until
// deliverGrants takes the grants back.
func (l *loop) closePollsUpTo(s *session, lastClosed uint64) {
	for number, w := range s.polls {
		if number <= lastClosed && !l.hasPendingGrants(s.id, number) {
			delete(s.polls, number)
			l.respondWithoutGrants(w)
		}
	}
	if lastClosed > s.pollsClosed {
		s.pollsClosed = lastClosed
		l.dispatcher.ClosePolls(s.id, lastClosed)
	}
}

func (l *loop) respondWithoutGrants(w *waitingPoll) {
	w.response <- pollResponse{epoch: l.reign.epoch.Load()}
}

// hasPendingGrants reports whether grants to a poll wait for their commit or for their arguments.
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
