package enginecmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/postgres/pgembed"
	"github.com/heddle-io/heddle/internal/postgres/searchpath"
)

// Companion runs in the process of dev, beside the engine. It greets the user in the engine's place.
type Companion interface {
	// Flags adds its flags to those of dev.
	Flags(fs *flag.FlagSet)
	// Prepare checks them before anything starts. It returns where the data go: dir, or a directory in it.
	Prepare(c engine.Config, dir string) (string, error)
	// Run is called when the engine is ready at url, on the database at postgresURL. The engine stops after Run has returned.
	Run(ctx context.Context, url, postgresURL string, log *slog.Logger) error
}

// dev runs an engine and a Postgres of its own until ctx ends.
func (p program) dev(ctx context.Context, args []string) error {
	c, log := engine.DefaultConfig(), logFlags{}
	fs := p.flags("dev", "dev [flags]")
	engineFlags(fs, &c, &log)
	dir := fs.String("data-dir", defaultDataDir(), "`directory` for the database and the scheduler's log")
	port := fs.Int("postgres-port", 0, "port of the embedded PostgreSQL on 127.0.0.1; 0 picks a free one")
	ephemeral := fs.Bool("ephemeral", false, "use a new temporary directory, and delete it when the engine stops")
	if p.companion != nil {
		p.companion.Flags(fs)
	}
	if err := p.parse(fs, args); err != nil {
		return err
	}
	if err := p.noArguments(fs); err != nil {
		return err
	}
	logger, err := log.logger(p.err)
	if err != nil {
		return err
	}
	known := c // all but what is known once Postgres runs
	known.Postgres, known.Ephemeral = "postgres://127.0.0.1/heddle", true
	if err := check(known); err != nil {
		return err
	}
	if *ephemeral {
		*dir, err = os.MkdirTemp("", "heddle-dev-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(*dir)
		// As root, Postgres runs as another user, who has to get in.
		if err := os.Chmod(*dir, 0o755); err != nil {
			return err
		}
	}
	if *dir == "" {
		return errors.New("--data-dir is empty, and this user has no home directory for a default; set --data-dir")
	}
	abs, err := filepath.Abs(*dir)
	if err == nil && p.companion != nil {
		abs, err = p.companion.Prepare(c, abs)
	}
	if err != nil {
		return err
	}
	// The demo's worker has no token, and its jobs cannot be submitted to an
	// engine that takes no changes.
	if c.Tokens == "" && c.OIDC == nil && !c.ReadOnly {
		c.Demo, err = demo()
		if err != nil {
			return err
		}
	}
	c.DataDir, c.Ephemeral, c.Logger = filepath.Join(abs, "engine"), *ephemeral, logger
	return p.withPostgres(ctx, c, pgembed.Config{Dir: filepath.Join(abs, "postgres"), Port: *port, Volatile: *ephemeral, Logger: logger})
}

// withPostgres runs an engine on a Postgres that it starts. A companion's work runs unattended, so
// its Postgres is started again after a crash.
func (p program) withPostgres(ctx context.Context, c engine.Config, config pgembed.Config) (err error) {
	fmt.Fprintf(p.out, "starting PostgreSQL in %s\n", config.Dir)
	pg, err := pgembed.Start(ctx, config)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, pg.Stop(context.WithoutCancel(ctx))) }()
	c.Postgres = pg.DSN()
	if err := searchpath.KeepApart(ctx, c.Postgres, c.Schema); err != nil {
		return err
	}
	running, fail := context.WithCancelCause(ctx)
	var keeper sync.WaitGroup
	defer keeper.Wait()
	defer fail(nil)
	if p.companion != nil {
		keeper.Go(func() { fail(pg.KeepRunning(running)) })
	}
	return p.engine(running, c, c.Postgres)
}

// defaultDataDir is below the user's home, "" if there is none. Root's home is
// closed to the user as whom root runs Postgres.
func defaultDataDir() string {
	if os.Geteuid() == 0 {
		return "/var/lib/heddle"
	}
	if dir := os.Getenv("XDG_DATA_HOME"); filepath.IsAbs(dir) {
		return filepath.Join(dir, "heddle")
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return ""
	}
	return filepath.Join(home, ".local", "share", "heddle")
}
