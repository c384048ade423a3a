package faults

import (
	"log/slog"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/porttest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/internal/rig"
)

// server is an engine at an address that outlives its processes.
type server struct {
	t      testing.TB
	config rig.EngineConfig
	// process is the present one.
	*process
}

// startTime bounds the start of an engine on a busy machine.
const startTime = 2 * time.Minute

// serve starts an engine and waits until it dispatches.
func serve(t testing.TB, dsn string, ttl time.Duration) *server {
	t.Helper()
	s := newServer(t, dsn, t.TempDir(), ttl)
	s.launch()
	return s
}

// newServer is an engine that is still to be launched.
func newServer(t testing.TB, dsn, dir string, ttl time.Duration) *server {
	t.Helper()
	return &server{t: t, config: rig.EngineConfig{Postgres: dsn, Dir: dir, Listen: porttest.Addrs(t, 1)[0], TTL: ttl}}
}

// launch starts the engine's process and waits until it dispatches.
func (s *server) launch() {
	s.t.Helper()
	s.process = play(s.t, rig.EnginePart, "engine", s.config)
	s.hear("ready", startTime)
}

func (s *server) url() string { return "http://" + s.config.Listen }

// client gives a client of the SDK that patiently repeats its calls.
func (s *server) client(change func(*heddle.ClientConfig)) *heddle.Client {
	s.t.Helper()
	config := heddle.ClientConfig{Addrs: []string{s.url()}, RetryFor: time.Minute, Logger: slog.New(slog.DiscardHandler)}
	if change != nil {
		change(&config)
	}
	c, err := heddle.NewClient(config)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(c.Close)
	return c
}
