//go:build slow

package engine

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/program/stoptime"
	"github.com/heddle-io/heddle/internal/test/enginetest"
)

// Whatever fails ends everything, and is what Run returns.
func TestRunFails(t *testing.T) {
	t.Parallel()
	broken := errors.New("the shop has no roof")
	until := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	serve := func(ctx context.Context) error { <-ctx.Done(); return http.ErrServerClosed }
	idle := func(context.Context) error { return nil }
	for name, c := range map[string]struct {
		functions []func(context.Context) error
		fatal     error
		want      error
	}{
		"a function":              {[]func(context.Context) error{until, serve, idle, func(context.Context) error { return broken }}, nil, broken},
		"a function, as it stops": {[]func(context.Context) error{func(context.Context) error { return http.ErrHandlerTimeout }, func(ctx context.Context) error { <-ctx.Done(); return broken }}, nil, broken},
		"the engine":              {[]func(context.Context) error{until, serve}, broken, broken},
		"an engine all by itself": {nil, broken, broken},
	} {
		t.Run(name, func(t *testing.T) {
			config := testConfig(t, enginetest.Database(t))
			e := startEngine(t, config) // Run goes on with an engine that runs
			if c.fatal != nil {
				e.fatal <- c.fatal
			}
			if err := e.Run(t.Context(), c.functions...); !errors.Is(err, c.want) || errors.Is(err, context.Canceled) {
				t.Errorf("%v, want %v", err, c.want)
			}
			if err := e.Run(t.Context()); err == nil {
				t.Error("an engine that has stopped runs again")
			}
		})
	}
}

// A function that does not return keeps nobody for ever, and a worker knows how
// long it may take.
func TestRunAbandons(t *testing.T) {
	t.Parallel()
	e, err := New(testConfig(t, enginetest.Database(t)))
	if err != nil {
		t.Fatal(err)
	}
	e.runTimeouts.functions = stoptime.Limits{Handlers: 10 * time.Millisecond}
	ctx, stop := context.WithCancel(t.Context())
	free := make(chan struct{})
	defer close(free)
	err = e.Run(ctx, func(ctx context.Context) error {
		if l, ok := stoptime.From(ctx); !ok || l != e.runTimeouts.functions {
			t.Errorf("a worker would have %+v, %t", l, ok)
		}
		stop()
		<-free
		return nil
	})
	if err == nil || !strings.Contains(err.Error(), "1 of the functions passed to Run did not return within 10ms") {
		t.Errorf("%v", err)
	}
}
