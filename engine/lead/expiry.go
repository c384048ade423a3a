package lead

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/uid"
)

// expireJobs ends the jobs and waits whose time is over, until ctx ends.
func (l *Leader) expireJobs(ctx context.Context) {
	loop := l.newStaggeredLoop(ctx, "expiry of jobs")
	var cursor pace.DueCursor
	for {
		l.wakes.takeEarliestExpiry() // Expire reads all that was noted so far from the database
		var next time.Time
		failed, stop := loop.try(ctx, func() (err error) {
			next, err = l.cfg.Completer.Expire(pace.WithProgress(ctx, loop.progress), &cursor)
			return err
		})
		if stop {
			return
		}
		if !failed && !l.waitForExpiry(ctx, next) {
			return
		}
	}
}

// waitForExpiry sleeps until next, or until a job expires that is written meanwhile, but at most for expiryPoll. next
// may be zero. It returns false if ctx has ended.
func (l *Leader) waitForExpiry(ctx context.Context, next time.Time) bool {
	pause := expiryPoll
	if !next.IsZero() {
		pause = time.Duration(next.UnixMicro()-l.cfg.Now()) * time.Microsecond
	}
	// A wake-up only shortens the pause. Otherwise every new job with a time limit would cause a query.
	for {
		pause = min(max(pause, 10*time.Millisecond), expiryPoll)
		begin := time.Now()
		if !pace.Wait(ctx, l.wakes.expiry, pause) {
			return false
		}
		pause -= time.Since(begin)
		if expiry := l.wakes.takeEarliestExpiry(); expiry != 0 {
			pause = min(pause, time.Duration(expiry-l.cfg.Now())*time.Microsecond)
		}
		if pause <= 0 {
			return true
		}
	}
}

// releaseHeldLimits releases the time limits that a start with --paused holds, before a queue is resumed. It continues if
// the caller hangs up. After an error, the queue must stay paused, and the next resume releases the rest.
func (l *Leader) releaseHeldLimits(ctx context.Context, reign model.Reign, queue string) error {
	var after uid.Job
	for {
		txCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandTimeout)
		last, err := l.store.ReleaseHeldLimits(txCtx, reign, queue, after)
		cancel()
		if err != nil || last == (uid.Job{}) {
			return err
		}
		l.wakes.noteExpiry(l.cfg.Now())
		after = last
	}
}
