package chaos

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/internal/rig"
)

var paid = heddle.NewSignal[int]("paid")

// Signals are sent while leaders are killed (-9), some before their node is reached and some
// after. Each one that is acknowledged ends its wait, and a second one changes nothing.
func TestSignalsWhileLeadersDie(t *testing.T) {
	rounds.Long(t)
	w := newWorld(t, func(s *Setup) { s.Pause = time.Second })
	c, err := heddle.NewClient(heddle.ClientConfig{Addrs: w.Cluster.URLs(), RetryFor: 3 * time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()

	var senders sync.WaitGroup
	defer senders.Wait()
	sending, stop := context.WithCancel(ctx)
	defer stop()
	runs := make([][]*heddle.Run, 4) // of each sender
	for s := range runs {
		senders.Go(func() {
			for n := 0; pause(sending, 20*time.Millisecond) == nil; n++ {
				run, err := payTwice(ctx, c, n)
				if err != nil {
					t.Error(err)
					return
				}
				runs[s] = append(runs[s], run)
			}
		})
	}
	killed := w.killLeaders(t, max(15*time.Second, time.Duration(*minutes*float64(time.Minute))))
	stop()
	senders.Wait()

	sent := 0
	for _, own := range runs {
		for n, run := range own {
			if o, err := run.Wait(ctx); err != nil || o != heddle.Succeeded {
				t.Fatalf("workflow %s: %v, %v", run.ID(), o, err)
			}
			if got, err := paid.ResultOf(ctx, run, "paid"); err != nil || got != n {
				t.Errorf("workflow %s got the signal %d, want %d: %v", run.ID(), got, n, err)
			}
			sent++
		}
	}
	t.Logf("%d waits, %d leaders killed", sent, killed)
	if sent == 0 {
		t.Error("no signal was sent")
	}
	w.judge(t, 2*time.Minute)
}

// payTwice submits a workflow that waits, and sends it n and then another value.
func payTwice(ctx context.Context, c *heddle.Client, n int) (*heddle.Run, error) {
	task := rig.TaskKind(nil)
	wf := heddle.NewWorkflow("order")
	wait := wf.Add(paid.Wait(0, heddle.JobOptions{Name: "paid"}))
	if n%2 == 1 {
		wait.After(wf.Add(task.Job(rig.Task{Busy: n % 10})))
	}
	wf.Add(task.Job(rig.Task{})).After(wait)
	run, err := c.Submit(ctx, wf)
	if err != nil {
		return nil, err
	}
	if err := paid.Send(ctx, run, "paid", n); err != nil {
		return nil, err
	}
	if err := paid.Send(ctx, run, "paid", -1); !errors.Is(err, heddle.ErrRefused) { // it is, once the run has ended
		return run, err
	}
	return run, nil
}
