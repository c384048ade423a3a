package dispatch

import (
	"slices"
	"strings"
)

// Queue is a queue that a poll serves.
type Queue struct {
	Name string
	// Weight is the queue's share of the poll's jobs, among the queues that have due rows.
	// If all weights are 0, the queues are served strictly in the order given. Otherwise,
	// a queue of weight 0 is served only when no weighted one has a due row.
	Weight int
}

// Poll is a worker's request for jobs.
type Poll struct {
	Session uint64
	Poll    uint64 // its number, counted from 1 within the session
	Max     int    // how many jobs it takes; at least 1
	Queues  []Queue
	Kinds   []string // it gets jobs of these kinds only
	Only    PollFor  // narrows Kinds further
}

// PollFor says which of its kinds a poll asks for. A session may have polls for rounds beside those for jobs, so
// that flows go on while jobs fill its worker.
type PollFor int8

const (
	// PollForAll asks for all kinds.
	PollForAll PollFor = iota
	// PollForJobs asks for those that are not flows.
	PollForJobs
	// PollForRounds asks for the flows.
	PollForRounds
)

// Takes reports whether such a poll asks for a kind that it lists.
func (only PollFor) Takes(kind string) bool {
	return only == PollForAll || strings.HasPrefix(kind, flowKindPrefix) == (only == PollForRounds)
}

// waitingPoll is a Poll that has not been answered.
type waitingPoll struct {
	session      *session
	class        *class
	number       uint64
	maxJobs      int
	matchedJobs  int    // in the current call of Match
	matchedBytes int    // the size of these jobs
	arrival      uint64 // its position among all polls, in the order of their arrival
}

// session is what the dispatcher knows of a worker's session.
type session struct {
	id         uint64
	closedUpTo uint64 // the polls up to this number are closed
	// forRounds is the class of its polls for rounds, and forOthers that of its other polls.
	forRounds, forOthers membership
	polls                []*waitingPoll
	numJobs              int  // how many of its jobs are granting or leased
	dropped              bool // DropSession was called, and the session stays only until its jobs have ended

	// These fields serve jobs that must run alone; see isolation.go.
	runsIsolated  bool   // it has such a job, and gets no other
	heldBackSince int64  // since when it drains or runs such a job; 0 if that is not noted yet
	generation    uint32 // rises after HoldBackTime; the jobs of earlier generations are long-running
	recentJobs    int    // how many of numJobs are of this generation
	budget        isolationBudget
}

// membership is the place of a session in a class.
type membership struct {
	class    *class // nil before the first poll
	lastPoll Poll   // only what that poll has asked for
}

// asksForSame reports whether a poll belongs to the class.
func (m *membership) asksForSame(p *Poll) bool {
	return m.class != nil && m.lastPoll.Only == p.Only && slices.Equal(m.lastPoll.Queues, p.Queues) && slices.Equal(m.lastPoll.Kinds, p.Kinds)
}

// memberships returns both of the session's places.
func (s *session) memberships() [2]*membership { return [2]*membership{&s.forOthers, &s.forRounds} }

// addJob counts a job that the session gets.
func (s *session) addJob(j *job) {
	j.session = s
	j.generation = s.generation
	s.numJobs++
	s.recentJobs++
}

// removeJob takes back what addJob has counted.
func (s *session) removeJob(j *job) {
	s.numJobs--
	if j.generation == s.generation {
		s.recentJobs--
	}
	if s.recentJobs == 0 {
		s.runsIsolated = false
	}
}

// findPoll returns the session's waiting poll with this number, or nil.
func (s *session) findPoll(number uint64) *waitingPoll {
	for _, p := range s.polls {
		if p.number == number {
			return p
		}
	}
	return nil
}

// sessionFor returns a session, which it creates if it is unknown.
func (d *Dispatcher) sessionFor(id uint64) *session {
	s := d.sessions[id]
	if s == nil {
		s = &session{id: id}
		d.sessions[id] = s
	}
	return s
}

// Poll adds a poll, which waits until Match gives it at least one job, or until it is closed.
// It ignores a poll that is already waiting, or whose number ClosePolls has covered.
func (d *Dispatcher) Poll(p Poll) {
	s := d.sessionFor(p.Session)
	if p.Poll <= s.closedUpTo || s.dropped || p.Max < 1 || s.findPoll(p.Poll) != nil {
		return
	}
	m := &s.forOthers
	if p.Only == PollForRounds {
		m = &s.forRounds
	}
	if !m.asksForSame(&p) {
		// The polls of a membership must ask for the same queues and kinds. The newest decides.
		d.leaveClass(s, m)
		d.joinClass(m, p)
		if m.class.owedSince != 0 {
			s.budget.inherit(m.class.owedSince)
		}
	}
	d.pollsArrived++
	w := &waitingPoll{session: s, class: m.class, number: p.Poll, maxJobs: p.Max, arrival: d.pollsArrived}
	s.polls = append(s.polls, w)
	w.class.polls = append(w.class.polls, w)
	d.numPolls++
	d.activateClass(w.class)
}

// ClosePoll removes one waiting poll, because its time is over or its caller has gone.
func (d *Dispatcher) ClosePoll(session, number uint64) {
	if s := d.sessions[session]; s != nil {
		if p := s.findPoll(number); p != nil {
			d.removePoll(p)
		}
	}
}

// ClosePolls removes a session's polls up to a number. Such polls that arrive later are ignored (C1).
func (d *Dispatcher) ClosePolls(session, upTo uint64) {
	s := d.sessionFor(session)
	s.closedUpTo = max(s.closedUpTo, upTo)
	for _, p := range slices.Clone(s.polls) {
		if p.number <= upTo {
			d.removePoll(p)
		}
	}
}

// DropSession removes all polls of a session that is closing or lost. Its jobs stay with it
// until Ended, Commit, Rejected or Released names them.
func (d *Dispatcher) DropSession(id uint64) {
	s := d.sessions[id]
	if s == nil {
		return
	}
	for _, m := range s.memberships() {
		d.leaveClass(s, m)
	}
	s.dropped = true
	if s.numJobs == 0 {
		delete(d.sessions, id)
	}
}

// removePoll takes a poll out of its session and its class.
func (d *Dispatcher) removePoll(p *waitingPoll) {
	s, c := p.session, p.class
	isThis := func(other *waitingPoll) bool { return other == p }
	s.polls = slices.DeleteFunc(s.polls, isThis)
	c.polls = slices.DeleteFunc(c.polls, isThis)
	c.lastPolledAt = d.now
	d.numPolls--
}
