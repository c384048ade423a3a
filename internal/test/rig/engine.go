package rig

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/heddle-io/heddle/engine"
)

// EngineConfig of an engine process.
type EngineConfig struct {
	Postgres, Dir, Listen string
	TTL                   time.Duration // of the sessions

	// For a node of several.
	ID, Advertise string
	Peers         []string
	Discover      string // where others call it that find each other in the database
	SkipMigrate   bool
	Adopt         bool
}

// playEngine is the engine process: what cmd/engine does, without its flags. It
// says "ready" once it dispatches or follows.
func playEngine(config func(any) error) error {
	var c EngineConfig
	if err := config(&c); err != nil {
		return err
	}
	go listen(func(string) {})
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)

	e := engine.DefaultConfig()
	e.Postgres, e.DataDir, e.Listen, e.SessionTTL = c.Postgres, c.Dir, c.Listen, c.TTL
	if c.ID != "" {
		e.NodeID, e.Advertise, e.Peers, e.ClusterExpect = c.ID, c.Advertise, c.Peers, len(c.Peers)
	}
	e.Discover, e.DiscoverListen = c.Discover != "", c.Discover
	e.SkipMigrate, e.Adopt = c.SkipMigrate, c.Adopt
	e.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
	e.Fatal = func(err error) { fail(err) }
	running, err := engine.New(e)
	if err != nil {
		return err
	}
	if err := running.Start(ctx); err != nil {
		if errors.Is(context.Cause(ctx), context.Canceled) {
			return nil // asked to stop before it was ready
		}
		return err
	}
	fmt.Println("ready", running.Addr())
	<-ctx.Done()
	within, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	err = running.Stop(within)
	if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
		return cause
	}
	return err
}
