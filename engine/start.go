package engine

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/cluster"
	"github.com/heddle-io/heddle/engine/link"
	"github.com/heddle-io/heddle/engine/rules"
	"github.com/heddle-io/heddle/internal/network/port"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/raftsched"
)

// Start starts the engine. It returns once the engine is dispatching jobs, or returns an error if the engine cannot
// start. While Postgres is unreachable, Start logs the problem and keeps waiting until ctx is done. After Start
// returns, ctx has no effect.
//
// On a cluster member, Start returns as soon as the node accepts calls, even if there is no leader yet. Submissions
// and reads work without a leader, and other calls wait for one. /readyz reports whether there is a leader.
func (e *Engine) Start(ctx context.Context) error {
	if !e.state.CompareAndSwap(stateNew, stateStarted) {
		return errors.New("engine: already started or stopped; create another one with New")
	}
	err := e.startUnlessStopped(ctx)
	if err != nil {
		e.Stop(context.WithoutCancel(ctx))
		return fmt.Errorf("engine: start: %w", err)
	}
	return nil
}

// startUnlessStopped calls start with a context that Stop can end. Stop then waits until start has returned.
func (e *Engine) startUnlessStopped(ctx context.Context) error {
	e.startMu.Lock()
	defer e.startMu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	unregister := context.AfterFunc(e.startCtx, cancel)
	defer unregister()
	return e.start(ctx)
}

// start does the work of Start. If it fails, Stop cleans up whatever it has set so far.
func (e *Engine) start(ctx context.Context) error {
	// The data directory and the ports come first. A second engine that is started by mistake then fails
	// before it touches the database.
	if err := e.lockDataDir(); err != nil {
		return err
	}
	if err := e.createCluster(); err != nil {
		return err
	}
	if err := e.server.listen(); err != nil {
		return err
	}
	for _, warning := range e.cfg.warnings() {
		e.log.Warn(warning)
	}
	if err := e.openStorage(ctx); err != nil {
		return err
	}
	e.kinds = rules.NewKinds(e.store, e.pg)
	if _, err := e.kinds.Reload(ctx); err != nil {
		return err
	}
	firstNode, err := e.buildServices()
	if err != nil {
		return err
	}
	if err := e.startScheduler(ctx, firstNode); err != nil {
		return err
	}
	if err := e.store.PublishLimits(ctx, bounds.Engine{MaxBody: e.cfg.MaxBody, MaxNodes: e.cfg.MaxNodes}); err != nil {
		e.log.Warn("cannot store this engine's size limits in postgres, where clients read them for transactional enqueueing", "error", err)
	}
	return e.serve()
}

// lockDataDir creates and locks the data directory, if this engine has one.
func (e *Engine) lockDataDir() error {
	if e.cfg.Ephemeral || e.cfg.Discover {
		return nil
	}
	if err := os.MkdirAll(e.cfg.DataDir, 0o755); err != nil {
		return fmt.Errorf("DataDir: %w", err)
	}
	lock, err := lockDir(e.cfg.DataDir)
	if err != nil {
		return err
	}
	e.dataDirLock = lock
	return nil
}

// openStorage connects to Postgres, registers a replica there, and reads the database's clock.
func (e *Engine) openStorage(ctx context.Context) error {
	if err := e.openDatabase(ctx); err != nil {
		return err
	}
	if err := e.openSeat(ctx); err != nil {
		return err
	}
	if now, err := e.pg.Clock.Read(ctx); err == nil {
		e.clock.observe(now.UnixMicro())
	}
	e.warnOfDatabaseSettings(ctx)
	return nil
}

