//go:build slow

package engine

import (
	"context"
	"errors"
	"strings"
	"testing"

	. "github.com/heddle-io/heddle/internal/test/enginetest"
)

// A stop that has no time at all says so, but nothing of doubt where nothing was
// under way.
func TestStopWithoutTime(t *testing.T) {
	t.Parallel()
	e := startEngine(t, testConfig(t, Database(t)))
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := e.Stop(ctx); err != nil && (!errors.Is(err, context.Canceled) || strings.Contains(err.Error(), "may or may not")) {
		t.Errorf("stop: %v", err)
	}
	if err := e.node.Stop(t.Context()); err != nil { // it goes on in the background
		t.Error(err)
	}
}
