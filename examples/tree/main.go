// Command tree shows nested batches, a failure branch and a manual retry. When the failed job is retried and
// succeeds, the jobs that were skipped because of its failure run too.
//
//	release ┬ build ┬ linux      ─ succeeded ─▶ publish
//	        │       └ darwin
//	        └ test ─ failed ─▶ rollback
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"

	"github.com/heddle-io/heddle/examples/internal/local"
	heddle "github.com/heddle-io/heddle/sdk"
)

var step = heddle.NewKind[string, heddle.None]("tree.step", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 1}})

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "tree:", err)
		os.Exit(1)
	}
}

func graph() *heddle.Workflow {
	wf := heddle.NewWorkflow("release")
	release := wf.Batch("release")
	build := release.Batch("build")
	build.Add(step.Job("linux", heddle.JobOptions{Name: "linux"}))
	build.Add(step.Job("darwin", heddle.JobOptions{Name: "darwin"}))
	release.Add(step.Job("test", heddle.JobOptions{Name: "test"})).After(build)
	wf.Add(step.Job("publish", heddle.JobOptions{Name: "publish"})).After(release)
	wf.Add(step.Job("rollback", heddle.JobOptions{Name: "rollback"})).After(release.On(heddle.Failed))
	return wf
}

func run(ctx context.Context) (err error) {
	l, err := local.Start(ctx, "127.0.0.1:0", 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Stop()) }()
	fmt.Printf("admin page: %s/\n", l.URL)
	c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{l.URL}})
	if err != nil {
		return err
	}
	defer c.Close()

	var mended atomic.Bool
	w := heddle.NewWorker(c, heddle.WorkerConfig{Slots: 4})
	step.Do(w, func(_ context.Context, name string) error {
		if name == "test" && !mended.Load() {
			return errors.New("the test server is down")
		}
		return nil
	})
	return l.Run(ctx, w.Run, func(ctx context.Context) error { return follow(ctx, c, &mended) })
}

// follow submits the workflow, and retries its failed jobs.
func follow(ctx context.Context, c *heddle.Client, mended *atomic.Bool) error {
	r, err := c.Submit(ctx, graph())
	if err != nil {
		return err
	}
	outcome, err := r.Wait(ctx)
	if err != nil {
		return err
	}
	fmt.Println("first:", outcome)
	if err := show(ctx, r); err != nil {
		return err
	}

	mended.Store(true)
	// The client logs the engine's warnings about every retry. A real release would have to check them.
	fmt.Println("retrying release/test; expect warnings, because the rollback has already run and a retry does not reverse it")
	if _, err := r.Retry(ctx, heddle.RetryOptions{Path: "release/test"}); err != nil {
		return err
	}
	outcome, err = r.Wait(ctx)
	if err != nil {
		return err
	}
	fmt.Println("after the retry:", outcome)
	return show(ctx, r)
}

// show prints the outcomes of the relevant jobs.
func show(ctx context.Context, r *heddle.Run) error {
	for _, path := range []string{"release/build/linux", "release/test", "publish", "rollback"} {
		outcome, err := r.Wait(ctx, path)
		if err != nil {
			return err
		}
		fmt.Printf("  %-20s %s\n", path, outcome)
	}
	return nil
}
