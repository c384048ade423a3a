package sdktest

import (
	"time"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/rules/retry"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// unfinished decides what becomes of a job whose attempt has not succeeded.
func (r *Run) unfinished(id dag.ID, end attempt.End) {
	j, e := r.jobs[id], r.e
	j.err, j.interrupted = end.Error, r.sim.Node(id).Cancelled
	j.mayHaveSent = j.mayHaveSent || saysMayHaveBeenDelivered(end.Error, end.Codes.List()...)
	if r.sim.Node(id).Cancelled || end.Ending == heddlev1.Ending_ENDING_CANCELLED {
		j.codes, j.endedEarly = end.Codes, true
		r.end(id, dag.Cancelled)
		return
	}
	if end.Ending == heddlev1.Ending_ENDING_SKIPPED {
		j.attempt++
		j.codes = end.Codes
		r.end(id, dag.Skipped)
		return
	}
	policy := j.spec.GetOptions().GetRetry()
	u := retry.Unfinished{
		Counts: end.Ending != heddlev1.Ending_ENDING_SNOOZED, Error: end.Error, Before: j.tries, Most: retry.Attempts(policy), Retry: policy,
		Left: j.deadline.Sub(e.now), HasDeadline: !j.deadline.IsZero(),
	}
	final := end.Ending == heddlev1.Ending_ENDING_FAILED_NO_RETRY
	if !u.Counts && end.Throttled != "" {
		due, failure := r.throttled(id, end)
		end.Delay = due.Sub(e.now)
		if failure != "" {
			u.Error, final = failure, true
		}
	}
	if end.Delay > 0 {
		u.After = &end.Delay
	}
	next := retry.Next{Error: u.Error}
	if !final {
		next = retry.Follow(u, 0.5)
	}
	if u.Counts || !next.Again {
		j.attempt, j.tries, j.refused = j.attempt+1, j.tries+1, 0
	}
	j.err = next.Error
	if !next.Again {
		j.codes = end.Codes
		if next.Overdue {
			j.codes = j.codes.With(errcode.Timeout)
		}
		r.end(id, dag.Failed)
		return
	}
	if !r.mayTryAgain(id) {
		r.end(id, dag.Cancelled)
		return
	}
	r.sim.Stop(id)
	switch {
	case u.Counts:
		r.postpone(&e.retries, id, next.Delay)
	case end.Declined():
		r.awaitNewerCode(id)
	default:
		r.postpone(&e.waiting, id, next.Delay)
	}
}

// mayTryAgain reports whether a job gets another attempt. One that was cancelled, stopped or replaced while it ran does not.
func (r *Run) mayTryAgain(id dag.ID) bool {
	n := r.sim.Node(id)
	return !n.Cancelled && !n.Stopped && !n.Replaced
}

// postpone queues the next attempt of a job after a backoff or a snooze.
func (r *Run) postpone(q *queue, id dag.ID, delay time.Duration) {
	j := r.jobs[id]
	j.notBefore = r.e.now.Add(delay)
	r.await(q, id, j.notBefore)
}

// await queues a job that is due anew, and lets its WaitTimeout count from then.
func (r *Run) await(q *queue, id dag.ID, due time.Time) {
	j := r.jobs[id]
	j.dueAt, j.endsWhenQueued = due, r.e.ends
	j.expires = j.deadline
	if wait := j.spec.GetOptions().GetWaitTimeout().AsDuration(); wait > 0 && !r.sim.Node(id).Begun && (j.expires.IsZero() || due.Add(wait).Before(j.expires)) {
		j.expires = due.Add(wait)
	}
	r.queue(q, id, due)
}

// expired fails a job that has not started within its time limits.
func (r *Run) expired(id dag.ID) bool {
	j := r.jobs[id]
	if j.expires.IsZero() || r.e.now.Before(j.expires) {
		return false
	}
	overdue := j.expires.Equal(j.deadline)
	j.err, j.codes = retry.Expired(overdue, j.full), errcode.Timeout
	if j.flow != nil && overdue { // as after a cancel, its messages start no other run
		for _, m := range j.flow.mail {
			m.start = nil
		}
	}
	r.end(id, dag.Failed)
	return true
}
