package heddle

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// log is a logger to read from.
type log struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

// lines gives the lines with a text, without their times.
func (l *log) lines(text string) (found []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for line := range strings.Lines(l.text.String()) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), " ")
		if strings.Contains(line, text) {
			found = append(found, line)
		}
	}
	return found
}

func (l *log) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// nilError is an error whose methods panic on a nil pointer.
type nilError struct{ text string }

func (b *nilError) Error() string { return b.text }

// A failed attempt is logged and handed to OnFailure, with what comes next.
func TestFailuresAreTold(t *testing.T) {
	cause := errors.New("no such address")
	for _, c := range []struct {
		name    string
		edit    func(l *heddlev1.Lease)
		handler func(ctx context.Context) error
		line    string // begins so; empty: nothing is told
		is      error
		final   bool
		next    time.Duration
		stack   string
	}{
		{name: "retry", handler: func(context.Context) error { return cause }, is: cause, next: 16 * time.Second,
			line: `level=WARN msg="attempt failed, next in 16s" kind=test.noop job=ID attempt=1 error="no such address"`},
		{name: "third", handler: func(context.Context) error { return cause }, is: cause, next: 96 * time.Second,
			edit: func(l *heddlev1.Lease) { l.Attempt = 3 }, line: `level=WARN msg="attempt failed, next in 1m36s" kind=test.noop job=ID attempt=3`},
		{name: "second life", handler: func(context.Context) error { return cause }, is: cause, next: 16 * time.Second,
			edit: func(l *heddlev1.Lease) { l.Attempt, l.MaxAttempts = 11, 20 }, line: `level=WARN msg="attempt failed, next in 16s"`},
		{name: "retry after", handler: func(context.Context) error { return RetryAfter(cause, 1500*time.Millisecond) }, is: cause, next: 1500 * time.Millisecond,
			line: `level=WARN msg="attempt failed, next in 2s"`},
		{name: "last", handler: func(context.Context) error { return cause }, is: cause, final: true,
			edit: func(l *heddlev1.Lease) { l.Attempt, l.Name = 10, "ada" }, line: `level=ERROR msg="job failed for good" kind=test.noop job=ID attempt=10 error="no such address" name=ada`},
		{name: "no retry", handler: func(context.Context) error { return NoRetry(cause) }, is: cause, final: true, line: `level=ERROR msg="job failed for good"`},
		{name: "deadline", handler: func(context.Context) error { return cause }, is: cause, final: true,
			edit: func(l *heddlev1.Lease) { l.DeadlineIn = durationpb.New(10 * time.Second) }, line: `level=ERROR msg="job failed for good"`},
		{name: "panic", handler: func(context.Context) error { panic(cause) }, is: ErrPanic, next: 16 * time.Second, stack: "failure_test.go",
			line: `level=ERROR msg="attempt panicked, next in 16s" kind=test.noop job=ID attempt=1 error="panic: no such address" stack=`},
		{name: "goroutine ended", handler: func(context.Context) error { runtime.Goexit(); return nil }, is: ErrPanic, next: 16 * time.Second, stack: "failure_test.go",
			line: `level=ERROR msg="attempt panicked, next in 16s"`},
		{name: "timeout", handler: func(ctx context.Context) error { <-ctx.Done(); return cause }, is: ErrTimeout, next: 16 * time.Second,
			edit: func(l *heddlev1.Lease) { l.Options = &heddlev1.JobOptions{Timeout: durationpb.New(10 * time.Second)} },
			line: `level=WARN msg="attempt failed, next in 16s" kind=test.noop job=ID attempt=1 error="attempt timed out: `},
		{name: "mistake in Then", handler: func(ctx context.Context) error { Then(ctx).AddAll(nil); return nil }, is: ErrInvalid, final: true,
			line: `level=ERROR msg="job failed for good"`},
		{name: "nil pointer as an error", handler: func(context.Context) error { return (*nilError)(nil) }, next: 16 * time.Second,
			line: `level=WARN msg="attempt failed, next in 16s" kind=test.noop job=ID attempt=1 error="the handler returned a nil pointer`},
		{name: "success", handler: func(context.Context) error { return nil }},
		{name: "snooze", handler: func(context.Context) error { return Snooze(time.Minute) }},
		{name: "cancelled by itself", handler: func(context.Context) error { return CancelSelf("enough") }},
	} {
		t.Run(c.name, func(t *testing.T) {
			var told log
			var got []Failure
			var job Info
			var ended error
			cfg := WorkerConfig{Logger: told.logger(), OnFailure: func(ctx context.Context, f Failure) {
				got, job, ended = append(got, f), JobInfo(ctx), ctx.Err()
				panic("the tracker is down")
			}}
			bubble(t, cfg, func(r *rig) {
				noop.Do(r.w, func(ctx context.Context, _ None) error { return c.handler(ctx) })
			}, func(r *rig) {
				if c.edit == nil {
					c.edit = func(*heddlev1.Lease) {}
				}
				r.p.add(1, noop.Name(), c.edit)
				r.reported(1)
				if c.line == "" {
					if len(got) != 0 || len(told.lines("failed")) != 0 {
						t.Errorf("told: %v, %s", got, told.text.String())
					}
					return
				}
				if len(got) != 1 {
					t.Fatalf("OnFailure was called %d times", len(got))
				}
				f := got[0]
				if c.is != nil && !errors.Is(f.Err, c.is) || f.Final != c.final || !strings.Contains(f.Stack, c.stack) || (f.Stack != "") != (c.stack != "") {
					t.Errorf("got %+v", f)
				}
				if c.final != f.NextAt.IsZero() || !c.final && !f.NextAt.Equal(time.Now().Add(c.next)) {
					t.Errorf("next at %v, want in %v", f.NextAt, c.next)
				}
				if job.Kind != noop.Name() || ended != nil {
					t.Errorf("the context of OnFailure: job %+v, %v", job, ended)
				}
				line := strings.ReplaceAll(c.line, "ID", job.ID())
				if all := told.lines("job=" + job.ID()); len(all) != 1 || !strings.HasPrefix(all[0], line) {
					t.Errorf("logged %q, want %s", all, line)
				}
				if len(told.lines(`msg="OnFailure panicked" error="the tracker is down"`)) != 1 {
					t.Errorf("the panic of OnFailure is not logged: %s", told.text.String())
				}
			})
		})
	}
}