// startScheduler starts the scheduler and the leader's background work. A replica only begins to compete for
// the seat: firstNode is then never started, and leadFromSeat replaces it.
func (e *Engine) startScheduler(ctx context.Context, firstNode *raftsched.Node) error {
	e.cluster.Enter(e.node)
	knowsOthers := e.cfg.Discover || len(e.cfg.Peers) > 0
	if knowsOthers { // before this node joins, so that a refusal leaves no dead member behind
		if err := e.cluster.RefuseOldEngines(ctx); err != nil {
			e.node = nil // there is nothing for Stop to stop
			return err
		}
	}
	e.views.ShowLeases(e.node)
	e.completer.Start(e.node, e.cfg.Flushers)
	if e.cfg.Discover {
		if err := e.cluster.ApplySettings(ctx); err != nil {
			return err
		}
		e.seat.Start()
	} else if err := firstNode.Start(ctx); err != nil {
		e.node = nil // there is nothing for Stop to stop
		return err
	}
	e.background.Go(func() { e.cluster.Run(e.backgroundCtx) })
	e.background.Go(func() { e.leader.Run(e.backgroundCtx) })
	e.background.Go(func() { e.leader.PollKinds(e.backgroundCtx) })
	if err := e.cluster.Within(); err != nil {
		return err
	}
	if !knowsOthers { // only the started node can read the members from its data directory
		if err := e.cluster.RefuseOldEngines(ctx); err != nil {
			return err
		}
	}
	switch {
	case e.cfg.Discover:
		e.waitBrieflyForLeader(ctx)
	case e.cluster.Alone():
		return e.waitForFirstReign(ctx)
	}
	return nil // a member does not wait, since the election may need nodes that have yet to start
}

// waitForFirstReign waits until this node, which is a cluster by itself, hands out jobs. Otherwise it returns
// why the node cannot.
func (e *Engine) waitForFirstReign(ctx context.Context) error {
	select {
	case <-e.firstReign:
		return nil
	case err := <-e.cluster.Refused():
		if !errors.Is(err, ErrForeign) {
			return fmt.Errorf("this node cannot lead: %w", err)
		}
		return fmt.Errorf("%w; if the data directory of that cluster is lost permanently, start once with Adopt; if jobs may have been running in that cluster, they run again after \"heddle cluster resume\"", err)
	case err := <-e.fatal:
		return err
	case <-ctx.Done():
		return fmt.Errorf("waiting for the scheduler: %w", ctx.Err())
	}
}

// serve lets calls in. It is the last step of the start.
func (e *Engine) serve() error {
	if err := e.server.openAPI(); err != nil {
		return err
	}
	e.background.Go(e.warnOfForeignTables)
	e.log.Info("engine started", "listen", e.Addr(), "advertise", e.cluster.Address(), "node", e.cfg.NodeID, "data_dir", e.cfg.DataDir, "version", e.cfg.Version)
	return nil
}

// createCluster creates the part that knows the other nodes, and loads this node's certificates. It calls nobody yet.
func (e *Engine) createCluster() error {
	config := cluster.Config{
		Node: e.cfg.NodeID, Peers: e.cfg.Peers, DataDir: e.cfg.DataDir, Ephemeral: e.cfg.Ephemeral, Adopt: e.cfg.Adopt, Paused: e.cfg.Paused,
		Secret: e.cfg.ClusterSecret, Answer: e.cfg.timings().Answer, Observe: e.clock.observe, Logger: e.log, Version: e.cfg.Version,
		Hint:           func(hint api.Hint) { e.leader.Hint(hint) },
		WriteError:     func() error { return e.completer.WriteError() },
		StoreRetention: func(ctx context.Context) error { return e.leader.StoreRetention(ctx) },
		Stuck:          func() string { return e.leader.Trouble() },
	}
	if e.cfg.Discover {
		config.ProbedBy = func(node string) { e.seat.ProbedBy(node) }
	}
	fields := "TLSCert, TLSKey, TLSCA" // cluster.New can only fail on the files that these name
	if e.cfg.TLSCert != "" {
		config.Files = &port.Files{
			Cert: e.cfg.TLSCert, Key: e.cfg.TLSKey, CA: e.cfg.TLSCA, PublicCert: e.cfg.PublicTLSCert, PublicKey: e.cfg.PublicTLSKey,
		}
		if e.cfg.PublicTLSCert != "" {
			fields += ", PublicTLSCert, PublicTLSKey"
		}
	}
	var err error
	if e.cfg.Discover {
		e.link, err = link.New()
		if err != nil {
			return err
		}
		config.Link = e.link
	}
	e.cluster, err = cluster.New(config)
	if err != nil {
		return fmt.Errorf("%s: %w", fields, err)
	}
	return nil
}
