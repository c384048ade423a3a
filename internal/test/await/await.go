// Package await lets tests wait for what other goroutines and processes bring about. Every
// wait has a limit, which counts from the call, and says at its end what has not happened.
// The package starts no goroutines. In a synctest bubble, it waits in the bubble's time.
package await

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"
)

// Patience is far beyond what anything takes on a machine with much other work.
const Patience = 5 * time.Minute

// The pause between two tries grows from minPause to maxPause. So a short wait ends soon
// after its event, and a long one leaves the processors to others.
const (
	minPause = time.Millisecond
	maxPause = 20 * time.Millisecond
)

// ErrNotYet is what a try returns if it has nothing more to say.
var ErrNotYet = errors.New("not yet")

// Abort wraps the error of a try after which more tries are of no use, such as the end of
// the process that should answer. The wait ends at once, with that error.
func Abort(err error) error { return aborted{err} }

type aborted struct{ error }

func (a aborted) Unwrap() error { return a.error }

// True turns a condition into a try.
func True(holds func() bool) (try func() error) {
	return func() error {
		if holds() {
			return nil
		}
		return ErrNotYet
	}
}

// Poll calls try until it returns nil. Once ctx has ended, it tries one more time, because
// the machine may have stalled meanwhile. It then returns the cause with try's last error.
func Poll(ctx context.Context, try func() error) error {
	return poll(ctx, minPause, maxPause, try)
}

// PollEvery is Poll with a fixed pause. It is for tries that cost much, and for tests in
// a bubble that must continue right after the event.
func PollEvery(ctx context.Context, pause time.Duration, try func() error) error {
	return poll(ctx, pause, pause, try)
}

func poll(ctx context.Context, firstPause, lastPause time.Duration, try func() error) error {
	for pause := firstPause; ; pause = min(2*pause, lastPause) {
		cause := context.Cause(ctx)
		err := try()
		if err == nil || errors.As(err, new(aborted)) {
			return err
		}
		if cause != nil {
			return fmt.Errorf("%w: %w", cause, err)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// PollFor is Poll with a limit in the place of a context. So it also works in a cleanup,
// where the test's context has already ended.
func PollFor(limit time.Duration, try func() error) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return Poll(ctx, try)
}

// Until waits until holds returns true. It fails the test after Patience.
func Until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	Within(t, Patience, what, holds)
}

// Within is Until with a limit that the product promises. Such a limit can only be
// tested in a synctest bubble, or with rounds.Most.
func Within(t testing.TB, limit time.Duration, what string, holds func() bool) {
	t.Helper()
	if PollFor(limit, True(holds)) != nil {
		t.Fatalf("not within %v: %s", limit, what)
	}
}

// NoError waits until try returns nil. After Patience, it fails the test with the last error.
func NoError(t testing.TB, what string, try func() error) {
	t.Helper()
	err := PollFor(Patience, try)
	if errors.As(err, new(aborted)) {
		t.Fatalf("%s: %v", what, err)
	}
	if err != nil {
		t.Fatalf("not within %v: %s: %v", Patience, what, err)
	}
}

// Receive returns the next value of a channel, or the zero value if it is closed. It fails
// the test after Patience.
func Receive[T any](t testing.TB, what string, from <-chan T) T {
	t.Helper()
	select {
	case value := <-from:
		return value
	case <-time.After(Patience):
		t.Fatalf("not within %v: %s", Patience, what)
		panic("Fatalf has returned")
	}
}
