package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/retry"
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
	delay, again := nextAttempt(j.Lease, end, now.Sub(j.start))
	f.Final = !again
	if again {
		f.NextAt = now.Add(delay)
	}
	w.logFailure(j, f, delay, text)
	if w.cfg.OnFailure != nil {
		w.guarded("OnFailure", func() { w.cfg.OnFailure(context.WithoutCancel(j), f) })
	}
}

// reportRefused is attemptFailed for a job whose handler succeeded, and which has
// failed since the engine did not take the report of that.
func (w *worker) reportRefused(j *job, refused *heddlev1.AttemptReport) {
	now := j.report
	if refused.GetEnding() != heddlev1.Ending_ENDING_SUCCEEDED || now.GetEnding() == heddlev1.Ending_ENDING_SUCCEEDED {
		return
	}
	w.attemptFailed(j, attempt.End{Ending: now.GetEnding(), Error: now.GetError()}, errors.New(now.GetError()), nil)
}

// nextAttempt says after what time a failed job runs again, but for the jitter;
// false: never. The attempt took so long. The engine decides by the same rules.
func nextAttempt(l *heddlev1.Lease, end attempt.End, took time.Duration) (time.Duration, bool) {
	if end.Ending == heddlev1.Ending_ENDING_FAILED_NO_RETRY || l.GetAttempt() >= l.GetMaxAttempts() && !l.GetFlow() {
		return 0, false
	}
	delay := end.Delay
	if delay == 0 {
		delay = retry.DelayOfAll(l.GetOptions().GetRetry(), int(min(l.GetAttempt(), l.GetMaxAttempts())), int(l.GetMaxAttempts()), 0.5)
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
		message += ", next in " + rough(delay).String()
	}
	turn := w.told.Say(fmt.Sprintf("%s %t %t", j.Lease.GetKind(), f.Final, f.Stack != ""))
	if !turn.Say {
		return
	}
	attrs := []slog.Attr{
		slog.String("kind", j.Lease.GetKind()), slog.String("job", fmt.Sprintf("%s/%d", j.WorkflowID(), j.Lease.GetNode())),
		slog.Int("attempt", int(j.Lease.GetAttempt())), slog.String("error", cut(text, 2000)),
	}
	if name := j.Lease.GetName(); name != "" {
		attrs = append(attrs, slog.String("name", name))
	}
	if f.Stack != "" {
		attrs = append(attrs, slog.String("stack", f.Stack))
	}
	if turn.Left > 0 {
		attrs = append(attrs, slog.Int("not_logged_before", turn.Left))
	}
	if turn.Quiet > 0 {
		attrs = append(attrs, slog.Duration("others_not_logged_for", rough(turn.Quiet)))
	}
	w.log.LogAttrs(context.WithoutCancel(j), level, message, attrs...)
}

// rough rounds a time for people.
func rough(d time.Duration) time.Duration {
	if d < time.Second {
		return d.Round(time.Millisecond)
	}
	return d.Round(time.Second)
}

// guarded calls a function of the user's and waits for it. Neither a panic nor
// the end of its goroutine gets any further.
func (w *worker) guarded(name string, f func()) {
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
