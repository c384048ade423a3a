package engine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/cluster"
	"github.com/heddle-io/heddle/engine/finish"
	"github.com/heddle-io/heddle/engine/lead"
	"github.com/heddle-io/heddle/engine/link"
	"github.com/heddle-io/heddle/engine/live"
	"github.com/heddle-io/heddle/engine/logs"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/rules"
	"github.com/heddle-io/heddle/engine/schedule"
	"github.com/heddle-io/heddle/engine/steps"
	"github.com/heddle-io/heddle/engine/waits"
	"github.com/heddle-io/heddle/internal/bounds"
	"github.com/heddle-io/heddle/internal/port"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// Start starts the engine. It returns when the engine hands out jobs, or with
// an error if it cannot. A member of a cluster returns as soon as it accepts
// calls: submissions and reads need no leader, other calls wait for one, and
// /readyz reports whether there is one. While Postgres cannot be reached, Start
// says so in the log and waits until ctx ends. Once Start has returned, ctx has
// no effect.
func (e *Engine) Start(ctx context.Context) error {
	if !e.state.CompareAndSwap(stateNew, stateStarted) {
		return errors.New("engine: already started or stopped; create another one with New")
	}
	err := func() error {
		e.startMu.Lock()
		defer e.startMu.Unlock()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(e.startCtx, cancel)()
		return e.start(ctx)
	}()
	if err != nil {
		e.Stop(context.WithoutCancel(ctx))
		return fmt.Errorf("engine: start: %w", err)
	}
	return nil
}

