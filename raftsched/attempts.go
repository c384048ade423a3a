package raftsched

import (
	"time"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// attempt is a lease and what only its leader needs to know of it.
type attempt struct {
	leaseID  uint64
	session  uint64
	turn     int32
	route    int32 // 0: unknown
	ordinal  uint32
	overdue  bool  // the sink was asked to end it
	deadline int64 // microseconds of the database clock; 0: none
}

// trackAttempt, stop: every lease enters and leaves running here.
func (l *loop) trackAttempt(job uid.Job, a attempt) {
	p := l.running.At(job)
	if p.leaseID != 0 {
		l.decrementCounts(p)
	}
	*p = a
	l.runningByRoute[a.route]++
	if a.deadline != 0 {
		l.runningWithDeadline++
	}
}

func (l *loop) untrackAttempt(job uid.Job) {
	if a, ok := l.running.Take(job); ok {
		l.decrementCounts(&a)
	}
}

func (l *loop) decrementCounts(a *attempt) {
	l.runningByRoute[a.route]--
	if l.runningByRoute[a.route] == 0 {
		delete(l.runningByRoute, a.route)
	}
	if a.deadline != 0 {
		l.runningWithDeadline--
	}
}

// attemptDeadline of an attempt, by which its holder should have reported: its own
// timeout or the end of all attempts, and the grace.
func (l *loop) attemptDeadline(row *dispatch.Row, startMicros int64) int64 {
	if row.Flags&l.cfg.Untimed != 0 {
		return 0
	}
	end := row.DeadlineAt
	if l.cfg.TimeoutOf != nil && len(row.Opts) > 0 {
		if t := l.cfg.TimeoutOf(row.Opts); t > 0 {
			if own := startMicros + t.Microseconds(); end == 0 || own < end {
				end = own
			}
		}
	}
	if end == 0 {
		return 0
	}
	return end + l.cfg.SilentGrace.Microseconds()
}

// endOverdueAttempts ends the attempts whose holders should have reported long ago.
func (l *loop) endOverdueAttempts() time.Time {
	if l.runningWithDeadline == 0 {
		return time.Time{}
	}
	if l.now.Before(l.nextOverdueCheck) {
		return l.nextOverdueCheck
	}
	var ends []End
	now := l.clock.now()
	for job, a := range l.running.All() {
		if a.deadline != 0 && a.deadline <= now {
			a.deadline, a.overdue = now+endRetryInterval.Microseconds(), true
			ends = append(ends, l.endOf(job, a, EndTimeout))
		}
	}
	l.sendToSink(ends)
	l.nextOverdueCheck = l.now.Add(max(overdueCheckInterval, time.Duration(l.running.Len())*20*time.Microsecond))
	return l.nextOverdueCheck
}

func (l *loop) endOf(job uid.Job, a *attempt, why EndReason) End {
	e := End{Reason: why, Lease: fsm.Lease{Job: job, ID: a.leaseID, Session: a.session, Turn: a.turn}}
	l.node.state.read(func(s *fsm.State) {
		if lease, ok := s.Lease(job); ok && lease.ID == a.leaseID {
			e.Lease = lease
		}
	})
	if s := l.sessions[a.session]; s != nil {
		e.Worker = s.worker
	}
	return e
}

func (l *loop) sendToSink(ends []End) {
	if len(ends) > 0 {
		l.reign.spawn(func() { l.node.sink.End(ends) })
	}
}
