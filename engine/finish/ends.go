package finish

import (
	"fmt"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/retry"
	"github.com/heddle-io/heddle/raftsched"
)

// attemptEnd is how one attempt ended, before the job's policy has been applied: a
// worker's report, or what the scheduler found.
type attemptEnd struct {
	model.Report
	foundAt int64 // when the scheduler found it, by the database's clock in microseconds; 0: Ago tells
}

// unreportedEnd is the end that the scheduler found at now for a leased job. The
// attempt began with its lease.
func unreportedEnd(found raftsched.End, now int64) attemptEnd {
	end := attemptEnd{Report: model.Report{Job: found.Lease.Job, Lease: found.Lease.ID, Ran: -1}, foundAt: now}
	if found.Lease.GrantedAt > 0 {
		end.Ran = time.Duration(max(now-found.Lease.GrantedAt, 0)) * time.Microsecond
	}
	if found.Reason == raftsched.EndTimeout {
		end.Ending, end.Error = model.EndTimeout, "the attempt overran its time limit, and its worker did not report it"
		return end
	}
	if found.Reason == raftsched.EndUnreported {
		end.Ending = model.EndLost
		end.Error = fmt.Sprintf("the job was handed out %d times in a row and never reported, last to the worker %q; look in that worker's log for polls or reports that failed", raftsched.Unreported, found.Worker)
		return end
	}
	end.Ending, end.Error = model.EndLost, "the worker was lost"
	if found.Worker != "" {
		end.Error = fmt.Sprintf("the worker %q was lost", found.Worker)
	}
	end.After = new(time.Duration) // the job is not to blame: it starts elsewhere at once
	return end
}

// applyPolicy applies the job's policy to the end of an attempt. The order of
// precedence is success, cancel, deadline, not retryable, retry (T5). now is
// the database's clock in microseconds; rnd in [0, 1) places the jitter.
func applyPolicy(finish *model.Finish, end attemptEnd, job leasedJob, now int64, jitter float64) {
	if end.Ending == model.EndReleased && job.hasOverrun { // or it would take its place again, for ever
		end.Ending, end.Error = model.EndTimeout, "the attempt overran its time limit, and its handler had not returned when the worker stopped"
	}
	finish.Batch, finish.Flags = job.batch, job.flags
	finish.Ending, finish.Error, finish.Ran, finish.Ago = end.Ending, end.Error, end.Ran, end.Ago
	finish.WillRetry, finish.Delay, finish.Wait = false, 0, 0 // an earlier try may have decided otherwise
	finish.CutOff = end.CutOff || end.Ending == model.EndLost || end.Ending == model.EndTimeout
	if end.foundAt != 0 {
		finish.Ago = time.Duration(max(now-end.foundAt, 0)) * time.Microsecond
	}
	switch {
	case isFlowRound(&end, &job):
		applyFlowPolicy(finish, &end, &job, jitter)
		return
	case end.Ending == model.EndSucceeded:
		finish.Result, finish.Then = end.Result, end.Then
		return
	case end.Ending == model.EndCancelled:
		return
	case job.cancelRequested:
		finish.Ending = model.EndCancelled
		return
	case end.Final:
		return
	}
	options := retry.Decode(job.opts)
	if end.Ending == model.EndReleased {
		finish.WillRetry, finish.Wait = true, options.Wait
		return
	}
	next := retry.Follow(retry.Unfinished{
		Counts: !end.Ending.Uncounted(), After: end.After, Error: end.Error, Before: int(job.attempt), Most: int(job.maxAttempts), Retry: options.Retry,
		Left: time.Duration(job.deadlineAt-now) * time.Microsecond, HasDeadline: job.deadlineAt != 0,
	}, jitter)
	finish.WillRetry, finish.Delay, finish.Error = next.Again, next.Delay, next.Error
	if next.Again {
		finish.Wait = options.Wait
	}
}