func (e *Engine) start(ctx context.Context) error {
	if !e.cfg.Ephemeral && !e.cfg.Discover {
		if err := os.MkdirAll(e.cfg.DataDir, 0o755); err != nil {
			return fmt.Errorf("DataDir: %w", err)
		}
		lock, err := lockDir(e.cfg.DataDir)
		if err != nil {
			return err
		}
		e.dataDirLock = lock
	}
	if err := e.createCluster(); err != nil {
		return err
	}
	// The addresses are taken first: a second engine fails before it touches
	// anything.
	if err := e.server.listen(); err != nil {
		return err
	}
	for _, w := range e.cfg.warnings() {
		e.log.Warn(w)
	}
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
	if err := e.store.PublishLimits(ctx, bounds.Engine{MaxBody: e.cfg.MaxBody, MaxNodes: e.cfg.MaxNodes}); err != nil {
		e.log.Warn("programs that submit in their own transactions do not learn of this engine's limits", "error", err)
	}
	e.watchers = live.NewWatchers(e.log, e.isDispatching, e.views.Ended)
	e.background.Go(func() { e.watchers.Run(e.backgroundCtx) })
	e.pages = live.NewPages(e.backgroundCtx, e.views, statusAdapter{e})
	e.metrics.work.start()
	e.metrics.flows.start()
	e.background.Go(func() { e.tally.Run(e.backgroundCtx, e.store.AddMinutes, e.log) })

	e.limits = rules.New(e.store, e.pg)
	e.completer = finish.New(finish.Config{
		Store: measuredStore{e.store, e.metrics}, Reign: e.cluster.Reign, Now: e.clock.now,
		Worker:       func(session uint64) string { return e.scheduler().Name(session) },
		KeptBack:     func(lane dispatch.LanePriority) string { return e.scheduler().explainKeptBack(lane) },
		Done:         func(ctx context.Context, jobs []uid.Job) (map[uid.Job][]byte, error) { return e.steps.Done(ctx, jobs) },
		BlocksOthers: func(ctx context.Context, job uid.Job) (bool, error) { return e.scheduler().blocksOthers(ctx, job) },
		Wait:         e.cfg.ReportWait, Logger: e.log,
		Written: func(finishes []model.Finish, flushed []model.Flushed) {
			e.tally.Ended(e.clock.now(), finishes, flushed)
		},
		WakeFlows:   func(ctx context.Context, jobs []uid.Job) error { return e.leader.WakeFlows(ctx, jobs) },
		StopOverdue: func(ctx context.Context, job uid.Job) error { return e.leader.StopOverdue(ctx, job) },
		Effects:     func(eff *model.Effects) { e.leader.Effects(eff) },
		Throttled: func(ctx context.Context, job uid.Job, lane dispatch.Lane, resource string, wait time.Duration) (bool, error) {
			return e.leader.Throttled(ctx, job, lane, resource, wait)
		},
		Refusals: e.limits.Refusals,
	})
	if e.cfg.features != nil {
		e.store.Abilities = e.cfg.features[fsm.Abilities]
	}
	facts := e.cluster.Open(e.pg, e.store, e.limits)
	e.newNode = func(c raftsched.Config) (*raftsched.Node, error) { return raftsched.New(c, facts, e.completer) }
	first, err := e.newNode(e.nodeConfig())
	if err != nil {
		return err
	}
	node := raftsched.NewCurrent(first, e.otherReplicas())
	e.node = node
	e.steps = steps.New(steps.Config{
		Handlers: e.pg.Main, Ends: e.pg.Flush, Pipeline: e.store.Pipeline, Reign: e.cluster.Reign, Admit: node.Admit, Wait: e.cfg.ReportWait, Logger: e.log,
		May: func(ctx context.Context) error { return e.leader.MaySteps(ctx) }, Renewed: e.completer.Renewed, IsNew: e.completer.IsNew,
	})
	e.newsWatchers = live.NewWatchers(e.log, e.isDispatching, nil) // nothing else touches them: Run is not needed
	e.logs = logs.New(logs.Config{
		Write: e.pg.Main, Read: e.pg.Read, Reign: e.cluster.Reign, Now: e.clock.now, Logger: e.log, Told: func(ids []uid.Workflow) { e.newsWatchers.Notify(ids, nil) },
		Leased: node.Leased,
		LeaseOf: func(job uid.Job) (uint64, bool) {
			lease, _, leased := node.LeaseOf(job)
			return lease.ID, leased
		},
	})
	e.background.Go(func() { e.logs.Run(e.backgroundCtx) })
	teller, err := e.newProblemNotifier()
	if err != nil {
		return err
	}
	e.leader = lead.New(lead.Config{
		Store: e.store, Views: e.views, Schedules: schedule.New(e.store, e.cfg.sizeLimits(), e.pg), Fired: e.metrics.countScheduleTimes, Rules: e.limits, Waits: waits.New(e.store, e.pg), Node: node, Completer: e.completer, Watchers: e.watchers, Workers: e.scheduler(),
		Reign: e.cluster.Reign, Now: e.clock.now, Limits: e.cfg.sizeLimits(), Retention: e.cfg.Retention, Problems: teller,
		Leadership: e.cluster.Leadership(), Tell: e.cluster.Peers().Hint, Replace: e.cluster.Peers().Replace, Abilities: e.cluster.Abilities(), Logger: e.log,
	})
	e.cluster.Enter(node)
	e.views.ShowLeases(node)
	e.completer.Start(node, e.cfg.Flushers)
	if e.cfg.Discover {
		if err := e.cluster.Pause(ctx); err != nil {
			return err
		}
		e.seat.Start()
	} else if err := first.Start(ctx); err != nil {
		e.node = nil
		return err
	}
	e.background.Go(func() { e.cluster.Run(e.backgroundCtx) })
	e.background.Go(func() { e.leader.Run(e.backgroundCtx) })
	if err := e.cluster.Within(); err != nil {
		return err
	}
	if e.cfg.Discover {
		e.waitBrieflyForLeader(ctx)
	} else if e.cluster.Alone() {
		select {
		case <-e.firstReign:
		case err := <-e.cluster.Refused():
			if !errors.Is(err, ErrForeign) {
				return fmt.Errorf("this node cannot lead: %w", err)
			}
			return fmt.Errorf("%w; if the data directory of that cluster is lost for good, start once with Adopt: jobs that were running there then run again", err)
		case err := <-e.fatal:
			return err
		case <-ctx.Done():
			return fmt.Errorf("waiting for the scheduler: %w", ctx.Err())
		}
	}
	if err := e.server.openAPI(); err != nil {
		return err
	}
	e.background.Go(e.warnOfForeignTables)
	e.log.Info("engine started", "listen", e.Addr(), "advertise", e.cluster.Address(), "node", e.cfg.NodeID, "data_dir", e.cfg.DataDir, "version", e.cfg.Version)
	return nil
}

// createCluster makes this node's part in its cluster.
func (e *Engine) createCluster() error {
	config := cluster.Config{
		Node: e.cfg.NodeID, Peers: e.cfg.Peers, DataDir: e.cfg.DataDir, Ephemeral: e.cfg.Ephemeral, Adopt: e.cfg.Adopt, Paused: e.cfg.Paused,
		Secret: e.cfg.ClusterSecret, Answer: e.cfg.timings().Answer, Observe: e.clock.observe, Logger: e.log,
		Hint:  func(hint api.Hint) { e.leader.Hint(hint) },
		Stuck: func() string { return e.leader.Trouble() },
	}
	fields := "TLSCert, TLSKey, TLSCA"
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
