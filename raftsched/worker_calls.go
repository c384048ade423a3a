package raftsched

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/heddle-io/heddle/raftsched/fsm"
)

// OpenSession opens a session for a worker.
func (n *Node) OpenSession(ctx context.Context, w Worker) (session, epoch uint64, err error) {
	r, err := n.activeReign()
	if err != nil {
		return 0, 0, err
	}
	open := fsm.OpenSession{Worker: w.Name, Process: w.Process, Version: w.Version, Slots: int32(min(max(w.Slots, 0), math.MaxInt32)), At: w.At}
	res, err := r.commitOnLoop(ctx, open, func(l *loop, res *fsm.Result) {
		l.ensureSession(fsm.Session{ID: res.Session, Worker: w.Name, Process: w.Process})
	})
	if err != nil {
		return 0, 0, err
	}
	return res.Session, r.epoch.Load(), nil
}

// CloseSession ends a session whose worker stops. pollsClosed is its last poll;
// leases it still holds go back to the front of their queues, uncounted.
func (n *Node) CloseSession(ctx context.Context, session, pollsClosed uint64) error {
	r, err := n.activeReign()
	if err != nil {
		return err
	}
	closed := make(chan error, 1)
	// Once shut it is closed, whether or not the caller waits for that.
	if !r.post(func(l *loop) {
		s, err := l.findSession(session)
		if err != nil {
			if errors.Is(err, ErrUnknownSession) {
				err = nil
			}
			closed <- err
			return
		}
		l.stopGranting(s)
		l.failWaitingCalls(s)
		s.graceful = true
		r.proposer.propose(fsm.CloseSession{Session: session}, func(res *fsm.Result, err error) {
			r.post(func(l *loop) {
				if err != nil {
					l.commitFailed(err)
					return
				}
				l.finishGracefulClose(session, res)
				closed <- nil
			})
		})
	}) {
		return ErrNotLeader
	}
	select {
	case err := <-closed:
		return err
	case <-r.ctx.Done():
		return ErrNotLeader
	case <-ctx.Done():
		return ctx.Err()
	}
}

// CloseLost closes, as lost, the open sessions whose process id begins with
// prefix: their processes have certainly ended.
func (n *Node) CloseLost(ctx context.Context, prefix string) error {
	r, err := n.activeReign()
	if err != nil {
		return err
	}
	return r.callContext(ctx, func(l *loop) {
		var sessions []fsm.Session
		l.node.state.read(func(s *fsm.State) { sessions = s.Sessions() })
		for _, se := range sessions {
			if s := l.ensureSession(se); !s.closing && len(se.Process) >= len(prefix) && se.Process[:len(prefix)] == prefix {
				l.closeAsLost(s)
			}
		}
	})
}

// Poll waits for jobs: until one was granted, req.Wait is over, the poll was
// closed, or ctx ends. No jobs and no error: ask again.
func (n *Node) Poll(ctx context.Context, req PollRequest) ([]Grant, uint64, error) {
	r, err := n.activeReign()
	if err != nil {
		return nil, 0, err
	}
	if req.Poll == 0 || req.Max < 1 {
		return nil, 0, fmt.Errorf("poll %d for %d jobs: both must be at least 1", req.Poll, req.Max)
	}
	w := &waitingPoll{req: req, response: make(chan pollResponse, 1)}
	if !r.post(func(l *loop) { l.addPoll(w) }) {
		return nil, 0, ErrNotLeader
	}
	wait := time.NewTimer(req.Wait)
	defer wait.Stop()
	for {
		select {
		case a := <-w.response:
			return a.grants, a.epoch, a.err
		case <-wait.C:
			r.post(func(l *loop) { l.withdrawPoll(w, false) })
		case <-r.ctx.Done():
			return nil, 0, ErrNotLeader
		case <-ctx.Done():
			r.post(func(l *loop) { l.withdrawPoll(w, true) })
			return nil, 0, ctx.Err()
		}
	}
}

// Heartbeat takes in what a worker holds, renews its session, and waits up to
// hb.Wait, at most a third of the TTL, for commands.
func (n *Node) Heartbeat(ctx context.Context, hb Heartbeat) (Commands, error) {
	r, err := n.activeReign()
	if err != nil {
		return Commands{}, err
	}
	w := &waitingHeartbeat{response: make(chan heartbeatResponse, 1)}
	if !r.post(func(l *loop) { l.handleHeartbeat(&hb, w) }) {
		return Commands{}, ErrNotLeader
	}
	wait := time.NewTimer(min(hb.Wait, n.cfg.SessionTTL/3))
	defer wait.Stop()
	respondNow := func(l *loop) {
		if s := l.sessions[hb.Session]; s != nil && s.waitingHeartbeat == w {
			l.respondToHeartbeat(s)
		}
	}
	for {
		select {
		case a := <-w.response:
			return a.commands, a.err
		case <-wait.C:
			r.post(respondNow)
		case <-r.ctx.Done():
			return Commands{}, ErrNotLeader
		case <-ctx.Done():
			r.post(respondNow)
			return Commands{}, ctx.Err()
		}
	}
}

// Admit is the first check of a report: what the state says of the leases it
// names. The answers stand in the order of leases; a lease is set where it was
// admitted. Every lease is unknown while this node does not lead. One that was
// granted behind what this node has applied is stale only once the node has made sure
// that it leads, which takes a commit: a negative answer needs knowledge too (C2).
func (n *Node) Admit(session uint64, leases []HeldLease) ([]Admission, []fsm.Lease) {
	_, leading := n.Leader()
	admissions, found := make([]Admission, len(leases)), make([]fsm.Lease, len(leases))
	var beyondLog []int
	n.state.read(func(s *fsm.State) {
		for i, h := range leases {
			lease, ok := s.Lease(h.Job)
			switch {
			case ok && lease.ID == h.ID && lease.Session == session:
				admissions[i] = Unknown
				if leading {
					admissions[i], found[i] = Admitted, lease
				}
			case h.ID > s.Index():
				admissions[i], beyondLog = Unknown, append(beyondLog, i)
			default:
				admissions[i] = Stale
			}
		}
	})
	if len(beyondLog) > 0 && leading && n.confirmLeadership() {
		for _, i := range beyondLog {
			admissions[i] = Stale
		}
	}
	return admissions, found
}
