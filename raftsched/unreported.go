package raftsched

import (
	"time"

	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// Unreported is how often in a row a job may be handed to workers that neither hold nor
	// report it afterwards. Until then, the leader assumes that the answer to a poll was lost.
	Unreported = 5
	// unreportedKept bounds for how many jobs a leader keeps count.
	unreportedKept = 100_000
)

// unreported counts that for one job.
type unreported struct {
	times int
	turn  int32     // of the row; any other end of an attempt leaves it behind
	lease uint64    // the last one that was counted
	asked time.Time // when the sink was asked to end that lease; zero: it was taken back
}

// missing deals with leases that a worker was sent and does not hold. They go back
// uncounted, unless that happens again and again: then the attempt counts as lost.
func (l *loop) missing(leases []HeldLease) {
	var ends []End
	for _, h := range leases {
		a := l.running.Find(h.Job)
		if a == nil || a.id != h.ID {
			continue
		}
		u := l.unreported[h.Job]
		if u.lease != h.ID {
			if u.turn != a.turn {
				u.times = 0
			}
			u = unreported{times: u.times + 1, turn: a.turn, lease: h.ID}
		}
		if u.times < Unreported {
			l.takeBackLease(h.Job, h.ID)
		} else if u.asked.IsZero() || l.now.Sub(u.asked) >= againAfter {
			u.asked, u.turn = l.now, a.turn+1 // the count goes on in the next attempt
			ends = append(ends, l.endOf(h.Job, a, EndUnreported))
		}
		l.keepCount(h.Job, u)
	}
	if len(ends) > 0 {
		l.cfg.Logger.Warn("a worker takes jobs and does not report them", "worker", ends[0].Worker, "jobs", len(ends), "job", ends[0].Lease.Job.String())
		l.tellSink(ends)
	}
}

func (l *loop) keepCount(job uid.Job, u unreported) {
	if l.unreported == nil || len(l.unreported) >= unreportedKept {
		l.unreported = map[uid.Job]unreported{}
	}
	l.unreported[job] = u
}
