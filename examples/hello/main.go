// Command hello shows three jobs: one that runs immediately, one that runs later,
// and one that fails twice before it succeeds.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/heddle-io/heddle/examples/internal/local"
	heddle "github.com/heddle-io/heddle/sdk"
)

// A job kind has a name, an argument type and a result type. Clients and workers share its declaration.
var (
	greet = heddle.NewKind[string, string]("hello.greet")
	flaky = heddle.NewKind[heddle.None, int]("hello.flaky", heddle.JobOptions{
		Retry: &heddle.Retry{Attempts: 5, Backoff: heddle.Fixed, Initial: 100 * time.Millisecond},
	})
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "hello:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	l, err := local.Start(ctx, "127.0.0.1:0", 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Stop()) }()
	fmt.Printf("engine: %[1]s  admin page: %[1]s/\n", l.URL)

	c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{l.URL}})
	if err != nil {
		return err
	}
	defer c.Close()
	w := heddle.NewWorker(c, heddle.WorkerConfig{Slots: 8})
	greet.Handle(w, func(_ context.Context, name string) (string, error) { return "hello, " + name, nil })
	flaky.Handle(w, func(ctx context.Context, _ heddle.None) (int, error) {
		job := heddle.JobInfo(ctx)
		if job.Attempt < 3 {
			return 0, fmt.Errorf("attempt %d did not work out", job.Attempt)
		}
		return job.Attempt, nil
	})
	return l.Run(ctx, w.Run, func(ctx context.Context) error { return follow(ctx, c) })
}

// follow submits the jobs and prints their outcomes.
func follow(ctx context.Context, c *heddle.Client) error {
	// Fire and forget: the job is in Postgres when Submit returns.
	if _, err := c.Submit(ctx, greet.Job("whoever it is")); err != nil {
		return err
	}
	// Submit and wait for the result.
	text, err := greet.Call(ctx, c, "world")
	if err != nil {
		return err
	}
	fmt.Println(text)
	// Delay the job by half a second.
	start := time.Now()
	text, err = greet.Call(ctx, c, "later", heddle.JobOptions{Delay: 500 * time.Millisecond})
	if err != nil {
		return err
	}
	fmt.Printf("%s (on time: %v)\n", text, time.Since(start) >= 500*time.Millisecond)
	// This job fails twice, and succeeds on its third attempt.
	attempt, err := flaky.Call(ctx, c, heddle.None{})
	if err != nil {
		return err
	}
	fmt.Println("succeeded in attempt", attempt)
	return nil
}
