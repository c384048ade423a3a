package api

import (
	"context"
	"sync"
	"testing"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/harness"
)

// An engine and a worker that end with the same context end in the right order:
// what the worker has done is recorded, and nothing is done twice.
func TestRunStopsTheEngineLast(t *testing.T) {
	t.Parallel()
	config := harness.EngineConfig(t, enginetest.Database(t))
	const jobs, slots = 60, 20
	var mu sync.Mutex
	sent := map[int]int{}
	mail := heddle.NewKind[int, heddle.None]("mail")
	program := func(ctx context.Context, begun chan<- struct{}, flow func(context.Context, *heddle.Client) error) error {
		e, err := engine.New(config)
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
