package sdk

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/embedded"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestCallsExplainThatTheEmbeddedEngineHasNotBeenStarted(t *testing.T) {
	t.Parallel()
	const cause = "the embedded engine has not been started"
	p := &place{t: t}
	cfg := embedded.Config(enginetest.Database(t))
	cfg.Logger = p.his.logger()
	e := must(engine.New(cfg))
	t.Cleanup(func() { e.Stop(context.Background()) })
	c := must(heddle.NewClient(heddle.ClientConfig{Addrs: []string{"http://engine"}, HTTPClient: e.HTTPClient()}))
	kind := heddle.NewKind[int, int]("count")
	calls := map[string]func(context.Context) error{
		"plain call": func(ctx context.Context) error { return c.PutLimit(ctx, heddle.Limit{Match: "db", Running: 1}) },
		"submit":     func(ctx context.Context) error { _, err := c.Submit(ctx, kind.Job(1)); return err },
		"call":       func(ctx context.Context) error { _, err := kind.Call(ctx, c, 1); return err },
		"stream": func(ctx context.Context) error {
			_, err := kind.ResultOf(ctx, c.Run("01a28863-1f0e-7000-8000-000000000000"), "")
			return err
		},
		"wait": func(ctx context.Context) error {
			_, err := c.Run("01a28863-1f0e-7000-8000-000000000000").Wait(ctx)
			return err
		},
	}
	waited := make(chan error, 1)
	go func() { waited <- calls["plain call"](t.Context()) }()
	for name, call := range calls {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		if err := call(ctx); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), cause) {
			t.Errorf("%s: %v", name, err)
		}
		cancel()
	}
	await.Until(t, "the cause is logged", func() bool { return len(p.his.with(cause)) == 1 })
	if err := e.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := await.Receive(t, "the waiting call returns", waited); err != nil {
		t.Error(err)
	}
}

// An embedded engine cannot start again, so the client does not retry.
func TestCallsToAStoppedEmbeddedEngineFailImmediately(t *testing.T) {
	t.Parallel()
	e := must(engine.New(embedded.Config(enginetest.Database(t))))
	c := must(heddle.NewClient(heddle.ClientConfig{Addrs: []string{"http://engine"}, HTTPClient: e.HTTPClient(), RetryFor: time.Hour}))
	job := heddle.NewKind[int, int]("count").Job(1)
	if err := e.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	run, err := c.Submit(t.Context(), job)
	if err := errors.Join(err, e.Stop(t.Context())); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
	defer cancel()
	_, submitErr := c.Submit(ctx, job)
	_, waitErr := run.Wait(ctx)
	for i, err := range []error{submitErr, waitErr, run.Cancel(ctx)} {
		if !errors.Is(err, heddle.ErrUnavailable) || ctx.Err() != nil {
			t.Errorf("call %d: %v", i, err)
		}
	}
}

func TestAFilterWithoutTheFlowPrefixIsExplained(t *testing.T) {
	p := open(t)
	p.submit(heddle.NewFlowKind[int, int]("export").Job(1))
	bare := heddle.JobFilter{Kind: "export"}
	warnings := func() int { return len(p.log.with("flow:export")) }
	if jobs := p.jobs(bare); len(jobs) != 0 || warnings() != 1 {
		t.Errorf("listed %d jobs, with %d warnings", len(jobs), warnings())
	}
	if s := p.operated(p.c.CancelJobs(p.ctx, bare)); s.Changed != 0 || warnings() != 2 {
		t.Errorf("cancelled %d jobs, with %d warnings", s.Changed, warnings())
	}
	p.submit(heddle.NewKind[int, int]("export").Job(1))
	if s := p.operated(p.c.CancelJobs(p.ctx, bare)); s.Changed != 1 || warnings() != 2 {
		t.Errorf("beside a plain job: cancelled %d jobs, with %d warnings", s.Changed, warnings())
	}
}
