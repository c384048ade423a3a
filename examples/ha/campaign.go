package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

var (
	renderKind = heddle.NewKind[string, string]("render")
	sendKind   = heddle.NewKind[int, string]("send", heddle.JobOptions{
		Retry: &heddle.Retry{Attempts: 5, Backoff: heddle.Exponential, Initial: 50 * time.Millisecond},
	})
	countKind = heddle.NewKind[heddle.None, int]("count")
)

// emails is the number of emails in one campaign.
const emails = 50

// build returns a campaign's workflow: prepare the text, email every recipient, and count the sent emails.
func build() (wf *heddle.Workflow, jobs int) {
	wf = heddle.NewWorkflow("campaign")
	newsletter := wf.Add(renderKind.Job("the new looms are here", heddle.JobOptions{Name: "newsletter"}))
	batch := wf.Batch("emails").After(newsletter)
	for i := range emails {
		batch.Add(sendKind.Job(i))
	}
	wf.Add(countKind.Job(heddle.None{})).After(batch)
	return wf, emails + 2
}

// submit keeps several campaigns running until ctx is done, and then waits for the remaining ones to finish. It
// returns the total number of jobs submitted.
func submit(ctx context.Context, engines []string, campaigns int) (jobs int, err error) {
	// The client retries its requests while the cluster has no leader or the client's engine is down.
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: engines, RetryFor: time.Minute, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return 0, err
	}
	defer client.Close()
	errs := make([]error, campaigns)
	var all sync.WaitGroup
	var sum atomic.Int64
	for i := range campaigns {
		all.Go(func() {
			for errs[i] == nil && ctx.Err() == nil {
				wf, jobs := build()
				sum.Add(int64(jobs))
				errs[i] = campaign(context.WithoutCancel(ctx), client, wf)
			}
		})
	}
	all.Wait()
	return int(sum.Load()), errors.Join(errs...)
}

func campaign(ctx context.Context, client *heddle.Client, wf *heddle.Workflow) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	run, err := client.Submit(ctx, wf)
	if err != nil {
		return fmt.Errorf("submit a campaign: %w", err)
	}
	if outcome, err := run.Wait(ctx); err != nil || outcome != heddle.Succeeded {
		return fmt.Errorf("campaign %s: ended %v: %w", run.ID(), outcome, err)
	}
	return nil
}

// work starts two workers. The returned stop function shuts them down gracefully.
func work(engines []string, r *record) (stop func() error, err error) {
	client, err := heddle.NewClient(heddle.ClientConfig{
		Addrs: engines, Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})),
	})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 2)
	for _, name := range []string{"worker1", "worker2"} {
		w := heddle.NewWorker(client, heddle.WorkerConfig{
			Name: name, Slots: 20, StopTimeout: time.Second, Middleware: []func(heddle.HandlerFunc) heddle.HandlerFunc{r.watch},
		})
		renderKind.Handle(w, func(_ context.Context, subject string) (string, error) { return "Dear you, " + subject, nil })
		sendKind.Handle(w, send)
		countKind.Handle(w, count)
		go func() { ended <- w.Run(ctx) }()
	}
	return func() error {
		cancel()
		err := errors.Join(<-ended, <-ended)
		client.Close()
		return err
	}, nil
}

// send simulates a mail server's latency. Every seventh email needs a second attempt.
func send(ctx context.Context, mail int) (string, error) {
	t := time.NewTimer(time.Duration(20+mail%7*10) * time.Millisecond)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	if job := heddle.JobInfo(ctx); mail%7 == 0 && job.Attempt == 1 {
		return "", errors.New("come back later")
	}
	return fmt.Sprintf("mail %d", mail), nil
}

// count counts the emails that were sent.
func count(ctx context.Context, _ heddle.None) (int, error) {
	sent := 0
	for m, err := range sendKind.AllResults(ctx, "emails") {
		if err != nil {
			return 0, err
		}
		if m.Outcome == heddle.Succeeded {
			sent++
		}
	}
	return sent, nil
}
