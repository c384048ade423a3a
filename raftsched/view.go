package raftsched

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// SessionInfo describes a session for people.
type SessionInfo struct {
	ID      uint64
	Worker  string
	Process string
	Version string
	// Capacity is how many jobs the worker runs at once, or 0 if that is not known.
	Capacity int
	// OpenedAt is in microseconds of the database's clock, or 0 if it is not known.
	OpenedAt int64
	// Closing is set if the session is ending, such as while the attempts of a lost one are being written.
	Closing bool
	Leases  int

	// Only the leader knows the remaining fields.

	// Queues and Kinds are those of the newest poll.
	Queues []string
	Kinds  []string
	// Slots is how many jobs the waiting polls ask for, and Rounds how many rounds of flows. A poll for both counts in both.
	Slots, Rounds int
	// HeartbeatAge is the time since the last heartbeat. It is negative if this leader has had none.
	HeartbeatAge time.Duration
	// Draining is set if the worker was asked to take no more jobs.
	Draining bool
}

// Sessions returns all sessions, ordered by id. A node that does not lead knows only what the log says of
// them.
func (n *Node) Sessions() []SessionInfo {
	var out []SessionInfo
	n.state.read(func(s *fsm.State) {
		for _, se := range s.Sessions() {
			out = append(out, SessionInfo{
				ID: se.ID, Worker: se.Worker, Process: se.Process, Version: se.Version, Capacity: int(se.Slots), OpenedAt: se.OpenedAt,
				Closing: se.Closing, Leases: se.Leases, HeartbeatAge: -1,
			})
		}
	})
	r, err := n.activeReign()
	if err != nil {
		return out
	}
	// The loop gets a copy, because it may still write to it after queryLoop has given up.
	known := slices.Clone(out)
	described, err := queryLoop(r.ctx, r, func(l *loop) []SessionInfo {
		for i := range known {
			if s := l.sessions[known[i].ID]; s != nil {
				s.describe(&known[i], l.now)
			}
		}
		return known
	})
	if err != nil {
		return out
	}
	return described
}

// describe adds to info what only the leader knows.
func (s *session) describe(info *SessionInfo, now time.Time) {
	info.Closing = info.Closing || s.closing
	info.Queues, info.Kinds = slices.Clone(s.queues), slices.Clone(s.kinds)
	for _, w := range s.polls {
		if w.req.Only != dispatch.PollForRounds {
			info.Slots += w.req.Max
		}
		if w.req.Only != dispatch.PollForJobs {
			info.Rounds += w.req.Max
		}
	}
	info.Draining = s.drainCommand != 0
	if !s.lastHeartbeat.IsZero() {
		info.HeartbeatAge = now.Sub(s.lastHeartbeat)
	}
}

// Leased returns the leases of a workflow's jobs, ordered by node number.
func (n *Node) Leased(id uid.Workflow) (out []fsm.Lease) {
	n.state.read(func(s *fsm.State) {
		for l := range s.Leases {
			if l.Job.Workflow == id {
				out = append(out, l)
			}
		}
	})
	slices.SortFunc(out, func(a, b fsm.Lease) int { return cmp.Compare(a.Job.Node, b.Job.Node) })
	return out
}

// LeaseOf returns the lease of a job, and the name of the worker that has it.
func (n *Node) LeaseOf(job uid.Job) (l fsm.Lease, worker string, ok bool) {
	n.state.read(func(s *fsm.State) {
		l, ok = s.Lease(job)
		if ok {
			se, _ := s.Session(l.Session)
			worker = se.Worker
		}
	})
	return l, worker, ok
}

// Running counts the leases by route. Those whose route is not known count under 0. It returns nil on a node
// that does not lead.
func (n *Node) Running() map[int32]int {
	r, err := n.activeReign()
	if err != nil {
		return nil
	}
	counts, _ := queryLoop(r.ctx, r, func(l *loop) map[int32]int { return maps.Clone(l.runningByRoute) })
	return counts
}

// Served reports whether a worker serves a route, and whether one with a free slot is waiting. Both are false
// on a node that does not lead.
func (n *Node) Served(route int32) (worker, freeSlot bool) {
	r, err := n.activeReign()
	if err != nil {
		return false, false
	}
	type served struct{ worker, free bool }
	s, _ := queryLoop(r.ctx, r, func(l *loop) served {
		worker, free := l.dispatcher.WorkersFor(route)
		return served{worker, free}
	})
	return s.worker, s.free
}
