//go:build slow

package engine

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/enginetest"
)

// logged is a log to look into.
type logged struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logged) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logged) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), text)
}

// Jobs that no worker takes are logged once, at the second look.
func TestUnservedJobsAreLogged(t *testing.T) {
	t.Parallel()
	var log logged
	e, c := newEngine(t, func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	c.Put(enginetest.Lone("forgotten", "1", nil), enginetest.Lone("forgotten", "2", nil))
	const line = `level=WARN msg="jobs are waiting, but no connected worker serves their queue" queue=default kind=forgotten`
	looks := e.leader.CheckUnserved(t.Context(), nil)
	if n := log.count(line); n != 0 {
		t.Errorf("logged at the first look: %d", n)
	}
	for range 3 {
		looks = e.leader.CheckUnserved(t.Context(), looks)
	}
	if n := log.count(line); n != 1 {
		t.Errorf("logged %d times, want once", n)
	}
	if _, err := c.Queues.Pause(t.Context(), connect.NewRequest(&heddlev1.QueueServicePauseRequest{Queue: "default"})); err != nil {
		t.Fatal(err)
	}
	looks = e.leader.CheckUnserved(t.Context(), nil)
	if len(looks) != 0 {
		t.Errorf("in a paused queue: %v", looks)
	}
}
