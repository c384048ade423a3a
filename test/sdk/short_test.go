package sdk

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

// atOnce runs so many callers, and waits for them.
func atOnce(n int, call func(i int)) {
	var callers sync.WaitGroup
	for i := range n {
		callers.Go(func() { call(i) })
	}
	callers.Wait()
}

// Callers share their calls and commits with each other, but each gets its own answer, of whatever sort.
func TestManyCallersGetTheirOwnAnswers(t *testing.T) {
	p := openShared(t)
	type order struct {
		N     int
		Again bool
	}
	// Of four orders, one fails, one has a long result and one a result that the engine keeps in no memory.
	answer := func(n int) (string, error) {
		if n%4 == 0 {
			return "", heddle.NoRetry(fmt.Errorf("order %d is refused", n))
		}
		return strings.Repeat(strconv.Itoa(n)+".", []int{0, 1, 1000, 10_000}[n%4]), nil
	}
	var steps atomic.Int64
	job, flow := heddle.NewKind[order, string]("short.job"), heddle.NewFlowKind[order, string]("short.flow")
	p.work(heddle.WorkerConfig{Slots: 100}, func(w *heddle.Worker) {
		job.Handle(w, func(ctx context.Context, o order) (string, error) {
			n, err := heddle.Step(ctx, "echo", func(context.Context) (int, error) { steps.Add(1); return o.N, nil })
			if err != nil {
				return "", err
			}
			return answer(n)
		})
		flow.Handle(w, func(f *heddle.Flow, o order) (string, error) {
			if o.Again {
				return "", flow.Again(order{N: o.N})
			}
			n, err := heddle.RunStep(f, "echo", func(context.Context) (int, error) { steps.Add(1); return o.N, nil })
			if err != nil {
				return "", err
			}
			return answer(n)
		})
	})
	const callers, calls = 50, 12
	atOnce(callers, func(caller int) {
		for i := range calls {
			o, call := order{N: caller*calls + i, Again: i%3 == 2}, flow.Call
			if i%3 == 0 {
				call = job.Call
			}
			got, err := call(p.ctx, p.c, o)
			if want, why := answer(o.N); got != want || (err == nil) != (why == nil) || why != nil && !strings.Contains(err.Error(), why.Error()) {
				t.Errorf("order %d: %.20q, %v", o.N, got, err)
			}
		}
	})
	if n := steps.Load(); n != callers*calls {
		t.Errorf("%d steps have run, want %d", n, callers*calls)
	}
}

// A caller who gives up does not take the others with it, and a run that is retried is waited for anew.
func TestWaitingTogether(t *testing.T) {
	p := openShared(t)
	var again atomic.Bool
	gate := make(chan struct{})
	held, twice := heddle.NewKind[heddle.None, heddle.None]("short.held"), heddle.NewFlowKind[heddle.None, heddle.None]("short.twice")
	p.work(heddle.WorkerConfig{Slots: 50}, func(w *heddle.Worker) {
		held.Do(w, func(context.Context, heddle.None) error {
			<-gate
			if again.Load() {
				return heddle.NoRetry(errors.New("not twice"))
			}
			return nil
		})
		twice.Do(w, func(f *heddle.Flow, _ heddle.None) error {
			_, err := held.Run(f, heddle.None{}, heddle.JobOptions{Name: "first"})
			return err
		})
	})
	var impatient sync.WaitGroup
	impatient.Add(10)
	go func() { impatient.Wait(); close(gate) }()
	atOnce(20, func(i int) {
		ctx, giveUp := context.WithCancel(p.ctx)
		defer giveUp()
		run, err := p.c.Submit(ctx, held.Job(heddle.None{}))
		if err != nil {
			t.Error(err)
		}
		if i%2 == 0 {
			defer impatient.Done()
			go giveUp()
		}
		if outcome, err := run.Wait(ctx); errors.Is(err, context.Canceled) != (i%2 == 0) || i%2 == 1 && outcome != heddle.Succeeded {
			t.Errorf("caller %d: %v, %v", i, outcome, err)
		}
	})
	run := p.submit(twice.Job(heddle.None{}))
	p.ends(run, heddle.Succeeded)
	again.Store(true)
	if _, err := run.Retry(p.ctx, heddle.RetryOptions{Path: "first", Downstream: true}); err != nil {
		t.Fatal(err)
	}
	p.ends(run, heddle.Failed)
}

// Signals that come at once share commits. Each node takes one, and its sender alone is told so.
func TestSignalsAtOnce(t *testing.T) {
	p := openShared(t)
	const waits, rivals = 30, 3
	vote, start := heddle.NewSignal[int]("vote"), heddle.NewSignal[heddle.None]("start")
	wf := heddle.NewWorkflow("votes")
	started := wf.Add(start.Wait(0, heddle.JobOptions{Name: "start"}))
	for i := range waits {
		if node := wf.Add(vote.Wait(0, heddle.JobOptions{Name: strconv.Itoa(i)})); i%2 == 0 {
			node.After(started) // its signal is kept
		}
	}
	run := p.submit(wf)
	var counted [waits * rivals]bool
	atOnce(len(counted), func(i int) {
		var err error
		counted[i], err = vote.Offer(p.ctx, run, strconv.Itoa(i/rivals), i)
		if err != nil {
			t.Error(err)
		}
	})
	if err := start.Send(p.ctx, run, "start", heddle.None{}); err != nil {
		t.Fatal(err)
	}
	p.ends(run, heddle.Succeeded)
	for i, told := range counted {
		if got, err := vote.ResultOf(p.ctx, run, strconv.Itoa(i/rivals)); err != nil || told != (got == i) {
			t.Errorf("the sender of %d was told %v, and the node has %d, %v", i, told, got, err)
		}
	}
}

// Programs know a flow by its key, or by its first run.
func TestAFlowIsReachedAfterAgain(t *testing.T) {
	p := openShared(t)
	var mended atomic.Bool
	account := heddle.NewFlowKind[bool, string]("short.account")
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		account.Handle(w, func(f *heddle.Flow, later bool) (string, error) {
			if !later {
				return "", account.Again(true)
			}
			return item.Receive(f), heddle.DoStep(f, "book", func(context.Context) error {
				if !mended.Load() {
					return heddle.NoRetry(errors.New("closed"))
				}
				return nil
			})
		})
	})
	if err := item.PostTo(p.ctx, p.c, "ann", "early"); !errors.Is(err, heddle.ErrNotFound) {
		t.Errorf("before the flow: %v", err)
	}
	run := p.submit(account.Job(false, heddle.JobOptions{Unique: "ann"}))
	if err := item.Send(p.ctx, run, "", "tea"); err == nil || !strings.Contains(err.Error(), "use Post") {
		t.Errorf("Send: %v", err)
	}
	if err := item.PostTo(p.ctx, p.c, "ann", "tea"); err != nil {
		t.Fatal(err)
	}
	p.ends(run, heddle.Failed)
	mended.Store(true)
	if n, err := run.Retry(p.ctx, heddle.RetryOptions{}); n != 1 || err != nil {
		t.Fatal(n, err)
	}
	p.ends(run, heddle.Succeeded)
	if got, err := account.ResultOf(p.ctx, run, ""); got != "tea" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}
