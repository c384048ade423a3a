package finish

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/rules/retry"
	"github.com/heddle-io/heddle/internal/uid"
)

// isFlowRound reports whether an end is that of a flow's round.
func isFlowRound(e *attemptEnd, j *leasedJob) bool {
	return j.flags&tables.FlagFlow != 0 || e.Round != nil || e.Ending == model.EndParked
}

// applyFlowPolicy is the part of applyPolicy for flows. Only its own function ends a flow. If panics or lost workers
// could end it, its work would stay half done, so such rounds are retried without a limit. The store applies
// cancels.
func applyFlowPolicy(finish *model.Finish, end *attemptEnd, job *leasedJob, jitter float64) {
	finish.Round, finish.WillRetry = end.Round, true
	switch {
	case end.Ending == model.EndSucceeded:
		finish.WillRetry, finish.Result = false, end.Result
	case end.Round != nil && (end.Final || end.Ending == model.EndCancelled):
		finish.WillRetry = false
	case end.Ending == model.EndStored, end.Ending == model.EndParked, end.Ending == model.EndReleased:
		// Nothing has failed, so there is no delay.
	case end.RetryDelay != nil && (end.Ending != model.EndLost || job.attempt == 0):
		finish.Delay = max(*end.RetryDelay-end.Ago, 0)
	case end.StepTries > 0 && end.Round != nil:
		finish.Delay = max(retry.Delay(retry.Decode(job.opts).Retry, int(end.StepTries), jitter)-end.Ago, 0)
	default:
		if end.Ending == model.EndCancelled || end.Ending == model.EndSkipped {
			finish.Ending = model.EndFailed
		}
		finish.Delay = flowDelay(job, jitter)
	}
	finish.Stuck = finish.Ending == model.EndFailed && end.Round == nil
	if finish.Stuck {
		finish.Undos = end.Undos
		finish.Delay = min(finish.Delay, maxStuckDelay-time.Duration(jitter*float64(time.Minute)))
	}
}

// maxStuckDelay bounds the delay of a stuck flow, so that a corrected release is noticed within minutes.
const maxStuckDelay = 3 * time.Minute

// flowDelay returns the delay before a flow's next attempt, by its retry policy. The delay stops growing at the
// attempt that would be the last one of a job.
func flowDelay(j *leasedJob, jitter float64) time.Duration {
	policy := retry.Decode(j.opts).Retry
	return retry.Delay(policy, min(int(j.attempt)+1, retry.Attempts(policy)), jitter)
}

// expireFlows wakes the flows whose timers are over, and stops those that have begun and are past
// their deadline. It returns the other jobs.
func (c *Completer) expireFlows(ctx context.Context, expired []takeover.ExpiredJob) (rest []takeover.ExpiredJob, err error) {
	var toWake []uid.Job
	for _, job := range expired {
		if job.Flags&tables.FlagFlow == 0 {
			rest = append(rest, job)
			continue
		}
		_, _, leased := c.sched.LeaseOf(job.Job)
		switch {
		case job.Overdue && (leased || job.Flags&tables.FlagBegun != 0):
			if err := c.cfg.StopOverdue(ctx, job.Job); err != nil {
				return nil, err
			}
			pace.Progress(ctx)
		case job.Flags&tables.FlagParked != 0:
			toWake = append(toWake, job.Job)
		default:
			rest = append(rest, job)
		}
	}
	if len(toWake) > 0 {
		err = c.cfg.WakeFlows(ctx, toWake)
	}
	return rest, err
}
