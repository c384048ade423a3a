package raftsched

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/heddle-io/heddle/raftsched/fsm"
)

// OpenSession opens a session for a worker.
func (n *Node) OpenSession(ctx context.Context, w Worker) (session, epoch uint64, err error) {
	r, err := n.activeReign()
	if err != nil {
		return 0, 0, err
	}
	open := fsm.OpenSession{Worker: w.Name, Process: w.Process, Version: fsm.WithTTL(w.Version, w.TTL.Microseconds()), Slots: int32(min(max(w.Slots, 0), math.MaxInt32)), At: w.At}
	res, err := r.commitOnLoop(ctx, open, func(l *loop, res *fsm.Result) {
		l.ensureSession(fsm.Session{ID: res.Session, Worker: w.Name, Process: w.Process, TTLMicros: w.TTL.Microseconds()})
	})
	if err != nil {
		return 0, 0, err
	}
	return res.Session, r.epoch.Load(), nil
}

// CloseSession ends the session of a worker that stops. pollsClosed is the number of its last poll. The jobs
// that it still has leased go back to the front of their queues, and their attempts do not count.
func (n *Node) CloseSession(ctx context.Context, session, pollsClosed uint64) error {
	r, err := n.activeReign()
	if err != nil {
		return err
	}
	closed := make(chan error, 1)
	// The close goes ahead even if the caller stops waiting for it.
	posted := r.post(func(l *loop) {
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
	})
	if !posted {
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

// CloseLost closes, as lost, the open sessions whose process id begins with prefix. The caller must know that
// those processes have ended.
func (n *Node) CloseLost(ctx context.Context, prefix string) error {
	r, err := n.activeReign()
	if err != nil {
		return err
	}
	return r.callContext(ctx, func(l *loop) {
		var sessions []fsm.Session
		l.node.state.read(func(s *fsm.State) { sessions = s.Sessions() })
		for _, se := range sessions {
			if s := l.ensureSession(se); !s.closing && strings.HasPrefix(se.Process, prefix) {
				l.closeAsLost(s)
			}
		}
	})
}

// Poll waits for jobs, and returns their grants and the epoch. It returns when a grant is committed, req.Wait
// is over, the worker has closed the poll, or ctx ends. If it returns neither grants nor an error, poll again.
func (n *Node) Poll(ctx context.Context, req PollRequest) ([]Grant, uint64, error) {
	r, err := n.activeReign()
	if err != nil {
		return nil, 0, err
	}
	if req.Poll == 0 || req.Max < 1 {
		return nil, 0, fmt.Errorf("the poll number is %d and the number of jobs requested is %d; both must be at least 1", req.Poll, req.Max)
	}
	w := &waitingPoll{req: req, response: make(chan pollResponse, 1)}
	if !r.post(func(l *loop) { l.addPoll(w) }) {
		return nil, 0, ErrNotLeader
	}
	const callerWaits, callerLeft = false, true
	wait := time.NewTimer(req.Wait)
	defer wait.Stop()
	for {
		select {
		case a := <-w.response:
			return a.grants, a.epoch, a.err
		case <-wait.C:
			r.post(func(l *loop) { l.withdrawPoll(w, callerWaits) })
		case <-r.ctx.Done():
			return nil, 0, ErrNotLeader
		case <-ctx.Done():
			r.post(func(l *loop) { l.withdrawPoll(w, callerLeft) })
			return nil, 0, ctx.Err()
		}
	}
}

// Heartbeat renews a session, and compares the leases that its worker names with the log. It then waits for
// commands, for hb.Wait but at most a third of Config.SessionTTL.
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

// Admit is the first check of a report. It returns an Admission for each of the leases, in the same order, and
// the full lease for each one that is admitted. A node that does not dispatch admits nothing.
//
// A lease whose number is beyond this node's log may have been granted by a successor. It is only called stale
// after a commit has proved that this node still leads (C2).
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
					admissions[i] = Admitted
					found[i] = lease
				}
			case h.ID > s.Index():
				admissions[i] = Unknown
				beyondLog = append(beyondLog, i)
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
