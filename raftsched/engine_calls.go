package raftsched

import (
	"context"
	"sync"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// A Mark names its reign in the upper bits: one of an older reign means nothing
// to this one.
const markBits = 40

func (r *reign) exportMark(m dispatch.Mark) Mark { return Mark(r.number<<markBits | uint64(m)) }

func (r *reign) importMark(m Mark) (dispatch.Mark, bool) {
	return dispatch.Mark(m & (1<<markBits - 1)), m != 0 && uint64(m)>>markBits == r.number
}

// Begin marks the start of a transaction of the leader whose outcome is handed
// in by Done, or given up by End. Call it before the transaction begins. It is
// 0 when this node does not dispatch.
func (n *Node) Begin() (m Mark) {
	r, err := n.activeReign()
	if err != nil {
		return 0
	}
	m, _ = queryLoop(context.Background(), r, func(l *loop) Mark { return r.exportMark(l.dispatcher.Begin()) })
	return m
}

// End gives up a mark under which nothing is handed in.
func (n *Node) End(m Mark) {
	if r := n.reign.Load(); r != nil {
		if k, ok := r.importMark(m); ok {
			r.post(func(l *loop) { l.dispatcher.End(k) })
		}
	}
}

// Done tells what a committed transaction changed. Call it before the reports
// in it are acknowledged, so that no heartbeat sent after the acknowledgement
// overtakes it. Ended leases of an older reign's transactions are facts too;
// its rows are only wake-ups.
func (n *Node) Done(d Done) {
	r := n.reign.Load()
	if r == nil {
		return
	}
	r.post(func(l *loop) {
		ended := make([]fsm.Lease, 0, len(d.Ended))
		for _, lease := range d.Ended {
			// Its session may have given it back meanwhile, and the job been
			// granted anew: then that lease keeps the job until it ends itself.
			a := l.running.Find(lease.Job)
			if a == nil || a.leaseID == lease.ID {
				ended = append(ended, lease)
			}
			l.releaseEnded(lease.Job, a, lease.ID)
		}
		mark, ok := r.importMark(d.Mark)
		ready := d.Ready
		if !ok || !l.clock.known {
			l.dispatcher.Hint(streamsOf(ready))
			ready = nil
		}
		if !ok {
			mark = l.dispatcher.Begin()
		}
		l.dispatcher.Commit(mark, ended, d.Gone, ready)
	})
}

// streamsOf of rows, each once where they stand together.
func streamsOf(rows []dispatch.Row) []dispatch.LanePriority {
	var out []dispatch.LanePriority
	for i := range rows {
		s := dispatch.LanePriority{Lane: rows[i].Lane, Priority: rows[i].Priority}
		if len(out) == 0 || out[len(out)-1] != s {
			out = append(out, s)
		}
	}
	return out
}

// Hint says that these streams got rows: a wake-up, never a row (C4). On a node
// that does not lead it does nothing.
func (n *Node) Hint(lanes []dispatch.LanePriority) {
	if r := n.reign.Load(); r != nil && len(lanes) > 0 {
		r.post(func(l *loop) { l.dispatcher.Hint(lanes) })
	}
}

// ClockBack tells of a reading of the database's clock, in microseconds, that is behind earlier
// ones. Rows that are dated by it would else seem due until the dispatcher's next read.
func (n *Node) ClockBack(micros int64) {
	if r := n.reign.Load(); r != nil {
		at := time.Now()
		r.post(func(l *loop) { l.clock.setBackTo(at, micros) })
	}
}

// Tell has the holders of these jobs told to cancel them. Jobs that are not
// leased are passed over.
func (n *Node) Tell(jobs []uid.Job) {
	if r := n.reign.Load(); r != nil && len(jobs) > 0 {
		r.post(func(l *loop) { l.requestCancels(jobs) })
	}
}

// Drain has a session's worker told to take no more jobs and to stop when its
// running ones have ended. False: this leader does not know the session.
func (n *Node) Drain(session uint64) (ok bool) {
	r, err := n.activeReign()
	if err != nil {
		return false
	}
	ok, err = queryLoop(r.ctx, r, func(l *loop) bool {
		s, err := l.findSession(session)
		if err != nil {
			return false
		}
		if s.drainCommand == 0 {
			s.lastCommand++
			s.drainCommand = s.lastCommand
			l.respondToHeartbeat(s)
		}
		return true
	})
	return ok && err == nil
}

// SetQueuePaused follows a queue's pause, after it was written.
func (n *Node) SetQueuePaused(queue string, paused bool) {
	if r := n.reign.Load(); r != nil {
		r.post(func(l *loop) { l.dispatcher.PauseQueue(queue, paused) })
	}
}

// SetWorkflowPaused follows a workflow's pause, after it was written.
func (n *Node) SetWorkflowPaused(id uid.Workflow, paused bool) {
	if r := n.reign.Load(); r != nil {
		r.post(func(l *loop) { l.dispatcher.PauseWorkflow(id, paused) })
	}
}

// HoldJob keeps a job from being granted while a command changes it, and tells
// its lease, if it has one: a leased job is the business of its holder. A job
// whose end is written is not leased any more. release must be called once,
// after the command's commit or failure; calls after that do nothing.
func (n *Node) HoldJob(ctx context.Context, id uid.Job) (release func(), leased []fsm.Lease, err error) {
	return n.excludeFromGrants(ctx, func(l *loop) dispatch.HoldID { return l.dispatcher.HoldJob(id) }, func(l *loop) []fsm.Lease {
		return l.runningLeases(func(yield func(fsm.Lease) bool) {
			l.node.state.read(func(s *fsm.State) {
				if lease, ok := s.Lease(id); ok {
					yield(lease)
				}
			})
		})
	})
}

// HoldWorkflow holds all jobs of a workflow, as HoldJob does one.
func (n *Node) HoldWorkflow(ctx context.Context, id uid.Workflow) (release func(), leased []fsm.Lease, err error) {
	return n.excludeFromGrants(ctx, func(l *loop) dispatch.HoldID { return l.dispatcher.HoldWorkflow(id) }, func(l *loop) []fsm.Lease {
		return l.runningLeases(func(yield func(fsm.Lease) bool) {
			l.node.state.read(func(s *fsm.State) {
				for lease := range s.Leases {
					if lease.Job.Workflow == id && !yield(lease) {
						return
					}
				}
			})
		})
	})
}

// runningLeases are the leases whose end is neither written nor under way back.
func (l *loop) runningLeases(leases func(func(fsm.Lease) bool)) (out []fsm.Lease) {
	for lease := range leases {
		if a := l.running.Find(lease.Job); a != nil && a.leaseID == lease.ID {
			out = append(out, lease)
		}
	}
	return out
}

// excludeFromGrants puts a hold, waits for the entry in flight, for it may grant what is
// held, and tells what is leased.
func (n *Node) excludeFromGrants(ctx context.Context, begin func(*loop) dispatch.HoldID, leased func(*loop) []fsm.Lease) (func(), []fsm.Lease, error) {
	r, err := n.activeReign()
	if err != nil || !r.ready.Load() {
		return func() {}, nil, ErrNotLeader
	}
	type answer struct {
		id     dispatch.HoldID
		leased []fsm.Lease
	}
	got := make(chan answer, 1)
	abandoned := make(chan struct{})
	if !r.post(func(l *loop) {
		id := begin(l)
		l.afterEntryInFlight(func() {
			select {
			case <-abandoned: // nobody waits any more
				l.dispatcher.ReleaseHold(id)
			default:
				got <- answer{id, leased(l)}
			}
		})
	}) {
		return func() {}, nil, ErrNotLeader
	}
	release := func(id dispatch.HoldID) func() {
		return sync.OnceFunc(func() { r.post(func(l *loop) { l.dispatcher.ReleaseHold(id) }) })
	}
	giveUp := func(err error) (func(), []fsm.Lease, error) {
		close(abandoned)
		// The answer may have crossed; then the hold is ended here.
		r.post(func(l *loop) {
			select {
			case a := <-got:
				l.dispatcher.ReleaseHold(a.id)
			default:
			}
		})
		return func() {}, nil, err
	}
	select {
	case a := <-got:
		return release(a.id), a.leased, nil
	case <-r.ctx.Done():
		return giveUp(ErrNotLeader)
	case <-ctx.Done():
		return giveUp(ctx.Err())
	}
}
