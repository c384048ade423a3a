//go:build slow

package engine

import (
	"context"
	"testing"

	"github.com/heddle-io/heddle/internal/test/enginetest"
)

// startEngine starts an engine and stops it at the test's end, unless the test
// has done so.
func startEngine(t testing.TB, c Config) *Engine {
	t.Helper()
	e, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	if err := e.Start(ctx); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { stopEngine(t, e) })
	return e
}

func stopEngine(t testing.TB, e *Engine) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	if err := e.Stop(ctx); err != nil {
		t.Errorf("stop: %v", err)
	}
}

// newEngine is an engine on a fresh database, with a client.
func newEngine(t testing.TB, change func(*Config)) (*Engine, *enginetest.Client) {
	t.Helper()
	c := testConfig(t, enginetest.Database(t))
	if change != nil {
		change(&c)
	}
	e := startEngine(t, c)
	return e, enginetest.Dial(t, e.Addr())
}

// restart stops an engine and starts another one at the same address with the
// same data.
func restart(t testing.TB, e *Engine, c Config) *Engine {
	t.Helper()
	c.Listen = e.Addr()
	stopEngine(t, e)
	return startEngine(t, c)
}
