package raftsched

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/raftsched/fsm"
)

// A worker may name a lease or a command whose number is beyond all that this leader
// knows. There are two causes. The leader was deposed and has not noticed (C2). Or the
// number is from another history of the log, which was restored, lost its end in a
// failover or began anew (C16). Numbers cannot tell the two apart. A commit can: only the
// true leader gets an entry committed, and the true leader knows all numbers of its history.

// confirmTime bounds how long a report waits for such a commit.
const confirmTime = 2 * time.Second

// confirms reports whether this node was still the leader at some moment of the call.
func (n *Node) confirms() bool {
	r, err := n.current()
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(r.ctx, confirmTime)
	defer cancel()
	res, err := r.commitContext(ctx, &fsm.Schedule{Epoch: r.epoch.Load()})
	return err == nil && !res.Refused
}

// confirm runs then on the loop if this node was still the leader at some moment after the
// call. A session has one confirmation under way at most; its next heartbeat asks again.
func (l *loop) confirm(s *session, then func()) {
	if s.confirming {
		return
	}
	s.confirming = true
	l.r.proposer.propose(&fsm.Schedule{Epoch: l.r.epoch.Load()}, func(res *fsm.Result, err error) {
		l.r.put(func(l *loop) {
			s.confirming = false
			if err != nil {
				l.failed(err)
			} else if !res.Refused {
				then()
			}
		})
	})
}

// disown tells a worker that leases of another history are lost.
func (l *loop) disown(s *session, leases []HeldLease) {
	l.cfg.Logger.Warn("a worker holds jobs that the log does not know: the database was restored, or has lost its last moments", "worker", s.worker, "jobs", len(leases))
	for _, h := range leases {
		s.number++
		s.lost[h] = s.number
	}
	l.answerBeat(s)
}

// renumber lets the commands of a session continue above a number of another history. The
// worker would take them for ones that it has carried out.
func (l *loop) renumber(s *session, seen uint64) {
	s.number, s.astray = max(s.number, seen)+1, false
	s.issued = max(s.issued, seen)
	for h := range s.cancels {
		s.cancels[h] = s.number
	}
	for h := range s.lost {
		s.lost[h] = s.number
	}
	if s.drain != 0 {
		s.drain = s.number
	}
	l.answerBeat(s)
}
