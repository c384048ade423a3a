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

// confirmTimeout is how long a report waits for such a commit.
const confirmTimeout = 2 * time.Second

// confirmLeadership commits an empty entry. It reports whether that has succeeded, which proves that this node
// was the leader at some moment during the call.
func (n *Node) confirmLeadership() bool {
	r, err := n.activeReign()
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(r.ctx, confirmTimeout)
	defer cancel()
	res, err := r.commitContext(ctx, &fsm.Schedule{Epoch: r.epoch.Load()})
	return err == nil && !res.Refused
}

// afterLeadershipConfirmed proposes an empty entry, and calls then on the loop if it is committed. It does
// nothing if the session already waits for such an entry; the next heartbeat asks again.
func (l *loop) afterLeadershipConfirmed(s *session, then func()) {
	if s.confirming {
		return
	}
	s.confirming = true
	l.reign.proposer.propose(&fsm.Schedule{Epoch: l.reign.epoch.Load()}, func(res *fsm.Result, err error) {
		l.reign.post(func(l *loop) {
			s.confirming = false
			if err != nil {
				l.commitFailed(err)
			} else if !res.Refused {
				then()
			}
		})
	})
}

// declareLeasesLost tells a worker that its leases of another history are lost.
func (l *loop) declareLeasesLost(s *session, leases []HeldLease) {
	l.cfg.Logger.Warn("a worker holds jobs that are not in the scheduler log: the database was restored, or lost its most recent commits", "worker", s.worker, "jobs", len(leases))
	for _, h := range leases {
		s.lostLeases[h] = s.nextCommand()
	}
	l.respondToHeartbeat(s)
}

// renumberCommands moves the commands of a session above seen, a number that its worker has from another
// history. The worker would otherwise ignore them as commands that it has already carried out.
func (l *loop) renumberCommands(s *session, seen uint64) {
	s.lastCommand = max(s.lastCommand, seen) + 1
	s.needsRenumbering = false
	s.maxSentCommand = max(s.maxSentCommand, seen)
	for h := range s.cancels {
		s.cancels[h] = s.lastCommand
	}
	for h := range s.lostLeases {
		s.lostLeases[h] = s.lastCommand
	}
	if s.drainCommand != 0 {
		s.drainCommand = s.lastCommand
	}
	l.respondToHeartbeat(s)
}
