package sdkmail

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/heddle-io/heddle/internal/protocol/errcode"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// queueWait is how long an email may wait for a connection, for each try. Its job then returns to the engine, where a
// pause, a correction or a new check of consent can reach it.
const queueWait = 5 * time.Second

var errQueuedTooLong = errors.New("the server accepts emails more slowly than their jobs start")

// sendCount returns the number of emails, through any mailer, of the code that a snooze repeats: an attempt of a job, or
// one step of a flow. The number is negative after a snooze.
func sendCount(ctx context.Context) *atomic.Int64 {
	a, step := attempt.From(ctx), ""
	if a == nil {
		return new(atomic.Int64)
	}
	if a.Lease.GetFlow() {
		step = attempt.StepKey(ctx)
	}
	count, _ := a.EmailCounts.LoadOrStore(step, new(atomic.Int64))
	return count.(*atomic.Int64)
}

// handOrSnooze hands over the email of a job. It snoozes the job after queueWait, unless that could repeat another email.
func (m *Mailer) handOrSnooze(ctx context.Context, d *handover) error {
	count := sendCount(ctx)
	switch n := count.Add(1); {
	case n < 0: // the handler has continued after the snooze, and will run again
		return fmt.Errorf("%w: %w", heddle.Snooze(0), errQueuedTooLong)
	case n == 1:
		err := m.handAndConfirm(ctx, d, func() error {
			queueCtx, cancel := context.WithTimeoutCause(ctx, queueWait, errQueuedTooLong)
			defer cancel()
			return m.hand(ctx, queueCtx, d)
		})
		if !errors.Is(err, errQueuedTooLong) || count.CompareAndSwap(1, math.MinInt64) {
			// The engine refunds the job's start to its rate limits. In a flow, an earlier step may have sent an email.
			if a := attempt.From(ctx); a != nil && !a.Lease.GetFlow() && !d.hadSeat && count.Load() <= 1 {
				return errcode.Attach(errcode.NotSent, err)
			}
			return err
		}
	}
	return m.handAndConfirm(ctx, d, func() error { return m.hand(ctx, ctx, d) })
}

// handAndConfirm calls hand to hand over an email. It does so once more if an unclear rejection turns out to be isolated, so that the
// rejection is judged within the same attempt.
func (m *Mailer) handAndConfirm(ctx context.Context, d *handover, hand func() error) error {
	err := hand()
	if !d.isNewlyDoubted || !m.isSingledOutSoon(ctx, d) {
		return err
	}
	d.outcome, d.todo = newOutcome(), d.Rcpts
	return hand()
}
