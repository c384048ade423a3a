// Command drip runs a welcome series for a thousand readers. The series is a flow, one function
// in series.go: it sends an email, waits three days for a click, sends one of two follow-ups a day
// later, and stops at an unsubscribe. A day lasts a second here. In the end, the example compares
// the results of the flows with what the mail server has received.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/heddle-io/heddle/examples/internal/local"
	"github.com/heddle-io/heddle/examples/internal/mail"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkmail"
)

const (
	// slots is how many jobs and flow replays the worker runs at once. Waiting flows do not use a slot.
	slots = 16
	// busy is the fraction of addresses that the mail server greylists.
	busy = 0.05
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "drip:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) (err error) {
	fs := flag.NewFlagSet("drip", flag.ContinueOnError)
	readers := fs.Int("readers", 1000, "how many readers sign up")
	day := fs.Duration("day", time.Second, "length of a simulated day; raise it to watch the flows on the admin page")
	switch err := fs.Parse(args); {
	case err != nil:
		return err
	case fs.NArg() > 0:
		return fmt.Errorf("unexpected argument %q", fs.Arg(0))
	case *readers < 1:
		return fmt.Errorf("-readers is %d; set it to 1 or more", *readers)
	case *day <= 0 || *day > 24*time.Hour:
		return fmt.Errorf("-day is %s; set it to more than 0s, and to 24h at most", *day)
	}

	l, err := local.Start(ctx, "127.0.0.1:0", 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Stop()) }()
	fmt.Fprintf(out, "admin page: %s/\n", l.URL)
	// Each greylisted email would log a warning.
	quiet := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{l.URL}, Logger: quiet})
	if err != nil {
		return err
	}
	defer c.Close()

	a := newAudience(*readers, *day)
	box, err := mail.Serve(mail.Config{Greylist: busy, Arrived: func(to, subject string) { a.read(ctx, c, to, subject) }})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, box.Close()) }()
	mailer, err := sdkmail.New(sdkmail.Config{Addr: box.Addr(), Security: sdkmail.NoTLS, From: mail.Sender})
	if err != nil {
		return err
	}
	defer mailer.Close()
	o := &office{mailer: mailer, day: *day}
	w := heddle.NewWorker(c, heddle.WorkerConfig{Slots: slots})
	o.register(w)
	return l.Run(ctx, w.Run, func(ctx context.Context) error { return follow(ctx, out, c, a, box) })
}

// follow starts a series for each reader, waits for all of them, and checks the inbox.
func follow(ctx context.Context, out io.Writer, c *heddle.Client, a *audience, box *mail.Inbox) error {
	var all []heddle.Work
	for _, r := range a.readers {
		all = append(all, seriesFor(r.address))
	}
	runs, err := c.SubmitAll(ctx, all...)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%d readers have signed up, and a day lasts %s\n", len(runs), a.day)

	results := make([]string, len(runs))
	var waiting errgroup.Group
	waiting.SetLimit(slots)
	for i, run := range runs {
		waiting.Go(func() (err error) {
			_, err = run.Wait(ctx) //flowcheck:ignore ResultOf returns an error unless the flow succeeded
			if err == nil {
				results[i], err = seriesKind.ResultOf(ctx, run, "")
			}
			return err
		})
	}
	if err := waiting.Wait(); err != nil {
		return err
	}
	a.reacting.Wait()
	ended := map[string]int{}
	for i, last := range results {
		if err := a.readers[i].check(last); err != nil {
			return err
		}
		ended[last]++
	}
	fmt.Fprintf(out, "drip finished: emails=%d tips=%d reminders=%d unsubscribed=%d\n",
		box.Tally().Emails, ended[tips], ended[reminder], ended[welcome])
	return nil
}
