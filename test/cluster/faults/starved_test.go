package faults

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
)

// A worker with the default number of slots has one core, and handlers that compute for longer
// than a session lives. It keeps its jobs. The test is not parallel: the worker is this process.
func TestWorkerShortOfCPUTime(t *testing.T) {
	rounds.Long(t)
	const jobs, ttl = 100, 25 * time.Second
	client := serve(t, enginetest.Database(t), ttl).client(nil)
	compute := heddle.NewKind[heddle.None, heddle.None]("compute")
	wf := heddle.NewWorkflow("images")
	for range jobs {
		wf.Add(compute.Job(heddle.None{}))
	}
	run, err := client.Submit(t.Context(), wf)
	if err != nil {
		t.Fatal(err)
	}

	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var (
		starts atomic.Int64
		all    = make(chan struct{})
		end    time.Time
	)
	w := heddle.NewWorker(client, heddle.WorkerConfig{})
	compute.Do(w, func(context.Context, heddle.None) error {
		if starts.Add(1) == jobs {
			end = time.Now().Add(ttl * 5 / 4)
			close(all)
		}
		<-all
		for time.Now().Before(end) {
		}
		return nil
	})
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	wg.Go(func() {
		if err := w.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	if outcome, err := run.Wait(ctx); err != nil || outcome != heddle.Succeeded || starts.Load() != jobs {
		t.Errorf("%d jobs started %d times and ended %v: %v", jobs, starts.Load(), outcome, err)
	}
}
