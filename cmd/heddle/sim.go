package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/spf13/cobra"

	"github.com/heddle-io/heddle/cmd/internal/sim"
)

func (p *program) simCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sim",
		Short: "run a simulated engine, for tests in languages other than Go",
		Long: `Runs an in-memory engine whose clock moves only when a test advances it. It does not need Postgres.
It listens on a free port of 127.0.0.1, prints its address, and exits when its standard input is
closed.

In the TypeScript SDK, testEngine starts this command for you.`,
		Example: `heddle sim
heddle sim --now 2030-01-01T09:00:00Z`,
		Args: namedArgs(),
	}
	nowText := cmd.Flags().String("now", "", "`time` at which the clock starts; default: the current time")
	timeout := cmd.Flags().Duration("handler-timeout", time.Minute, "how long to wait for one attempt, in real `time`")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		now, err := time.Parse(time.RFC3339, *nowText)
		switch {
		case *timeout <= 0:
			return usageErrorf("--handler-timeout: %v is not positive; use a duration such as 1m", *timeout)
		case *nowText == "":
			now = p.now.Truncate(time.Millisecond) // the dates of JavaScript are not finer
		case err != nil || now.Unix() <= 0:
			return usageErrorf("--now: %q is not a time after the start of 1970; write it as in 2030-01-01T09:00:00Z", *nowText)
		}
		return p.serveSim(cmd.Context(), now.UTC(), *timeout)
	}
	return cmd
}

// serveSim serves until the standard input ends. A pipe does so however its parent ends, and on every system.
func (p *program) serveSim(ctx context.Context, now time.Time, handlerTimeout time.Duration) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go func() { // a read cannot be interrupted, so after a signal this ends with the process
		_, _ = io.Copy(io.Discard, p.in)
		stop()
	}()
	fmt.Fprintf(p.out, "http://%s\n", listener.Addr())
	return sim.Serve(ctx, listener, now, handlerTimeout, slog.New(slog.NewTextHandler(p.stderr, nil)))
}
