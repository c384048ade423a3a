package engine

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/stoptime"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// An engine and a worker that end with the same context end in the right order:
// what the worker has done is recorded, and nothing is done twice.
func TestRunStopsTheEngineLast(t *testing.T) {
	t.Parallel()
	config := testConfig(t, enginetest.Database(t))
	const jobs, slots = 60, 20
	var mu sync.Mutex
	sent := map[int]int{}
	mail := heddle.NewKind[int, heddle.None]("mail")
	program := func(ctx context.Context, begun chan<- struct{}, flow func(context.Context, *heddle.Client) error) error {
		e, err := New(config)
		if err != nil {
			t.Fatal(err)
		}
		c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{"http://" + config.Listen}, Logger: config.Logger})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		w := heddle.NewWorker(c, heddle.WorkerConfig{Slots: slots})
		mail.Do(w, func(_ context.Context, n int) error {
			begun <- struct{}{}
			<-ctx.Done() // all of them return after the stop has begun
			mu.Lock()
			defer mu.Unlock()
			sent[n]++
			return nil
		})
		return e.Run(ctx, w.Run, func(ctx context.Context) error { return flow(ctx, c) })
	}

	var run *heddle.Run
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	begun := make(chan struct{}, jobs)
	err := program(ctx, begun, func(ctx context.Context, c *heddle.Client) (err error) {
		wf := heddle.NewWorkflow("mails")
		for n := range jobs {
			wf.Add(mail.Job(n))
		}
		run, err = c.Submit(ctx, wf)
		if err != nil {
			return err
		}
		for range slots {
			<-begun
		}
		stop()
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	done := len(sent)
	if done < slots {
		t.Errorf("%d mails went out, and %d jobs were running at the stop", done, slots)
	}
	// The same program goes on with the others.
	ctx, stop = context.WithCancel(t.Context())
	defer stop()
	err = program(ctx, make(chan struct{}, jobs), func(ctx context.Context, c *heddle.Client) error {
		defer stop()
		s, err := c.Run(run.ID()).Get(ctx)
		if err != nil {
			return err
		}
		if int(s.Jobs.Succeeded) != done {
			t.Errorf("%d jobs are recorded as done, and %d mails went out", s.Jobs.Succeeded, done)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for n, times := range sent {
		if times != 1 {
			t.Errorf("mail %d went out %d times", n, times)
		}
	}
}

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
	if err == nil || !strings.Contains(err.Error(), "1 of the functions beside it did not return within 10ms") {
		t.Errorf("%v", err)
	}
}

// The times that the documentation promises.
func TestRunTimes(t *testing.T) {
	if all := defaultRunTimeouts.functions.Total() + defaultRunTimeouts.engine; all != 28*time.Second {
		t.Errorf("a stop takes up to %s", all)
	}
}

// Asked to stop before Postgres answers, Run has nothing to complain about.
func TestRunStoppedEarly(t *testing.T) {
	t.Parallel()
	config := testConfig(t, "postgres://nobody@127.0.0.1:1/none")
	e, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	stop()
	if err := e.Run(ctx, func(context.Context) error { t.Error("it is called"); return nil }); err != nil {
		t.Error(err)
	}
}
