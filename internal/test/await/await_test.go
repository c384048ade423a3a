package await

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// failureOf returns the message with which a wait fails its test, and how long the wait has taken.
func failureOf(wait func(testing.TB)) (message string, took time.Duration) {
	began, t, ended := time.Now(), &recorder{}, make(chan struct{})
	go func() {
		defer close(ended)
		wait(t)
	}()
	<-ended
	return t.message, time.Since(began)
}

type recorder struct {
	testing.TB
	message string
}

func (*recorder) Helper() {}

func (r *recorder) Fatalf(format string, args ...any) {
	r.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestWaitsInVainSayWhatHasNotHappened(t *testing.T) {
	never := func() bool { return false }
	refused := errors.New("refused")
	for _, c := range []struct {
		wait  func(testing.TB)
		limit time.Duration
		want  string
	}{
		{func(t testing.TB) { Until(t, "it rains", never) }, Patience, "not within 5m0s: it rains"},
		{func(t testing.TB) { Within(t, time.Second, "it rains", never) }, time.Second, "not within 1s: it rains"},
		{func(t testing.TB) { Receive(t, "it rains", make(chan int)) }, Patience, "not within 5m0s: it rains"},
		{func(t testing.TB) { NoError(t, "it answers", func() error { return refused }) }, Patience, "it answers: context deadline exceeded: refused"},
		{func(t testing.TB) { NoError(t, "it answers", func() error { return Abort(refused) }) }, 0, "it answers: refused"},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got, took := failureOf(c.wait); !strings.HasSuffix(got, c.want) || took != c.limit {
				t.Errorf("%q after %v, want %q after %v", got, took, c.want, c.limit)
			}
		})
	}
}

func TestAWaitEndsSoonAfterItsEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, delay := range []time.Duration{0, 2 * time.Millisecond, time.Minute} {
			due := time.Now().Add(delay)
			Until(t, "it is due", func() bool { return !time.Now().Before(due) })
			if late := time.Since(due); late < 0 || late > min(delay, maxPause) {
				t.Errorf("a wait of %v has ended %v late", delay, late)
			}
		}
	})
}

func TestPollTriesOnceMoreAfterAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		err := Poll(ctx, True(func() bool {
			hasStalled := ctx.Err() != nil
			cancel()
			return hasStalled
		}))
		if err != nil {
			t.Error(err)
		}
	})
}

func TestPollEveryKeepsItsPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
		defer cancel()
		tries := 0
		err := PollEvery(ctx, time.Second, func() error {
			tries++
			return ErrNotYet
		})
		if tries != 4 || !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, ErrNotYet) {
			t.Errorf("%d tries, want 4: %v", tries, err)
		}
	})
}
