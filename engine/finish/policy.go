package finish

import (
	"fmt"
	"math"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/rules/retry"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// attemptEnd is how one attempt ended, before the job's policy has been applied: a
// worker's report, or what the scheduler found.
type attemptEnd struct {
	model.Report
	// foundAt is when the scheduler found the end, in microseconds by the database's clock. It is 0 for a worker's
	// report, which has Ago instead.
	foundAt int64
	// silence is how long a lost worker had been silent at foundAt.
	silence time.Duration
}

// unreportedEnd describes an attempt that the scheduler has found at now to be lost or past its time limit. The
// attempt is taken to have begun with its lease.
func unreportedEnd(found raftsched.End, now int64) attemptEnd {
	end := attemptEnd{Report: model.Report{Job: found.Lease.Job, Lease: found.Lease.ID, Ran: -1}, foundAt: now}
	if found.Lease.GrantedAt > 0 {
		end.Ran = time.Duration(max(now-found.Lease.GrantedAt, 0)) * time.Microsecond
	}
	if found.Reason == raftsched.EndTimeout {
		end.Ending, end.Error = model.EndTimeout, "the attempt overran its time limit, and its worker did not report it"
		return end
	}
	end.ErrorCodes = errcode.Lost
	if found.Reason == raftsched.EndUnreported {
		end.Ending = model.EndLost
		end.Error = fmt.Sprintf("the job was dispatched %d times in a row and never reported, "+
			"last to the worker %q; look in that worker's log for polls or reports that failed", raftsched.Unreported, found.Worker)
		return end
	}
	end.Ending, end.Error = model.EndLost, errtext.LostWorker(found.Worker)
	end.silence = found.Silence
	end.RetryDelay = new(time.Duration) // the job is not to blame, so its retry policy does not delay it
	return end
}

// delayAfterLoss applies dispatch.DelayAfterLoss to a job that will be retried after its worker was lost.
func delayAfterLoss(finish *model.Finish, end *attemptEnd, job *leasedJob, now int64, jitter float64) {
	if end.Ending != model.EndLost || !finish.WillRetry {
		return
	}
	lost := dispatch.LostAttempt{
		EarlierLosses:   job.losses,
		AllowedAttempts: retry.Attempts(retry.Decode(job.opts).Retry),
		Ran:             end.Ran - end.silence,
	}
	if isFlowRound(end, job) {
		lost.AllowedAttempts = math.MaxInt
	}
	delay, replacesIsolation := dispatch.DelayAfterLoss(lost, jitter)
	if job.deadlineAt != 0 { // the delay must leave time for another attempt
		left := time.Duration(job.deadlineAt-now) * time.Microsecond
		delay = min(delay, time.Duration(jitter*float64(left/2)))
	}
	finish.Delay = max(finish.Delay, delay)
	finish.DelayReplacesIsolation = replacesIsolation
}

// applyPolicy decides by the job's retry policy what follows the end of an attempt, and sets that in finish. The
// order of precedence is success, cancel, deadline, not retryable, retry (T5). now is the time of the database in
// microseconds. jitter is a random number in [0, 1).
func applyPolicy(finish *model.Finish, end attemptEnd, job leasedJob, now int64, jitter float64) {
	// A job that is given back does not use up an attempt. One whose handler hangs would then block others again after
	// each restart of its worker.
	if end.Ending == model.EndReleased && job.hasOverrun {
		end.Ending, end.Error = model.EndTimeout, "the attempt overran its time limit, and its handler had not returned when the worker stopped"
	}
	finish.Batch = job.batch
	finish.Flags = job.flags
	finish.Ending = end.Ending
	finish.Error = end.Error
	finish.ErrorCodes = end.ErrorCodes
	if end.Ending == model.EndTimeout {
		finish.ErrorCodes = end.ErrorCodes.With(errcode.Timeout)
	}
	finish.Ran = end.Ran
	finish.Ago = end.Ago
	// If a flush has failed, this is the second call for finish, and the first may have decided on a retry.
	finish.WillRetry = false
	finish.Delay = 0
	finish.DelayReplacesIsolation = false
	finish.WaitTimeout = 0
	finish.CutOff = end.CutOff || end.Ending == model.EndLost || end.Ending == model.EndTimeout
	if end.foundAt != 0 {
		finish.Ago = time.Duration(max(now-end.foundAt, 0)) * time.Microsecond
	}
	switch {
	case isFlowRound(&end, &job):
		applyFlowPolicy(finish, &end, &job, jitter)
		delayAfterLoss(finish, &end, &job, now, jitter)
		return
	case end.Ending == model.EndSucceeded:
		finish.Result, finish.Then = end.Result, end.Then
		return
	case end.Ending == model.EndCancelled:
		return
	case job.cancelRequested:
		finish.Ending = model.EndCancelled
		return
	case end.Final, end.Ending == model.EndSkipped:
		return
	}
	options := retry.Decode(job.opts)
	if end.Ending == model.EndReleased && end.CutOff && retry.FailsIfInterrupted(options.Retry) {
		finish.Ending = model.EndFailed
		finish.Error = retry.InterruptedText + ": " + end.Error
		return
	}
	if end.Ending == model.EndReleased {
		finish.WillRetry, finish.WaitTimeout = true, options.Wait
		return
	}
	next := retry.Follow(retry.Unfinished{
		Counts: !end.Ending.Uncounted(), After: end.RetryDelay, Error: end.Error, Before: int(job.attempt), Most: int(job.maxAttempts), Retry: options.Retry,
		Left: time.Duration(job.deadlineAt-now) * time.Microsecond, HasDeadline: job.deadlineAt != 0,
	}, jitter)
	finish.WillRetry = next.Again
	finish.Delay = next.Delay
	finish.Error = next.Error
	if next.Overdue {
		finish.ErrorCodes = end.ErrorCodes.With(errcode.Timeout)
	}
	if next.Again {
		finish.WaitTimeout = options.Wait
	}
	delayAfterLoss(finish, &end, &job, now, jitter)
}
