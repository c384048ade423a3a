package dispatch

import (
	"strings"

	"github.com/heddle-io/heddle/internal/uid"
)

// A worker keeps the calls of the flows that it has run, and perhaps their functions, and the engine reads their states
// ahead for it. So the next round is cheapest there.
// That only decides which of the waiting polls gets a job, never which job is next, or when.

const (
	// flowKindPrefix begins the kinds of flows.
	flowKindPrefix = "flow:"
	// maxRecentFlows bounds each map of lastSessions.
	maxRecentFlows = 32_768
)

// lastSessions remembers which session has had the last round of a flow. When recent is full, it replaces older.
type lastSessions struct {
	recent, older map[uid.Job]uint64
}

func (l *lastSessions) put(flow uid.Job, session uint64) {
	if l.recent == nil || len(l.recent) >= maxRecentFlows {
		l.older = l.recent
		l.recent = map[uid.Job]uint64{}
	}
	l.recent[flow] = session
}

func (l *lastSessions) find(flow uid.Job) (session uint64, found bool) {
	session, found = l.recent[flow]
	if !found {
		session, found = l.older[flow]
	}
	return session, found
}

// hasAffinity reports whether a job is a flow that should stay with its worker. A flow whose last
// attempt has failed should not, because that may be the fault of the worker or of its release.
func hasAffinity(row *Row, r *route) bool {
	return row.Attempt == 0 && strings.HasPrefix(r.Kind, flowKindPrefix)
}

// choosePoll returns the poll that gets the first job of a stream, with the stream's queue in the class of that poll. These
// are next and its queue, unless the job is a flow whose last session has room in a poll, and would also get this job next.
func (d *Dispatcher) choosePoll(s *stream, sizeBytes int, next *waitingPoll, queueOfNext *classQueue) (*waitingPoll, *classQueue) {
	row := &s.window.front().job.row
	if !hasAffinity(row, s.route) {
		return next, queueOfNext
	}
	id, found := d.lastSessions.find(row.Job)
	if last := d.sessions[id]; found && last != nil && last != next.session {
		if p := last.pollWithRoom(s.route, sizeBytes); p != nil {
			if cq, picked := d.pickStream(p.class); picked == s {
				d.lastSessions.put(row.Job, id)
				return p, cq
			}
		}
	}
	d.lastSessions.put(row.Job, next.session.id)
	return next, queueOfNext
}

// pollWithRoom returns the session's oldest poll that can take another job of this route and size, or nil.
func (s *session) pollWithRoom(r *route, sizeBytes int) *waitingPoll {
	for _, p := range s.polls {
		if p.matchedJobs < p.maxJobs && p.matchedBytes+sizeBytes <= maxPollBytes && p.class.serves(r) && !s.isHeldBack() {
			return p
		}
	}
	return nil
}
