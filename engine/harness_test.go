package engine

import (
	"log/slog"
	"testing"

	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/porttest"
)

// testWriter sends the log to the test's output.
type testWriter struct{ t testing.TB }

func (w testWriter) Write(p []byte) (int, error) {
	w.t.Logf("%s", p[:max(len(p)-1, 0)])
	return len(p), nil
}

func testConfig(t testing.TB, dsn string) Config {
	c := DefaultConfig()
	c.Postgres, c.DataDir, c.Listen = dsn, t.TempDir(), porttest.Addrs(t, 1)[0]
	c.MaxConns = minConns // each takes longer than what most tests ask for
	c.Logger = slog.New(slog.NewTextHandler(testWriter{t}, &slog.HandlerOptions{Level: slog.LevelInfo}))
	return c
}

// limit is far beyond what anything takes on a busy machine.
const limit = enginetest.Patience
