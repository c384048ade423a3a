package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/retry"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// Failure is heddle.Failure, which documents the fields.
type Failure struct {
	Err    error
	Final  bool
	NextAt time.Time
	Stack  string
}

// attemptFailed logs a failed attempt and hands it to OnFailure.
func (w *worker) attemptFailed(j *job, end attempt.End, err, cause error) {
	now := time.Now()
	var f Failure
	text := end.Error
	f.Stack, f.Err = end.Cause(err, cause)
	if f.Stack != "" {
		text = f.Err.Error()
	}
	delay, willRetry := nextAttempt(j.Lease, end, now.Sub(j.startedAt))
	f.Final = !willRetry
	if willRetry {
		f.NextAt = now.Add(delay)
	}
	w.logFailure(j, f, delay, text)
	if w.cfg.OnFailure != nil {
		w.callGuarded("OnFailure", func() { w.cfg.OnFailure(context.WithoutCancel(j), f) })
	}
}

// logDecline logs that a job is left to newer code, unless that was logged for its kind a short while ago.
func (w *worker) logDecline(j *job, end attempt.End) {
	const message = "job declined"
	if w.warningThrottle.News(message + j.Lease.GetKind()) {
		w.log.Warn(message, "kind", j.Lease.GetKind(), "job", fmt.Sprintf("%s/%d", j.WorkflowID(), j.Lease.GetNode()), "error", end.Error)
	}
}

// failIfSuccessRefused calls attemptFailed if a refused report was a success, and its replacement is a failure.
// Otherwise that failure would reach neither the log nor OnFailure.
func (w *worker) failIfSuccessRefused(j *job, refused *heddlev1.AttemptReport) {
	replacement := j.report
	if refused.GetEnding() != heddlev1.Ending_ENDING_SUCCEEDED || replacement.GetEnding() == heddlev1.Ending_ENDING_SUCCEEDED {
		return
	}
	end := attempt.End{Ending: replacement.GetEnding(), Error: replacement.GetError()}
	w.attemptFailed(j, end, errors.New(end.Error), nil)
}

// nextAttempt predicts whether a failed job runs again, and after which delay, leaving out the
// jitter. took is how long the attempt ran. The engine decides by the same rules.
func nextAttempt(l *heddlev1.Lease, end attempt.End, took time.Duration) (delay time.Duration, willRetry bool) {
	attemptsUsedUp := l.GetAttempt() >= l.GetMaxAttempts() && !l.GetFlow() // a flow is tried again without a limit
	if end.Ending == heddlev1.Ending_ENDING_FAILED_NO_RETRY || attemptsUsedUp {
		return 0, false
	}
	delay = end.Delay
	if delay == 0 {
		const middleOfJitter = 0.5
		delay = retry.DelayOfAll(l.GetOptions().GetRetry(), int(min(l.GetAttempt(), l.GetMaxAttempts())), int(l.GetMaxAttempts()), middleOfJitter)
	}
	if left := l.GetDeadlineIn(); left != nil && took+delay >= left.AsDuration() {
		return 0, false
	}
	return delay, true
}

// logFailure writes one line about a failed attempt, unless many of the same kind
// of job have just failed.
func (w *worker) logFailure(j *job, f Failure, delay time.Duration, text string) {
	level, message := slog.LevelWarn, "attempt failed"
	if f.Stack != "" {
		level, message = slog.LevelError, "attempt panicked"
	}
	if f.Final {
		level, message = slog.LevelError, "job failed for good"
	} else {
		message += ", next in " + roundForLog(delay).String()
	}
	verdict := w.failureThrottle.Say(fmt.Sprintf("%s %t %t", j.Lease.GetKind(), f.Final, f.Stack != ""))
	if !verdict.Say {
		return
	}
	attrs := []slog.Attr{
		slog.String("kind", j.Lease.GetKind()), slog.String("job", fmt.Sprintf("%s/%d", j.WorkflowID(), j.Lease.GetNode())),
		slog.Int("attempt", int(j.Lease.GetAttempt())), slog.String("error", truncate(text, 2000)),
	}
	if name := j.Lease.GetName(); name != "" {
		attrs = append(attrs, slog.String("name", name))
	}
	if f.Stack != "" {
		attrs = append(attrs, slog.String("stack", f.Stack))
	}
	if verdict.Left > 0 {
		attrs = append(attrs, slog.Int("not_logged_before", verdict.Left))
	}
	if verdict.Quiet > 0 {
		attrs = append(attrs, slog.Duration("others_not_logged_for", roundForLog(verdict.Quiet)))
	}
	w.log.LogAttrs(context.WithoutCancel(j), level, message, attrs...)
}

// roundForLog rounds a duration to seconds or, if it is shorter than one, to milliseconds.
func roundForLog(d time.Duration) time.Duration {
	if d < time.Second {
		return d.Round(time.Millisecond)
	}
	return d.Round(time.Second)
}

// callGuarded calls a function of the user on another goroutine, and waits for it. So neither
// a panic nor a runtime.Goexit in it can keep the job from being reported.
func (w *worker) callGuarded(name string, f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() {
			if p := recover(); p != nil {
				w.log.Error(name+" panicked", "error", fmt.Sprint(p), "stack", string(debug.Stack()))
			}
		}()
		f()
	}()
	<-done
}
