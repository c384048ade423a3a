package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"syscall"
	"time"
)

// faults maps names to the failures that the demo can inject. Each failure lasts for about d.
var faults = map[string]func(ctx context.Context, c *cluster, leader *node, d time.Duration) (what string, err error){
	"kill": func(ctx context.Context, c *cluster, leader *node, d time.Duration) (string, error) {
		return "kill -9 the leader " + leader.id, errors.Join(leader.kill(), wait(ctx, d), c.start(leader))
	},
	"stop": func(ctx context.Context, _ *cluster, leader *node, d time.Duration) (string, error) {
		process := leader.process.Process
		return fmt.Sprintf("stop %s for %v", leader.id, d), errors.Join(process.Signal(syscall.SIGSTOP), wait(ctx, d), process.Signal(syscall.SIGCONT))
	},
	"all": func(ctx context.Context, c *cluster, _ *node, d time.Duration) (string, error) {
		var errs []error
		for _, n := range c.nodes {
			errs = append(errs, n.kill())
		}
		errs = append(errs, wait(ctx, d/4))
		for _, n := range c.nodes {
			errs = append(errs, c.start(n))
		}
		return "kill -9 every node", errors.Join(errs...)
	},
	"restart": func(ctx context.Context, c *cluster, _ *node, _ time.Duration) (string, error) {
		for _, n := range c.nodes {
			if err := errors.Join(n.stop(), c.start(n)); err != nil {
				return "", err
			}
			back := func(ctx context.Context) bool { _, member := n.leads(ctx); return member }
			if err := until(ctx, n.id+" does not come back", back); err != nil {
				return "", err
			}
		}
		return "restart every node in turn", nil
	},
}

// harm injects failures one at a time. For each, it returns the longest interval in which no job started.
func harm(ctx context.Context, c *cluster, starts *record, o options, out io.Writer) ([]time.Duration, error) {
	r := rand.New(rand.NewPCG(o.seed, 0))
	between := func(low, high time.Duration) time.Duration {
		return (low + time.Duration(r.Int64N(int64(high-low)))).Round(100 * time.Millisecond)
	}
	begun := time.Now()
	until := begun.Add(time.Duration(o.minutes * float64(time.Minute)))
	fmt.Fprintf(out, "\n%7s  %-32s %8s %8s  %s\n", "at", "what", "jobs/s", "gap", "who leads then")
	var gaps []time.Duration
	for i := 0; o.n > 0 && i < o.n || o.n == 0 && time.Now().Before(until); i++ {
		if err := wait(ctx, between(time.Second, 3*time.Second)); err != nil {
			return gaps, err
		}
		leader, err := c.leader(ctx)
		if err != nil {
			return gaps, err
		}
		before, at := starts.begun(), time.Now()
		starts.gap()
		what, err := faults[o.faults[i%len(o.faults)]](ctx, c, leader, between(time.Second, 4*time.Second))
		if err == nil {
			err = starts.await(ctx, 50)
		}
		if err == nil { // not sooner: a node that was frozen believes for a moment that it still leads
			leader, err = c.leader(ctx)
		}
		if err != nil {
			return gaps, fmt.Errorf("%s: %w", what, err)
		}
		gap := starts.gap()
		gaps = append(gaps, gap)
		fmt.Fprintf(out, "%7s  %-32s %8.0f %6dms  %s\n", time.Since(begun).Round(100*time.Millisecond), what,
			float64(starts.begun()-before)/time.Since(at).Seconds(), gap.Milliseconds(), leader.id)
	}
	return gaps, nil
}

func wait(ctx context.Context, d time.Duration) error {
	over := time.NewTimer(d)
	defer over.Stop()
	select {
	case <-over.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
