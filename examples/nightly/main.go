// Command nightly schedules a campaign to run every night without overlapping runs. So that you can watch it, a
// second schedule starts the same campaign every second. The example then backfills two missed nights, and reruns
// one of them with a corrected subject.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/heddle-io/heddle/examples/internal/local"
	heddle "github.com/heddle-io/heddle/sdk"
)

var (
	write = heddle.NewKind[string, string]("nightly.write")
	send  = heddle.NewKind[string, heddle.None]("nightly.send")
)

// campaign is the workflow for each scheduled run: prepare the text, and then email every recipient.
func campaign() *heddle.Workflow {
	wf := heddle.NewWorkflow("nightly campaign")
	newsletter := wf.Add(write.Job("what happened", heddle.JobOptions{Name: "newsletter"}))
	emails := wf.Batch("emails").After(newsletter)
	for _, to := range []string{"ada@example.com", "grace@example.com", "mary@example.com"} {
		emails.Add(send.Job(to))
	}
	return wf
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "nightly:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	l, err := local.Start(ctx, "127.0.0.1:0", 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Stop()) }()
	c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{l.URL}})
	if err != nil {
		return err
	}
	defer c.Close()

	var going atomic.Int32 // number of running campaigns
	var twice atomic.Bool  // whether two campaigns overlapped
	w := heddle.NewWorker(c, heddle.WorkerConfig{Slots: 8})
	write.Handle(w, func(ctx context.Context, subject string) (string, error) {
		if going.Add(1) > 1 {
			twice.Store(true)
		}
		defer going.Add(-1)
		night, before := heddle.FireTime(ctx)
		select {
		case <-time.After(1500 * time.Millisecond): // slow enough that the next occurrence becomes due
		case <-ctx.Done():
			return "", ctx.Err()
		}
		return fmt.Sprintf("%s from %s to %s", subject, before.Format(time.DateTime), night.Format(time.DateTime)), nil
	})
	send.Do(w, func(ctx context.Context, to string) error {
		newsletter, err := write.Result(ctx, "newsletter")
		if err == nil {
			fmt.Printf("to %s: %s\n", to, newsletter)
		}
		return err
	})
	return l.Run(ctx, w.Run, func(ctx context.Context) error {
		if err := follow(ctx, c); err != nil {
			return err
		}
		fmt.Printf("two campaigns at once: %v\n", twice.Load())
		return repair(ctx, c)
	})
}

// follow creates the schedules, and prints the status of each occurrence of the every-second schedule.
func follow(ctx context.Context, c *heddle.Client) error {
	nightly := heddle.Schedule{Name: "nightly", Cron: "30 2 * * *", Zone: "Europe/Berlin", Work: campaign()}
	quick := nightly
	quick.Name, quick.Cron = "nights that last a second", "@every 1s"
	if err := c.ApplySchedules(ctx, "examples/nightly", []heddle.Schedule{nightly, quick}); err != nil {
		return err
	}
	next, err := nightly.Next(3)
	if err != nil {
		return err
	}
	for _, at := range next {
		fmt.Printf("the campaign starts at %s\n", at.Format("Mon 2 Jan 2006 15:04 MST"))
	}
	select {
	case <-time.After(7 * time.Second):
	case <-ctx.Done():
		return ctx.Err()
	}
	for s, err := range c.Schedules(ctx) {
		if err != nil {
			return err
		}
		if s.Name != quick.Name {
			continue
		}
		for i := len(s.Fires) - 1; i >= 0; i-- {
			f := s.Fires[i]
			fmt.Printf("%s %s %s\n", f.At.Format(time.TimeOnly), f.Fate, f.Reason)
		}
	}
	return c.DeleteSchedule(ctx, quick.Name)
}
