package finish

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/retry"
	"github.com/heddle-io/heddle/internal/uid"
)

// ofFlow reports whether an end is that of a flow's round.
func ofFlow(e *attemptEnd, j *heldJob) bool {
	return j.flags&tables.FlagFlow != 0 || e.Round != nil || e.Ending == model.EndParked
}

// decideFlow is decide for a flow. Only its function ends it: panics and lost workers would leave
// its work half done, so it is tried again for as long as it takes. The store sees to cancels.
func decideFlow(f *model.Finish, e *attemptEnd, j *heldJob, rnd float64) {
	f.Round, f.WillRetry = e.Round, true
	switch {
	case e.Ending == model.EndSucceeded:
		f.WillRetry, f.Result = false, e.Result
	case e.Round != nil && (e.Final || e.Ending == model.EndCancelled):
		f.WillRetry = false
	case e.Ending == model.EndStored, e.Ending == model.EndParked, e.Ending == model.EndReleased:
	case e.After != nil && (e.Ending != model.EndLost || j.attempt == 0):
		f.Delay = max(*e.After-e.Ago, 0)
	default:
		if e.Ending == model.EndCancelled {
			f.Ending = model.EndFailed
		}
		f.Delay = flowDelay(j, rnd)
	}
	f.Stuck = f.Ending == model.EndFailed && e.Round == nil
	if f.Stuck {
		f.Undos = e.Undos
		f.Delay = min(f.Delay, longestStuckDelay-time.Duration(rnd*float64(time.Minute)))
	}
}

// longestStuckDelay bounds the delay of a stuck flow, so that a corrected release is noticed within minutes.
const longestStuckDelay = 3 * time.Minute

// flowDelay is that of the policy. It stops growing where the attempts of a job would be used up.
func flowDelay(j *heldJob, rnd float64) time.Duration {
	policy := retry.Decode(j.opts).Retry
	return retry.Delay(policy, min(int(j.attempt)+1, retry.Attempts(policy)), rnd)
}

// expireFlows wakes the flows whose timers are over, and stops those that have begun and are past
// their deadline. It returns the other jobs.
func (c *Completer) expireFlows(ctx context.Context, due []takeover.ExpiredJob) (rest []takeover.ExpiredJob, err error) {
	var timers []uid.Job
	for _, d := range due {
		if d.Flags&tables.FlagFlow == 0 {
			rest = append(rest, d)
			continue
		}
		_, _, leased := c.sched.LeaseOf(d.Job)
		switch {
		case d.Reason == retry.PastDeadline && (leased || d.Flags&tables.FlagBegun != 0):
			if err := c.cfg.StopOverdue(ctx, d.Job); err != nil {
				return nil, err
			}
			pace.Progress(ctx)
		case d.Flags&tables.FlagParked != 0:
			timers = append(timers, d.Job)
		default:
			rest = append(rest, d)
		}
	}
	if len(timers) > 0 {
		err = c.cfg.WakeFlows(ctx, timers)
	}
	return rest, err
}
