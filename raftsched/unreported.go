package raftsched

import (
	"time"

	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// Unreported is how often in a row a job may be handed to workers that neither hold nor
	// report it afterwards. Until then, the leader assumes that the answer to a poll was lost.
	Unreported = 5
	// maxUnreportedJobs bounds for how many jobs a leader keeps count.
	maxUnreportedJobs = 100_000
)

// unreportedCount counts that for one job.
type unreportedCount struct {
	times          int
	turn           int32     // of the row; any other end of an attempt leaves it behind
	lease          uint64    // the last one that was counted
	endRequestedAt time.Time // when the sink was asked to end that lease; zero: it was taken back
}

// handleUndelivered deals with leases that a worker was sent and does not hold. They go back
// uncounted, unless that happens again and again: then the attempt counts as lost.
func (l *loop) handleUndelivered(leases []HeldLease) {
	var ends []End
	for _, h := range leases {
		a := l.running.Find(h.Job)
		if a == nil || a.leaseID != h.ID {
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
			u.endRequestedAt, u.turn = l.now, a.turn+1 // the count goes on in the next attempt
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
