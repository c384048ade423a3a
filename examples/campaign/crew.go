package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/examples/internal/local"
	"github.com/heddle-io/heddle/examples/internal/mail"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkmail"
)

// crew manages the workers: either one worker in this process, or two worker processes so that the demo can kill
// one.
type crew struct {
	end  context.CancelFunc // stops the in-process worker
	done chan error

	processes []*process
}

// process is a worker process. It shuts down gracefully when its standard input is closed.
type process struct {
	cmd   *exec.Cmd
	input io.Closer
	dead  bool
}

func startCrew(ctx context.Context, o options, l *local.Local, mailServer string) (*crew, error) {
	if !o.killWorker {
		ctx, end := context.WithCancel(ctx)
		c := &crew{end: end, done: make(chan error, 1)}
		go func() { c.done <- work(ctx, l.URL, l.DSN, mailServer, o.verbose) }()
		return c, nil
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	c := &crew{}
	for range 2 {
		cmd := exec.Command(self, "worker", l.URL, mailServer)
		cmd.Env = append(os.Environ(), "CAMPAIGN_DSN="+l.DSN, fmt.Sprint("CAMPAIGN_VERBOSE=", o.verbose))
		cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
		input, err := cmd.StdinPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			return nil, errors.Join(err, c.stop())
		}
		c.processes = append(c.processes, &process{cmd: cmd, input: input})
	}
	return c, nil
}

// canLose reports whether a worker is left that may be killed.
func (c *crew) canLose() bool { return len(c.processes) > 1 && !c.processes[0].dead }

// lose kills the first process, as kill -9 does.
func (c *crew) lose() error {
	p := c.processes[0]
	p.dead = true
	if err := p.cmd.Process.Kill(); err != nil {
		return err
	}
	_ = p.cmd.Wait() // "signal: killed"
	return nil
}

func (c *crew) stop() error {
	if c.end != nil {
		c.end()
		return <-c.done
	}
	var errs []error
	for _, p := range c.processes {
		if p.dead {
			continue
		}
		p.input.Close()
		if err := p.cmd.Wait(); err != nil {
			errs = append(errs, fmt.Errorf("worker process: %w", err))
		}
	}
	return errors.Join(errs...)
}

// workerMain is the worker process: its arguments are the addresses of the
// engine and of the mail server.
func workerMain(ctx context.Context, args []string) error {
	if len(args) != 2 {
		return errors.New("usage: campaign worker ENGINE MAILSERVER")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		io.Copy(io.Discard, os.Stdin) // until the parent closes it, or dies
		cancel()
	}()
	return work(ctx, args[0], os.Getenv("CAMPAIGN_DSN"), args[1], os.Getenv("CAMPAIGN_VERBOSE") == "true")
}

// work runs the campaign's jobs until ctx is done.
func work(ctx context.Context, engine, dsn, mailServer string, verbose bool) error {
	db, err := pgxpool.New(ctx, dsn)
	if err != nil {
		return err
	}
	defer db.Close()
	mailer, err := sdkmail.New(sdkmail.Config{Addr: mailServer, Security: sdkmail.NoTLS, From: "Loom shop <" + mail.Sender + ">"})
	if err != nil {
		return err
	}
	defer mailer.Close()
	c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{engine}, Logger: workerLog(verbose)})
	if err != nil {
		return err
	}
	defer c.Close()
	w := heddle.NewWorker(c, heddle.WorkerConfig{Slots: slots})
	shop{db, mailer}.register(w)
	return w.Run(ctx)
}
