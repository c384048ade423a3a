package lead

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/test/logtest"
)

// watched runs a loop in simulated time, as Lead does.
func watched(t *testing.T, chore bool, work func(ctx context.Context, l *loop) error) (*Leader, *logtest.Log) {
	t.Helper()
	log := &logtest.Log{}
	w := &Leader{log: slog.New(slog.NewTextHandler(log, nil))}
	l := w.newLoop("cascade")
	if chore {
		l.asChore()
	}
	var wg sync.WaitGroup
	wg.Go(func() { w.watchLoops(t.Context()) })
	wg.Go(func() {
		repeatEvery(t.Context(), l, time.Second, func(ctx context.Context) error { return work(ctx, l) })
	})
	t.Cleanup(wg.Wait)
	return w, log
}

func TestStuckLoopIsTrouble(t *testing.T) {
	for how, work := range map[string]func(ctx context.Context, cured <-chan struct{}) error{
		"it hangs": func(ctx context.Context, cured <-chan struct{}) error {
			pace.Wait(ctx, cured, 24*time.Hour)
			return nil
		},
		"it fails repeatedly": func(_ context.Context, cured <-chan struct{}) error {
			select {
			case <-cured:
				return nil
			default:
				return errors.New("the cause")
			}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			cured := make(chan struct{})
			w, log := watched(t, false, func(ctx context.Context, _ *loop) error { return work(ctx, cured) })
			time.Sleep(maxFailingTime - time.Second)
			if got := w.Trouble(); got != "" {
				t.Errorf("too early: %s", got)
			}
			time.Sleep(time.Hour)
			if got, want := w.Trouble(), `the leader's background loop "cascade" has made no progress since 2000-01-01T00:00:00Z: `+how; !strings.HasPrefix(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
			close(cured)
			time.Sleep(time.Minute)
			if got := w.Trouble(); got != "" {
				t.Errorf("after the cure: %s", got)
			}
			if got := log.String(); strings.Count(got, "is making no progress") != 1 || strings.Count(got, "is making progress again") != 1 {
				t.Errorf("%s: the log is\n%s", how, got)
			}
		})
	}
}

func TestLongWorkIsNoTrouble(t *testing.T) {
	var tries atomic.Int64
	for name, c := range map[string]struct {
		chore bool
		work  func(ctx context.Context, l *loop) error
	}{
		"a vacuum of hours": {true, func(ctx context.Context, _ *loop) error {
			pace.Wait(ctx, nil, 3*time.Hour)
			return nil
		}},
		"a chore that a backup locks out": {true, func(context.Context, *loop) error { return &pgconn.PgError{Code: "55P03"} }},
		"one try of many parts": {false, func(ctx context.Context, l *loop) error {
			for ctx := pace.WithProgress(ctx, l.progress); pace.Wait(ctx, nil, commandTimeout); {
				pace.Progress(ctx)
			}
			return nil
		}},
		"a huge import": {false, func(ctx context.Context, l *loop) error {
			l.leader.loops.recordProgress(l.name, 1_000_000*importTimePerNode)
			pace.Wait(ctx, nil, 10*time.Minute)
			return nil
		}},
		"a failure now and then": {false, func(context.Context, *loop) error {
			if tries.Add(1)%4 != 0 {
				return errors.New("a conflict")
			}
			return nil
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, log := watched(t, c.chore, c.work)
			time.Sleep(4 * time.Hour)
			if got := w.Trouble(); got != "" || strings.Contains(log.String(), "no progress") {
				t.Errorf("%s: there was trouble: %s", name, got)
			}
		})
	}
}

func TestChoreWithALastingErrorIsTrouble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := watched(t, true, func(context.Context, *loop) error { return &pgconn.PgError{Code: "42501"} })
		time.Sleep(2 * maxFailingTime)
		if w.Trouble() == "" {
			t.Error("a missing right is no trouble")
		}
	})
}
