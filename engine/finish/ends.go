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
	found int64 // when the scheduler found it, by the database's clock in microseconds; 0: Ago tells
}

// lostEnd is the end that the scheduler found at now for a leased job. The
// attempt began with its lease.
func lostEnd(e raftsched.End, now int64) attemptEnd {
	end := attemptEnd{Report: model.Report{Job: e.Lease.Job, Lease: e.Lease.ID, Ran: -1}, found: now}
	if e.Lease.GrantedAt > 0 {
		end.Ran = time.Duration(max(now-e.Lease.GrantedAt, 0)) * time.Microsecond
	}
	if e.Reason == raftsched.EndTimeout {
		end.Ending, end.Error = model.EndTimeout, "the attempt overran its time limit, and its worker did not report it"
		return end
	}
	if e.Reason == raftsched.EndUnreported {
		end.Ending = model.EndLost
		end.Error = fmt.Sprintf("the job was handed out %d times in a row and never reported, last to the worker %q; look in that worker's log for polls or reports that failed", raftsched.Unreported, e.Worker)
		return end
	}
	end.Ending, end.Error = model.EndLost, "the worker was lost"
	if e.Worker != "" {
		end.Error = fmt.Sprintf("the worker %q was lost", e.Worker)
	}
	end.After = new(time.Duration) // the job is not to blame: it starts elsewhere at once
	return end
}

// decide applies the job's policy to the end of an attempt. The order of
// precedence is success, cancel, deadline, not retryable, retry (T5). now is
// the database's clock in microseconds; rnd in [0, 1) places the jitter.
func decide(f *model.Finish, e attemptEnd, j heldJob, now int64, rnd float64) {
	if e.Ending == model.EndReleased && j.overrun { // or it would take its place again, for ever
		e.Ending, e.Error = model.EndTimeout, "the attempt overran its time limit, and its handler had not returned when the worker stopped"
	}
	f.Batch, f.Flags = j.batch, j.flags
	f.Ending, f.Error, f.Ran, f.Ago = e.Ending, e.Error, e.Ran, e.Ago
	f.WillRetry, f.Delay, f.Wait = false, 0, 0 // an earlier try may have decided otherwise
	f.CutOff = e.CutOff || e.Ending == model.EndLost || e.Ending == model.EndTimeout
	if e.found != 0 {
		f.Ago = time.Duration(max(now-e.found, 0)) * time.Microsecond
	}
	switch {
	case ofFlow(&e, &j):
		decideFlow(f, &e, &j, rnd)
		return
	case e.Ending == model.EndSucceeded:
		f.Result, f.Then = e.Result, e.Then
		return
	case e.Ending == model.EndCancelled:
		return
	case j.told:
		f.Ending = model.EndCancelled
		return
	case e.Final:
		return
	}
	options := retry.Decode(j.opts)
	if e.Ending == model.EndReleased {
		f.WillRetry, f.Wait = true, options.Wait
		return
	}
	next := retry.Follow(retry.Unfinished{
		Counts: !e.Ending.Uncounted(), After: e.After, Error: e.Error, Before: int(j.attempt), Most: int(j.maxAttempts), Retry: options.Retry,
		Left: time.Duration(j.deadlineAt-now) * time.Microsecond, HasDeadline: j.deadlineAt != 0,
	}, rnd)
	f.WillRetry, f.Delay, f.Error = next.Again, next.Delay, next.Error
	if next.Again {
		f.Wait = options.Wait
	}
}