// A success that the engine does not take, even without its result, is a failure:
// that is told as well, once.
func TestRefusedSuccessIsTold(t *testing.T) {
	var got []Failure
	bubble(t, WorkerConfig{OnFailure: func(_ context.Context, f Failure) { got = append(got, f) }}, func(r *rig) {
		greet.Handle(r.w, func(context.Context, string) (string, error) { return "much", nil })
		r.p.onReport = func(_ context.Context, m *heddlev1.ReportRequest) (*heddlev1.ReportResponse, error) {
			res, err := r.p.accept(m)
			if m.GetReports()[0].GetEnding() == heddlev1.Ending_ENDING_SUCCEEDED {
				res.Statuses[0] = heddlev1.ReportStatus_REPORT_STATUS_INVALID
				res.Reasons = []*heddlev1.ReportReason{{Text: "then: too large"}}
			}
			return res, err
		}
	}, func(r *rig) {
		r.p.add(1, greet.Name(), func(l *heddlev1.Lease) { l.Args = []byte(`"x"`) })
		r.reported(3)
		if len(got) != 1 || !strings.Contains(got[0].Err.Error(), "then: too large") || !got[0].Final {
			t.Errorf("told: %+v", got)
		}
	})
}

// Many failures at once leave a few lines, and then their number.
func TestFailuresAreThinnedOut(t *testing.T) {
	var told log
	bubble(t, WorkerConfig{Logger: told.logger()}, func(r *rig) {
		noop.Do(r.w, func(ctx context.Context, _ None) error {
			if JobInfo(ctx).Name == "bug" {
				panic("bug")
			}
			return errors.New("down")
		})
	}, func(r *rig) {
		r.p.add(500, noop.Name())
		r.reported(500)
		if all, last := told.lines("attempt failed"), told.lines("others_not_logged_for=1m0s"); len(all) != 10 || len(last) != 1 {
			t.Errorf("%d lines, of which %d say that others are left out", len(all), len(last))
		}
		time.Sleep(time.Minute)
		r.p.add(1, noop.Name())
		r.reported(501)
		if all := told.lines("attempt failed"); len(all) != 11 || !strings.HasSuffix(all[10], "not_logged_before=490") {
			t.Errorf("%d lines, the last %s", len(all), all[len(all)-1])
		}
		// A panic does not drown in other failures.
		r.p.add(20, noop.Name(), func(l *heddlev1.Lease) { l.Attempt = l.MaxAttempts })
		r.reported(521)
		r.p.add(1, noop.Name(), func(l *heddlev1.Lease) { l.Attempt, l.Name = l.MaxAttempts, "bug" })
		r.reported(522)
		if failed, panicked := told.lines("job failed for good"), told.lines("stack="); len(failed) != 11 || len(panicked) != 1 {
			t.Errorf("%d lines of jobs that failed for good, %d of a panic", len(failed), len(panicked))
		}
	})
}

// A client without an engine says so after a second, and again when there is one.
func TestClientTellsOfAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told log
		c, nets, end := serve(t, ClientConfig{Logger: told.logger(), RetryFor: 4 * time.Second}, newPeer())
		defer end()
		// One that is over at once is not worth a line.
		nets[0].freeze()
		go func() {
			time.Sleep(300 * time.Millisecond)
			nets[0].thaw()
		}()
		if _, err := c.Submit(t.Context(), noop.Job(None{})); err != nil {
			t.Fatal(err)
		}
		if told.text.Len() > 0 {
			t.Errorf("after a short break: %s", told.text.String())
		}

		start := time.Now()
		nets[0].Close()
		nets[0].cut()
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if _, err := c.Submit(ctx, noop.Job(None{})); !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, ErrUnavailable) {
			t.Errorf("submit: %v after %v", err, time.Since(start))
		}
		if all := told.lines("engine unavailable, trying again"); len(all) != 1 || !strings.Contains(all[0], "engine=http://a:1") {
			t.Errorf("after two seconds: %q", fmt.Sprint(all))
		}
		time.Sleep(4 * time.Second) // what was to be submitted is given up
	})
}
