// Package local runs what the examples need in their own process: a Postgres
// and an engine, both on loopback, both gone at the end.
package local

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/postgres/pgembed"
	"github.com/heddle-io/heddle/internal/postgres/searchpath"
)

// Local is a running engine with its Postgres.
type Local struct {
	// URL of the engine's API, as "http://127.0.0.1:41234".
	URL string
	// DSN of the database; the engine's tables are in the schema "heddle", the
	// rest is free for the example's own.
	DSN string

	dir      string
	postgres *pgembed.Server
	engine   *engine.Engine
}

// Postgres runs a Postgres alone, for engines that are processes of their own. Its
// data are in a new directory below the system's temporary one.
func Postgres(ctx context.Context) (l *Local, err error) {
	l = &Local{}
	defer func() {
		if err != nil {
			err = errors.Join(err, l.Stop())
			l = nil
		}
	}()
	l.dir, err = os.MkdirTemp("", "heddle-example-")
	if err != nil {
		return l, err
	}
	// Run by root, the server belongs to another user, who must get in.
	err = os.Chmod(l.dir, 0o755)
	if err != nil {
		return l, err
	}
	l.postgres, err = pgembed.Start(ctx, pgembed.Config{Dir: filepath.Join(l.dir, "postgres"), Cached: true, Logger: quiet()})
	if err != nil {
		return l, err
	}
	l.DSN = l.postgres.DSN()
	return l, searchpath.KeepApart(ctx, l.DSN, engine.DefaultConfig().Schema)
}

// Start runs both. listen is the engine's address; port 0 picks one. A worker that
// is silent for ttl is lost; 0: the default. origins are the sites whose pages may show
// progress.
func Start(ctx context.Context, listen string, ttl time.Duration, origins ...string) (l *Local, err error) {
	l, err = Postgres(ctx)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, l.Stop())
			l = nil
		}
	}()
	cfg := engine.DefaultConfig()
	cfg.Postgres, cfg.DataDir, cfg.Listen, cfg.Logger = l.DSN, filepath.Join(l.dir, "engine"), listen, quiet()
	cfg.AllowOrigins = origins
	if ttl > 0 {
		cfg.SessionTTL = ttl
	}
	e, err := engine.New(cfg)
	if err != nil {
		return l, err
	}
	err = e.Start(ctx)
	if err != nil {
		return l, err
	}
	l.engine, l.URL = e, "http://"+e.Addr()
	return l, nil
}

// Run runs an example beside the worker that it needs. When the example is over,
// or ctx ends, the worker stops first and the engine after it.
func (l *Local) Run(ctx context.Context, worker, example func(context.Context) error) error {
	ctx, over := context.WithCancel(ctx)
	defer over()
	return l.engine.Run(ctx, worker, func(ctx context.Context) error {
		defer over()
		return example(ctx)
	})
}

func quiet() *slog.Logger {
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

// Stop ends both and removes their data.
func (l *Local) Stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	var errs []error
	if l.engine != nil {
		errs = append(errs, l.engine.Stop(ctx))
	}
	if l.postgres != nil {
		errs = append(errs, l.postgres.Stop(ctx))
	}
	if l.dir != "" {
		errs = append(errs, os.RemoveAll(l.dir))
	}
	return errors.Join(errs...)
}
