// Command mail measures how fast Heddle sends email. It compares whole campaigns with a plain SMTP loop, or two builds of
// the built-in worker with each other. It also measures the commands that manage a campaign. See README.md.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

var (
	engine = flag.String("engine", "http://127.0.0.1:7400", "`URL` of a running engine")
	worker = flag.String("worker", "", "the `program` to measure")
	peer   = flag.String("peer", "", "the `program` to compare it with")
	mails  = flag.Int("mails", 5000, "recipients in each round")
	size   = flag.Int("size", 2000, "`bytes` of text in each mail")
	rounds = flag.Int("rounds", 3, "rounds for each program, in turns")
	rtt    = flag.Duration("rtt", 0, "round-trip time to the mail server")
	plain  = flag.Bool("no-pipelining", false, "the mail server does not offer PIPELINING")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	run := compare
	if *campaigns != "" {
		run = compareCampaigns
	} else if *commandSizes != "" {
		run = measureCommands
	}
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "mail:", err)
		os.Exit(1)
	}
}

func compare(ctx context.Context) error {
	if *worker == "" || *peer == "" || *mails < 1 || *rounds < 1 || *size < 1 {
		return errors.New("name two programs with -worker and -peer, and keep -mails, -rounds and -size above 0")
	}
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{*engine}})
	if err != nil {
		return err
	}
	defer client.Close()
	var ratios []float64
	for range *rounds {
		var rates [2]float64
		for i, program := range []string{*peer, *worker} {
			rates[i], err = measure(ctx, client, program)
			if err != nil {
				return fmt.Errorf("%s: %w", program, err)
			}
		}
		ratios = append(ratios, rates[1]/rates[0])
	}
	slices.Sort(ratios)
	fmt.Printf("worker / peer: median %.1f of %.1f\n", ratios[len(ratios)/2], ratios)
	return nil
}

// measure returns the mails a second, from the start of a worker to the end of the workflow.
func measure(ctx context.Context, client *heddle.Client, program string) (float64, error) {
	srv, err := serve(*rtt, !*plain, nil)
	if err != nil {
		return 0, err
	}
	defer srv.close()
	queue := fmt.Sprint("mail-", time.Now().UnixNano())
	kind := heddle.NewKind[json.RawMessage, json.RawMessage]("smtp", heddle.JobOptions{Queue: queue, Retry: &heddle.Retry{Attempts: 1}})
	text := strings.Repeat("Some news. ", *size/11+1)[:*size]
	wf := heddle.NewWorkflow("mails")
	wf.Batch("all").AddAll(func(yield func(heddle.Job) bool) {
		for i := range *mails {
			if !yield(kind.Job(fmt.Appendf(nil, `{"to": ["reader%d@example.org"], "subject": "News", "text": %q}`, i, text))) {
				return
			}
		}
	})
	run, err := client.Submit(ctx, wf)
	if err != nil {
		return 0, err
	}
	ctx, ended := context.WithCancelCause(ctx)
	defer ended(nil)
	cmd := exec.CommandContext(ctx, program, "--engine", *engine, "--queues", queue,
		"--smtp-addr", srv.addr, "--smtp-user", "shop", "--smtp-password", "made-up", "--smtp-from", "news@example.com")
	cmd.Env = append(os.Environ(), "SSL_CERT_FILE="+srv.caFile) // the peer may lack --smtp-ca
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	start := time.Now()
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		out, err := cmd.CombinedOutput()
		ended(errors.Join(err, fmt.Errorf("it has ended: %s", out)))
	}()
	defer func() { ended(nil); <-gone }()
	outcome, err := run.Wait(ctx)
	if err != nil {
		return 0, errors.Join(err, context.Cause(ctx))
	}
	rate := float64(*mails) / time.Since(start).Seconds()
	if got := srv.mails.Load(); outcome != heddle.Succeeded || got != int64(*mails) {
		return 0, fmt.Errorf("the workflow %s has %s, and %d mails have arrived", run.ID(), outcome, got)
	}
	ended(nil)
	<-gone
	cpu := (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()) / time.Duration(*mails)
	fmt.Printf("%s: %.0f mails/s, %d logins, %d µs of its CPU for each mail\n", program, rate, srv.logins.Load(), cpu.Microseconds())
	return rate, nil
}
