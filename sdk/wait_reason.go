package heddle

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

const (
	// firstExplainAfter is how long a wait lasts before the engine is first asked for the reason.
	firstExplainAfter = 3 * time.Second
	// The engine is asked once more shortly before the caller's deadline: when a quarter of the time is left, but at most
	// maxDeadlineMargin. If that is less than minDeadlineMargin, no response would arrive in time.
	maxDeadlineMargin = time.Second
	minDeadlineMargin = 50 * time.Millisecond
	// explainAfterCancel is how long a cancelled wait may take to ask for the reason.
	explainAfterCancel = 100 * time.Millisecond
	// explainPauseFactor is the pause after a request, in multiples of its duration. Explaining a large run is expensive.
	explainPauseFactor = 20
)

// waitExplainer finds out why a node for which Run.Wait waits has not ended, so that a timeout can say so. It
// calls Run.Explain in the background, so a slow response does not delay the news that the node has ended.
type waitExplainer struct {
	run  *Run
	path string
	// deadlineIsNear is true once nextWait has planned the last request before the deadline.
	deadlineIsNear bool
	cancel         context.CancelFunc // ends the newest request; nil before the first
	requestDone    chan struct{}      // closed when that request has ended
	reason         string             // the request writes it, so read it only after requestDone
	pauseEnd       time.Time          // likewise
}

// nextWait returns how long the next long poll should wait, which is until it is time to ask for the reason.
func (x *waitExplainer) nextWait(ctx context.Context) time.Duration {
	wait := longPollTime
	if x.cancel == nil {
		wait = firstExplainAfter
	}
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline || x.deadlineIsNear {
		return wait
	}
	left := time.Until(deadline)
	margin := min(left/4, maxDeadlineMargin)
	if left-margin <= wait {
		x.deadlineIsNear = true
		if margin >= minDeadlineMargin {
			return left - margin
		}
	}
	return wait
}

// start asks for the reason in the background, unless a request is under way or the pause after it has not ended.
func (x *waitExplainer) start(ctx context.Context) {
	if x.cancel != nil {
		select {
		case <-x.requestDone:
		default:
			return
		}
	}
	started := time.Now()
	if started.Before(x.pauseEnd) && !x.deadlineIsNear {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, longPollTime)
	done := make(chan struct{})
	x.cancel = cancel
	x.requestDone = done
	go func() {
		defer close(done)
		defer cancel()
		x.fetchReason(ctx)
		x.pauseEnd = time.Now().Add(explainPauseFactor * time.Since(started))
	}()
}

// stop cancels the request that is under way, and waits for it.
func (x *waitExplainer) stop() {
	if x.cancel != nil {
		x.cancel()
		<-x.requestDone
	}
}

// fetchReason asks what the node is waiting for. It logs a missing worker, because a
// caller without a deadline would otherwise never find out. If the engine does
// not respond in time, the previous reason stays.
func (x *waitExplainer) fetchReason(ctx context.Context) {
	reasons, err := x.run.Explain(ctx, x.path)
	if err != nil {
		return
	}
	var missing, others []string
	for _, r := range reasons {
		if !strings.HasPrefix(r.Code, "no worker") {
			others = append(others, r.Text)
			continue
		}
		missing = append(missing, r.Text)
		if c := x.run.c; c.noWorkerWarnings.News(r.Text) {
			c.cfg.Logger.Warn("waiting for a job that no worker handles", "workflow", x.run.id, "reason", r.Text)
		}
	}
	if len(missing) > 0 {
		others = missing
	}
	x.reason = strings.Join(others, "; ")
}

// addReason stops asking, and adds the reason to an error that comes from the end of ctx.
func (x *waitExplainer) addReason(ctx context.Context, err error) error {
	x.stop()
	// This tests err and not ctx, because an engine may notice the deadline a moment earlier.
	contextEnded := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
	if !contextEnded || errors.Is(err, ErrUnavailable) {
		return err
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		after, cancel := context.WithTimeout(context.WithoutCancel(ctx), explainAfterCancel)
		defer cancel()
		x.fetchReason(after)
	}
	if x.reason == "" {
		return err
	}
	return fmt.Errorf("%w: %s", err, x.reason)
}
