package finish

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/rules/retry"
	"github.com/heddle-io/heddle/internal/rules/target"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	// expiryPageSize is how many expired jobs one query reads.
	expiryPageSize = 1000
	// deadlineGrace is how long the leader waits for the worker's own report after the deadline of a running job.
	deadlineGrace = 10 * time.Second
)

// Expire ends the waits and sleeps whose time is over, and fails the jobs that have waited too long in their queue
// or are past their deadline. It returns when it should be called again, or zero.
//
// A leased job is no longer waiting, although its row does not show that. Expire ends its attempt only if the
// deadline is over and the worker has not reported it.
func (c *Completer) Expire(ctx context.Context, cursor *pace.DueCursor) (next time.Time, err error) {
	// Jobs that are leased, or whose end was refused, stay expired and are read again with every page.
	stillExpired := 0
	for {
		limit := expiryPageSize + 2*stillExpired // the doubling keeps the number of pages small
		expired, next, err := c.cfg.Store.Expired(ctx, cursor, limit)
		if err != nil {
			return time.Time{}, err
		}
		if err := c.examineRunWaits(ctx, expired); err != nil {
			return time.Time{}, err
		}
		rest, err := c.expireFlows(ctx, expired)
		if err != nil {
			return time.Time{}, err
		}
		toEnd, leased, release, err := c.holdExpired(ctx, rest)
		if err != nil {
			return time.Time{}, err
		}
		refused := 0
		if len(toEnd) > 0 {
			refused, err = c.writeExpired(ctx, toEnd)
		}
		release()
		if err == nil {
			err = c.endOverdue(ctx, leased)
		}
		if err != nil || len(expired) < limit {
			return next, err
		}
		stillExpired = len(leased) + refused
		pace.Progress(ctx)
	}
}

// examineRunWaits lets expired waits for other runs end with their targets, if those have ended. Otherwise a wait could
// fail only because its delivery was late. The expiry of such a wait then finds no open job, and changes nothing.
func (c *Completer) examineRunWaits(ctx context.Context, expired []takeover.ExpiredJob) error {
	var waits []uid.Job
	for _, job := range expired {
		if job.Lane.Route == model.RouteEnded {
			waits = append(waits, job.Job)
		}
	}
	if len(waits) == 0 {
		return nil
	}
	return c.cfg.ExamineRunWaits(ctx, waits)
}

// holdExpired keeps the dispatcher from granting the expired jobs that have no lease, until release is called, and
// returns an item to end each of them. It also returns the leases of the other jobs.
func (c *Completer) holdExpired(ctx context.Context, expired []takeover.ExpiredJob) (toEnd []*item, leased []fsm.Lease, release func(), err error) {
	var releases []func()
	release = func() {
		for _, r := range releases {
			r()
		}
	}
	whyBlocked := map[dispatch.LanePriority]string{}
	for _, job := range expired {
		if lease, _, ok := c.sched.LeaseOf(job.Job); ok {
			leased = append(leased, lease)
			continue
		}
		r, leases, err := c.sched.HoldJob(ctx, job.Job)
		if err != nil {
			release()
			return nil, nil, nil, err
		}
		releases = append(releases, r)
		if len(leases) > 0 { // granted a moment ago
			leased = append(leased, leases...)
			continue
		}
		f := model.Finish{Job: job.Job, Turn: job.Turn, Ending: model.EndFailed, Batch: job.Batch, Flags: job.Flags, Route: job.Lane.Route}
		switch job.Lane.Route {
		case model.RouteSleep:
			f.Ending = model.EndSucceeded
		case model.RouteSignal:
			f.Error = retry.NoSignal
		case model.RouteEnded:
			f.Error = target.TimeIsOver
		case model.RouteApproval:
			f.Error = errtext.Undecided
		default:
			why, isKnown := whyBlocked[job.Lane]
			if !isKnown {
				why = c.cfg.ExplainFullResources(job.Lane)
				whyBlocked[job.Lane] = why
			}
			f.Error, f.OverdueInQueue = retry.Expired(job.Overdue, why), job.Overdue
		}
		if f.Ending == model.EndFailed {
			f.ErrorCodes = errcode.Timeout
		}
		toEnd = append(toEnd, &item{finish: f})
	}
	return toEnd, leased, release, nil
}

// writeExpired writes the ends of jobs that have no lease, and waits until that is done or ctx has ended. It returns
// how many of them the store has refused.
func (c *Completer) writeExpired(ctx context.Context, items []*item) (refused int, err error) {
	call := &reportCall{unanswered: len(items), results: make([]model.Reported, len(items)), done: make(chan struct{})}
	for i, it := range items {
		it.lease = fsm.Lease{Job: it.finish.Job, Turn: it.finish.Turn}
		it.isDecided = true
		it.call = call
		it.index = i
	}
	c.push(items)
	select {
	case <-call.done:
	case <-ctx.Done():
		call.abandon("over")
		return 0, ctx.Err()
	case <-c.ctx.Done():
		return 0, c.ctx.Err()
	}
	why := ""
	for i := range call.results {
		if r := &call.results[i]; r.Verdict == model.Invalid {
			refused++
			why = r.Reason
		}
	}
	if refused > 0 {
		c.cfg.Logger.Error("cannot record that jobs have expired", "jobs", refused, "error", why)
	}
	return refused, nil
}

// endOverdue ends the attempts whose jobs are more than deadlineGrace past their deadline, as timeouts. It leaves
// flows to expireFlows.
func (c *Completer) endOverdue(ctx context.Context, leased []fsm.Lease) error {
	if len(leased) == 0 {
		return nil
	}
	jobs, err := c.leasedJobs(ctx, leased)
	if err != nil {
		return err
	}
	cutoff := c.cfg.Now() - deadlineGrace.Microseconds()
	var ends []raftsched.End
	for i, j := range jobs {
		if j.deadlineAt != 0 && j.deadlineAt <= cutoff && j.flags&tables.FlagFlow == 0 {
			_, worker, _ := c.sched.LeaseOf(leased[i].Job)
			ends = append(ends, raftsched.End{Lease: leased[i], Reason: raftsched.EndTimeout, Worker: worker})
		}
	}
	if len(ends) > 0 {
		c.End(ends)
	}
	return nil
}
