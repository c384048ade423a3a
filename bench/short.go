package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/pprof"
	"sync"
	"sync/atomic"
	"time"
)

// shape is a short workflow: a caller starts it, and waits for its result.
type shape struct {
	// steps is how many durable steps it takes, one after the other.
	steps int
	// flow: Heddle runs it as a flow. graph: as jobs in a row. Otherwise it is one job with steps.
	flow, graph bool
	// strict: Heddle runs the flow as a strict one. It makes no difference to other peers.
	strict bool
	// children is how many child workflows it starts and waits for.
	children int
	// messages: there is one long workflow for each caller, and what is measured is a message to it.
	messages bool
}

var shapes = map[string]shape{
	"job0": {}, "job4": {steps: 4}, "job10": {steps: 10},
	"flow0": {flow: true}, "flow4": {flow: true, steps: 4}, "flow10": {flow: true, steps: 10},
	"flow4-strict": {flow: true, strict: true, steps: 4},
	"graph4":       {graph: true, steps: 4}, "children4": {flow: true, children: 4}, "messages": {flow: true, messages: true},
}

// caller is a peer that runs short workflows, with the handlers in this process.
type caller interface {
	open(ctx context.Context, dsn string, o options) error
	close()
	// call runs a workflow and returns its result, which is n plus 1 for each step or child.
	call(ctx context.Context, s shape, n int) (int, error)
	// listen starts a workflow that receives messages, and calls got for each. send sends it one.
	listen(ctx context.Context, n int, got func()) (send func(context.Context) error, err error)
	enginePids() []int
}

var callers = map[string]func() caller{
	"heddle":                   func() caller { return &heddleCaller{heddleSystem: heddleSystem{nodes: 1}} },
	"heddle-discover":          func() caller { return &heddleCaller{heddleSystem: heddleSystem{nodes: 1, discover: true}} },
	"heddle-embedded":          func() caller { return &heddleCaller{embedded: true} },
	"heddle-resident":          func() caller { return &heddleCaller{heddleSystem: heddleSystem{nodes: 1}, resident: true} },
	"heddle-embedded-resident": func() caller { return &heddleCaller{embedded: true, resident: true} },
	"dbos":                     func() caller { return &dbosCaller{} },
}

// warmUp is not measured: connections are opened and statements prepared.
const warmUp = time.Second

// short lets o.callers run workflows of a shape, each one after the other.
func short(ctx context.Context, pg *postgres, c caller, s shape, o options, r *Result) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// Callers that came before the peer was ready would still be backing off after the warm-up.
	if _, err := c.call(ctx, shape{}, 0); err != nil {
		return err
	}
	var measuring, over atomic.Bool
	var wg sync.WaitGroup
	times := make([][]time.Duration, o.callers)
	for i := range o.callers {
		wg.Go(func() {
			one, err := oneCall(ctx, c, s, i)
			for err == nil && !over.Load() {
				began := time.Now()
				err = one()
				if measuring.Load() {
					times[i] = append(times[i], time.Since(began))
				}
			}
			if err != nil {
				cancel(err)
			}
		})
	}
	pause := func(d time.Duration) {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	pause(warmUp + 20*o.away)
	all := processes{postgres: o.postgres, engines: c.enginePids(), worker: os.Getpid()}
	stop := profileHere(o, r)
	wal, err := pg.wal(ctx)
	cpu, began := all.cpu(), time.Now()
	measuring.Store(true)
	pause(time.Duration(o.seconds) * time.Second)
	measuring.Store(false)
	r.Seconds = time.Since(began).Seconds()
	used := all.cpu()
	after, _ := pg.wal(ctx)
	stop()
	over.Store(true)
	wg.Wait()
	var ms []float64
	for _, list := range times {
		for _, d := range list {
			ms = append(ms, d.Seconds()*1000)
		}
	}
	if why := context.Cause(ctx); why != nil || err != nil || len(ms) == 0 {
		return fmt.Errorf("%d workflows ended: %v, %v", len(ms), why, err)
	}
	r.Jobs, r.Callers, r.Rate = len(ms), o.callers, float64(len(ms))/r.Seconds
	r.P50ms, r.P99ms = quantile(ms, 0.5), quantile(ms, 0.99)
	r.CPU, r.WALBytes = used.perJob(cpu, r.Jobs), float64(after-wal)/float64(r.Jobs)
	return nil
}

// oneCall returns what a caller repeats.
func oneCall(ctx context.Context, c caller, s shape, n int) (func() error, error) {
	if !s.messages {
		return func() error {
			got, err := c.call(ctx, s, n)
			return checkResult(got, n+s.steps+s.children, err)
		}, nil
	}
	got := make(chan struct{}, 1)
	send, err := c.listen(ctx, n, func() { got <- struct{}{} })
	return func() error {
		if err := send(ctx); err != nil {
			return err
		}
		select {
		case <-got:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}, err
}

// profileHere profiles this process, if asked to, until stop is called.
func profileHere(o options, r *Result) (stop func()) {
	if o.profile == "" {
		return func() {}
	}
	f, err := os.Create(filepath.Join(o.profile, r.Peer+"-"+r.Workload+".pprof"))
	if err == nil {
		err = pprof.StartCPUProfile(f)
	}
	if err != nil {
		slog.Error("profile", "error", err)
	}
	return func() {
		pprof.StopCPUProfile()
		f.Close()
	}
}
