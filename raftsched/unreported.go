package raftsched

import (
	"time"

	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// Unreported is how often in a row a job may be handed to workers that neither hold nor
	// report it afterwards. Until then, the leader assumes that the answer to a poll was lost.
	Unreported = 5
	// maxUnreportedJobs is for how many jobs a leader keeps a count. Beyond that, it forgets all counts.
	maxUnreportedJobs = 100_000
)

// unreportedCount says how many grants of one job have gone missing in a row.
type unreportedCount struct {
	times          int
	turn           int32     // the turn for which the count is valid; a report raises the row's turn, and so resets it
	lease          uint64    // the last lease that was counted, so that further heartbeats do not count it again
	endRequestedAt time.Time // when the sink was asked to end that lease; zero if it was taken back
}

// handleUndelivered deals with leases that were sent to a worker which does not have them. They are taken back
// without counting an attempt. If that keeps happening to a job, the attempt counts as lost, or the job would
// be granted for ever (I7).
func (l *loop) handleUndelivered(leases []HeldLease) {
	var ends []End
	for _, h := range leases {
		a := l.runningAttempt(h.Job, h.ID)
		if a == nil {
			continue
		}
		u := l.unreported[h.Job]
		if u.lease != h.ID {
			if u.turn != a.turn {
				u.times = 0
			}
			u = unreportedCount{times: u.times + 1, turn: a.turn, lease: h.ID}
		}
		if u.times < Unreported {
			l.takeBackLease(h.Job, h.ID)
		} else if u.endRequestedAt.IsZero() || l.now.Sub(u.endRequestedAt) >= endRetryInterval {
			u.endRequestedAt = l.now
			u.turn = a.turn + 1 // the count continues in the next attempt
			ends = append(ends, l.endOf(h.Job, a, EndUnreported))
		}
		l.storeUnreported(h.Job, u)
	}
	if len(ends) > 0 {
		l.cfg.Logger.Warn("a worker takes jobs and does not report them", "worker", ends[0].Worker, "jobs", len(ends), "job", ends[0].Lease.Job.String())
		l.sendToSink(ends)
	}
}

func (l *loop) storeUnreported(job uid.Job, u unreportedCount) {
	if l.unreported == nil || len(l.unreported) >= maxUnreportedJobs {
		l.unreported = map[uid.Job]unreportedCount{}
	}
	l.unreported[job] = u
}
