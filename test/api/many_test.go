package api

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/harness"
)

// A queue for each customer: one worker serves as many as it may, with as many
// kinds as it may have.
func TestOneWorkerForManyQueues(t *testing.T) {
	t.Parallel()
	e, _ := harness.NewEngine(t, nil)
	c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{"http://" + e.Addr()}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	queues := make([]string, bounds.Queues)
	for i := range queues {
		queues[i] = fmt.Sprintf("customer %d", i)
	}
	w := heddle.NewWorker(c, heddle.WorkerConfig{Queues: queues})
	var ran atomic.Int32
	for i := range bounds.Kinds {
		heddle.NewKind[int, heddle.None](fmt.Sprintf("kind %d", i)).Do(w, func(context.Context, int) error { ran.Add(1); return nil })
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	wf := heddle.NewWorkflow("all")
	const each = 3
	wf.AddAll(func(yield func(heddle.Job) bool) {
		for i := range each * len(queues) {
			kind := heddle.NewKind[int, heddle.None](fmt.Sprintf("kind %d", bounds.Kinds-1-i%10))
			if !yield(kind.Job(i, heddle.JobOptions{Queue: queues[i%len(queues)]})) {
				return
			}
		}
	})
	run, err := c.Submit(ctx, wf)
	if err != nil {
		t.Fatal(err)
	}
	work, stop := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() { done <- w.Run(work) }()
	start := time.Now()
	if o, err := run.Wait(ctx); o != heddle.Succeeded || err != nil {
		t.Errorf("%v, %v", o, err)
	}
	t.Logf("%d jobs of %d queues in %v", ran.Load(), len(queues), time.Since(start))
	stop()
	if err := await.Receive(t, "it ends", done); err != nil {
		t.Error(err)
	}
	if n := ran.Load(); n != each*bounds.Queues {
		t.Errorf("%d ran", n)
	}
}
