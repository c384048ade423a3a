package enginecmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/program/envflag"
)

// stopTime bounds a clean end. Kubernetes waits for 30 seconds, "docker stop" for
// 10 unless told otherwise; without trouble the end takes less than one.
const stopTime = 20 * time.Second

// stopGrace is how long an end may take beyond that.
const stopGrace = 3 * time.Second

const serveSynopsis = `serve --postgres URL --discover --tokens FILE [flags]

The engine does not trust local programs, so it needs --tokens, single sign-on
(--oidc-issuer) or --allow-anonymous.

In discovery mode (--discover), you can start any number of engines. They register
in the database, and one becomes the leader. To keep the log of running jobs outside
the database, use --data-dir DIR instead, on a single engine or on each node of a
three-node Raft cluster:

  engine serve --postgres URL --data-dir DIR --node-id a --listen 10.0.0.1:7400 \
    --peers 10.0.0.1:7400,10.0.0.2:7400,10.0.0.3:7400 --cluster-expect 3 \
    --tls-cert a.pem --tls-key a.key --tls-ca ca.pem --tokens tokens`

// serve runs an engine on a given Postgres until ctx ends.
func (p program) serve(ctx context.Context, args []string) error {
	c, log := engine.DefaultConfig(), logFlags{}
	fs := p.flags("serve", serveSynopsis)
	engineFlags(fs, &c, &log)
	fs.StringVar(&c.Postgres, "postgres", "", "`URL` of the database, such as postgres://user:password@host:5432/database")
	fs.StringVar(&c.Schema, "schema", c.Schema, "Postgres schema that holds Heddle's tables")
	fs.BoolVar(&c.Discover, "discover", false, "use discovery mode, in which engines locate each other through the database; needs neither --data-dir nor --peers")
	fs.StringVar(&c.DiscoverListen, "discover-listen", "", "in discovery mode, the `address` on which to listen for other engines; default: a free port on all interfaces")
	fs.StringVar(&c.DiscoverAdvertise, "discover-advertise", "", "`host:port` at which other engines reach --discover-listen, if that is not an address of this machine, such as behind NAT")
	fs.StringVar(&c.DataDir, "data-dir", "", "`directory` for the scheduler's log; every engine needs its own")
	conns := fs.Int("max-conns", int(c.MaxConns), "maximum number of connections to Postgres")
	clusterMember(fs, &c)
	fs.BoolVar(&c.Adopt, "adopt", false, "take over the database after its engine's data directory was permanently lost (with --discover: "+
		"after its cluster was permanently stopped); if any job may have been running, the cluster starts on hold")
	migrate := fs.Bool("migrate", true, "apply schema migrations at startup")
	if err := p.parse(fs, args); err != nil {
		return err
	}
	if err := p.noArguments(fs); err != nil {
		return err
	}
	var missing []error
	if c.Postgres == "" {
		missing = append(missing, fmt.Errorf("--postgres (or %s) is required", envflag.Variable("postgres")))
	}
	if c.DataDir == "" && !c.Discover {
		missing = append(missing, fmt.Errorf("--discover (or %s) or --data-dir (or %s) is required", envflag.Variable("discover"), envflag.Variable("data-dir")))
	}
	if len(missing) > 0 {
		return errors.Join(append(missing, p.checkCredentials(c))...)
	}
	logger, err := log.logger(p.err)
	if err != nil {
		return err
	}
	c.MaxConns, c.SkipMigrate, c.Logger = int32(min(*conns, 1<<20)), !*migrate, logger
	c.DistrustLocal = true
	if err := errors.Join(check(c), p.checkCredentials(c)); err != nil {
		return err
	}
	return p.engine(ctx, c, "")
}

// engine runs one engine until ctx ends or it stops itself.
func (p program) engine(ctx context.Context, c engine.Config, embedded string) error {
	if err := tune(); err != nil {
		return err
	}
	c.Version = p.version
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c.Fatal = func(err error) { fail(err) }
	e, err := engine.New(c)
	if err != nil {
		return err
	}
	if err := e.Start(ctx); err != nil {
		switch cause := context.Cause(ctx); {
		case !errors.Is(err, context.Canceled):
			return err
		case !errors.Is(cause, context.Canceled):
			return cause // it stopped itself before it was ready
		}
		return nil // asked to stop before it was ready
	}
	var worker sync.WaitGroup
	if p.companion == nil {
		p.greet(c, e.URL(), embedded)
	} else {
		worker.Go(func() { fail(p.companion.Run(ctx, local(e.URL()), embedded, c.Logger)) })
	}
	if c.Demo != nil {
		worker.Go(func() {
			if err := workDemo(ctx, e.URL(), c.Logger); err != nil && ctx.Err() == nil {
				c.Logger.Warn("demo worker stopped", "error", err)
			}
		})
	}
	<-ctx.Done()
	worker.Wait()
	cause := context.Cause(ctx)
	c.Logger.Info("stopping", slog.Duration("within", stopTime))
	err = stopWithin(context.WithoutCancel(ctx), stopTime, e.Stop)
	if !errors.Is(cause, context.Canceled) {
		return errors.Join(cause, err)
	}
	return err
}

// stopWithin stops, and gives up on what does not come to its end: a COMMIT cannot
// be broken off, and a database that has frozen must not keep the process.
func stopWithin(ctx context.Context, within time.Duration, stop func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- stop(ctx) }()
	late := time.NewTimer(within + stopGrace)
	defer late.Stop()
	select {
	case err := <-done:
		return err
	case <-late.C:
		return fmt.Errorf("the engine did not shut down within %v, so the process is exiting anyway; workers will resend any results that were not yet stored", within+stopGrace)
	}
}
