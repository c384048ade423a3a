package rig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/heddle-io/heddle/engine"
)

// EngineConfig of an engine process.
type EngineConfig struct {
	Postgres, Dir, Listen string
	TTL                   time.Duration // of the sessions
	Retention             time.Duration // of runs and of the audit; if 0, the defaults apply
	Anonymous             engine.Role   // of callers behind a proxy

	// For a node of several.
	ID, Advertise string
	Peers         []string
	Discover      string // where others call it that find each other in the database
	SkipMigrate   bool
	Adopt         bool
}

// commandLine returns the arguments with which the program "engine" runs such a node of a cluster.
func (c EngineConfig) commandLine() []string {
	args := []string{
		"serve", "--postgres", c.Postgres, "--listen", c.Listen, "--session-ttl", c.TTL.String(), "--node-id", c.ID, "--advertise", c.Advertise,
		"--migrate=" + strconv.FormatBool(!c.SkipMigrate), "--adopt=" + strconv.FormatBool(c.Adopt), "--allow-anonymous", "admin",
	}
	if c.Retention != 0 {
		args = append(args, "--retention", c.Retention.String(), "--audit-retention", c.Retention.String())
	}
	if c.Discover != "" {
		return append(args, "--discover", "--discover-listen", c.Discover)
	}
	return append(args, "--data-dir", c.Dir, "--peers", strings.Join(c.Peers, ","), "--cluster-expect", strconv.Itoa(len(c.Peers)))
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
	e.Retention, e.AuditRetention = cmp.Or(c.Retention, e.Retention), cmp.Or(c.Retention, e.AuditRetention)
	e.SkipMigrate, e.Adopt, e.Anonymous = c.SkipMigrate, c.Adopt, c.Anonymous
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
