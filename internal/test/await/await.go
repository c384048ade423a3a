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

// Poll calls try until it returns nil. Once ctx has ended, it tries one more time, because
// the machine may have stalled meanwhile. It then returns the cause with try's last error.
func Poll(ctx context.Context, try func() error) error {
	for pause := minPause; ; pause = min(2*pause, maxPause) {
		cause := context.Cause(ctx)
		err := try()
		if err == nil {
			return nil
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

// Until waits until holds returns true. It fails the test after Patience.
func Until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	Within(t, Patience, what, holds)
}

// Within is Until with a limit that the product promises. Such a limit can only be
// tested in a synctest bubble, or with rounds.Most.
func Within(t testing.TB, limit time.Duration, what string, holds func() bool) {
	t.Helper()
	errNotYet := errors.New("not yet")
	err := pollFor(limit, func() error {
		if holds() {
			return nil
		}
		return errNotYet
	})
	if err != nil {
		t.Fatalf("not within %v: %s", limit, what)
	}
}

// NoError waits until try returns nil. After Patience, it fails the test with the last error.
func NoError(t testing.TB, what string, try func() error) {
	t.Helper()
	if err := pollFor(Patience, try); err != nil {
		t.Fatalf("not within %v: %s: %v", Patience, what, err)
	}
}

// pollFor does not use the test's context, which has already ended when cleanups wait.
func pollFor(limit time.Duration, try func() error) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return Poll(ctx, try)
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
