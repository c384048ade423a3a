package finish

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	// expiryLimit is how many expired jobs are looked for at once.
	expiryLimit = 1000
	// deadlineGrace is how long after its job's deadline a worker's own report is
	// awaited.
	deadlineGrace = 10 * time.Second
)

// Expire ends the waits that are over and the jobs whose wait in the queue or deadline is, and answers
// when the next job's will be. Jobs that a worker holds wait no more, though
// nothing in their rows says so; they end here only if their worker is silent
// about a deadline that is over.
func (c *Completer) Expire(ctx context.Context) (next time.Time, err error) {
	left := 0 // of those found before: leased, or not to be written
	for {
		limit := expiryLimit + 2*left // however many these are, they are read a few times only
		due, next, err := c.cfg.Store.Expired(ctx, limit)
		if err != nil {
			return time.Time{}, err
		}
		rest, err := c.expireFlows(ctx, due)
		if err != nil {
			return time.Time{}, err
		}
		ended, leased, release, err := c.holdDue(ctx, rest)
		if err != nil {
			return time.Time{}, err
		}
		refused := 0
		if len(ended) > 0 {
			refused, err = c.writeExpired(ctx, ended)
		}
		release()
		if err == nil {
			err = c.endOverdue(ctx, leased)
		}
		if err != nil || len(due) < limit {
			return next, err
		}
		left = len(leased) + refused
		pace.Progress(ctx)
	}
}

// holdDue holds the jobs that no worker holds, to end them, and lists the leases
// of the others.
func (c *Completer) holdDue(ctx context.Context, due []takeover.ExpiredJob) (ended []*item, leased []fsm.Lease, release func(), err error) {
	var releases []func()
	release = func() {
		for _, r := range releases {
			r()
		}
	}
	why := map[dispatch.LanePriority]string{}
	for _, d := range due {
		if lease, _, ok := c.sched.LeaseOf(d.Job); ok {
			leased = append(leased, lease)
			continue
		}
		r, leases, err := c.sched.HoldJob(ctx, d.Job)
		if err != nil {
			release()
			return nil, nil, nil, err
		}
		releases = append(releases, r)
		if len(leases) > 0 { // granted a moment ago
			leased = append(leased, leases...)
			continue
		}
		f := model.Finish{Job: d.Job, Turn: d.Turn, Ending: model.EndFailed, Error: d.Reason, Batch: d.Batch, Flags: d.Flags, Route: d.Lane.Route}
		switch d.Lane.Route {
		case model.RouteSleep:
			f.Ending, f.Error = model.EndSucceeded, ""
		case model.RouteSignal:
			f.Error = "no signal came in time"
		case model.RouteApproval:
			f.Error = "nobody decided in time"
		default:
			full, asked := why[d.Lane]
			if !asked {
				full = c.cfg.KeptBack(d.Lane)
				why[d.Lane] = full
			}
			if full != "" {
				f.Error += "; " + full
			}
		}
		ended = append(ended, &item{finish: f})
	}
	return ended, leased, release, nil
}

// writeExpired writes ends of jobs that nobody runs. It returns when they are
// written, or ctx has ended, and tells how many no transaction takes.
func (c *Completer) writeExpired(ctx context.Context, items []*item) (refused int, err error) {
	call := &reportCall{left: len(items), results: make([]model.Reported, len(items)), done: make(chan struct{})}
	for i, it := range items {
		it.lease, it.raw, it.call, it.index = fsm.Lease{Job: it.finish.Job, Turn: it.finish.Turn}, true, call, i
	}
	c.push(items)
	select {
	case <-call.done:
	case <-ctx.Done():
		call.take("over")
		return 0, ctx.Err()
	case <-c.ctx.Done():
		return 0, c.ctx.Err()
	}
	why := ""
	for i := range call.results {
		if r := &call.results[i]; r.Verdict == model.Invalid {
			refused, why = refused+1, r.Reason
		}
	}
	if refused > 0 {
		c.cfg.Logger.Error("cannot record that jobs have expired", "jobs", refused, "error", why)
	}
	return refused, nil
}

// endOverdue ends attempts whose worker should have ended them at the deadline
// of their job.
func (c *Completer) endOverdue(ctx context.Context, leased []fsm.Lease) error {
	if len(leased) == 0 {
		return nil
	}
	jobs, err := c.rows(ctx, leased)
	if err != nil {
		return err
	}
	limit := c.cfg.Now() - deadlineGrace.Microseconds()
	var ends []raftsched.End
	for i, j := range jobs {
		if j.deadlineAt != 0 && j.deadlineAt <= limit && j.flags&tables.FlagFlow == 0 {
			_, worker, _ := c.sched.LeaseOf(leased[i].Job)
			ends = append(ends, raftsched.End{Lease: leased[i], Reason: raftsched.EndTimeout, Worker: worker})
		}
	}
	if len(ends) > 0 {
		c.End(ends)
	}
	return nil
}
