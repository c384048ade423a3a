package sdk

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/embedded"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/logtest"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/harness"
)

func TestMain(m *testing.M) {
	if addr, dsn, yes := strings.Cut(os.Getenv(stepsWorker), " "); yes {
		if err := workUntilKilled(addr, dsn); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(harness.Main(m))
}

// limit bounds a test that hangs.
const limit = 3 * time.Minute

// lines is a log to look into.
type lines struct{ logtest.Log }

// with gives the lines that hold all of these parts.
func (l *lines) with(parts ...string) (found []string) {
next:
	for line := range strings.Lines(l.String()) {
		for _, part := range parts {
			if !strings.Contains(line, part) {
				continue next
			}
		}
		found = append(found, line)
	}
	return found
}

func (l *lines) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// place is an engine with a client.
type place struct {
	t        *testing.T
	ctx      context.Context
	giveUp   context.CancelFunc // ends ctx
	addr     string
	c        *heddle.Client
	log, his lines // the client's and the engine's
}

// open starts an engine on a database of its own.
func open(t *testing.T) *place {
	t.Helper()
	t.Parallel()
	return openWith(t, func(*engine.Config) {})
}

// openShared borrows an engine that may have the finished runs of other tests. Prefer it to open, unless the test
// lists or counts jobs, or reads the engine's log.
func openShared(t *testing.T) *place {
	t.Helper()
	t.Parallel()
	p := &place{t: t}
	p.connect(harness.SharedEngine(t))
	return p
}

func openWith(t *testing.T, change func(*engine.Config)) *place {
	t.Helper()
	p := &place{t: t}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the engine's complaints:\n%s", strings.Join(append(p.his.with("level=WARN"), p.his.with("level=ERROR")...), ""))
		}
	})
	cfg := embedded.Config(enginetest.Database(t))
	cfg.Logger = p.his.logger()
	change(&cfg)
	p.connect("http://" + embedded.Start(t, cfg).Addr())
	return p
}

// connect creates the client, and starts the test's time limit.
func (p *place) connect(url string) {
	p.t.Helper()
	p.addr = url
	p.ctx, p.giveUp = context.WithTimeout(p.t.Context(), rounds.Of(limit, 10*limit)) // a large size has over ten times the work
	p.t.Cleanup(p.giveUp)
	// On a starved machine, an engine can take longer for a large graph than a client waits by default.
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{url}, RetryFor: limit, Logger: p.log.logger()})
	if err != nil {
		p.t.Fatal(err)
	}
	p.c = client
	p.t.Cleanup(client.Close)
}

// work runs a worker until the test ends.
func (p *place) work(cfg heddle.WorkerConfig, register func(w *heddle.Worker)) {
	p.t.Helper()
	w := heddle.NewWorker(p.c, cfg)
	register(w)
	ctx, stop := context.WithCancel(context.WithoutCancel(p.ctx))
	done := make(chan error, 1)
	go func() { done <- w.Run(ctx) }()
	p.t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			p.t.Errorf("worker: %v", err)
		}
	})
}

// submit submits and ends the test if that fails.
func (p *place) submit(w heddle.Work) *heddle.Run {
	p.t.Helper()
	run, err := p.c.Submit(p.ctx, w)
	if err != nil {
		p.t.Fatal(err)
	}
	return run
}

// ends awaits the end of a run.
func (p *place) ends(run *heddle.Run, want heddle.Outcome) {
	p.t.Helper()
	if o, err := run.Wait(p.ctx); err != nil || o != want {
		p.t.Fatalf("%s: %v, %v, want %v", run.ID(), o, err, want)
	}
}
