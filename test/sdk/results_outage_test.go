package sdk

import (
	"context"
	"errors"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// tryCounter is an HTTP client that counts the tries of result reads and additions.
type tryCounter struct{ reads, additions atomic.Int32 }

func (c *tryCounter) Do(req *http.Request) (*http.Response, error) {
	switch path.Base(req.URL.Path) {
	case "Results":
		c.reads.Add(1)
	case "Append":
		c.additions.Add(1)
	}
	return http.DefaultClient.Do(req)
}

// The tests in package sdk simulate the engine's errors. This test gets them from a real crash of Postgres.
func TestAFanInJobSurvivesAPostgresCrash(t *testing.T) {
	t.Parallel()
	const members, resultBytes = 300, 100_000 // more than a connection can buffer
	postgres := pgtest.Server(t, true, nil)
	p := openWith(t, func(cfg *engine.Config) { cfg.Postgres = postgres.DSN() })
	var tries tryCounter
	p.c = must(heddle.NewClient(heddle.ClientConfig{Addrs: []string{p.addr}, HTTPClient: &tries, Logger: p.log.logger()}))

	member := heddle.NewKind[int, string]("outage.member")
	total := heddle.NewKind[heddle.None, int]("outage.total", noSecondTry)
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		member.Handle(w, func(_ context.Context, size int) (string, error) { return strings.Repeat("x", size), nil })
		total.Handle(w, func(ctx context.Context, _ heddle.None) (sum int, _ error) {
			added := make(chan error, 1)
			for m, err := range member.AllResults(ctx, "members") {
				if err != nil {
					return 0, err
				}
				if sum == 0 {
					postgres.Kill()
					go func() { added <- heddle.AddNow(ctx, "key", func(g *heddle.Group) { g.Add(member.Job(1)) }) }()
				}
				sum += len(m.Value)
			}
			return sum, <-added
		})
	})
	wf := heddle.NewWorkflow("outage")
	batch := wf.Batch("members")
	batch.AddAll(slices.Values(slices.Repeat([]heddle.Job{member.Job(resultBytes)}, members)))
	wf.Add(total.Job(heddle.None{}, heddle.JobOptions{Name: "total"})).After(batch)
	run := p.submit(wf)

	p.until("both calls are retried", func() bool { return tries.reads.Load() > 2 && tries.additions.Load() > 1 })
	if err := postgres.Launch(p.ctx); err != nil {
		t.Fatal(err)
	}
	p.ends(run, heddle.Succeeded)
	if sum := must(total.ResultOf(p.ctx, run, "total")); sum != members*resultBytes {
		t.Errorf("the total is %d, want %d", sum, members*resultBytes)
	}
	if jobs := must(run.Get(p.ctx)).Jobs.Total; jobs != members+2 {
		t.Errorf("the run has %d jobs, want %d", jobs, members+2)
	}
}

// resultCutter is an interceptor that breaks the first stream of results after its first page.
type resultCutter struct {
	connect.UnaryInterceptorFunc
	receives *atomic.Int32
}

func (resultCutter) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc { return next }

func (c resultCutter) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return func(ctx context.Context, spec connect.Spec) connect.StreamingClientConn {
		return cutStream{next(ctx, spec), c.receives}
	}
}

type cutStream struct {
	connect.StreamingClientConn
	receives *atomic.Int32
}

func (s cutStream) Receive(message any) error {
	if s.receives.Add(1) == 2 {
		return connect.NewError(connect.CodeUnavailable, errors.New("the stream was cut"))
	}
	return s.StreamingClientConn.Receive(message)
}

// Only the engine can notice a change to a result that the reader has not received yet.
func TestAnInterruptedReadNoticesAChangeToALaterJob(t *testing.T) {
	t.Parallel()
	const members, resultBytes = 30, 100_000 // two pages
	p := openWith(t, func(*engine.Config) {})
	member := heddle.NewKind[int, string]("changed.member")
	var postpone atomic.Bool
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		member.Handle(w, func(_ context.Context, size int) (string, error) {
			if postpone.Load() {
				return "", heddle.Snooze(time.Hour)
			}
			return strings.Repeat("x", size), nil
		})
	})
	for _, change := range []string{"nothing", "it has run again", "it will run again"} {
		wf := heddle.NewWorkflow(change)
		batch := wf.Batch("members")
		batch.AddAll(slices.Values(slices.Repeat([]heddle.Job{member.Job(resultBytes)}, members-1)))
		batch.Add(member.Job(1, heddle.JobOptions{Name: "last"}))
		run := p.submit(wf)
		p.ends(run, heddle.Succeeded)

		cutter := resultCutter{receives: new(atomic.Int32)}
		reader := must(heddle.NewClient(heddle.ClientConfig{Addrs: []string{p.addr}, Interceptors: []connect.Interceptor{cutter}}))
		t.Cleanup(reader.Close)
		var yields int
		var lastErr error
		for _, lastErr = range member.AllResultsOf(p.ctx, reader.Run(run.ID()), "members") {
			yields++
			if yields > 1 || change == "nothing" {
				continue
			}
			postpone.Store(change == "it will run again")
			must(run.Rerun(p.ctx, "members/last"))
			if change == "it has run again" {
				p.ends(run, heddle.Succeeded)
			}
		}
		if change == "nothing" && (yields != members || lastErr != nil) || change != "nothing" && !errors.Is(lastErr, heddle.ErrUnavailable) {
			t.Errorf("%s: the read yielded %d times, and ended with %v", change, yields, lastErr)
		}
	}
}
