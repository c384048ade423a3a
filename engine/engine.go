// Package engine is Heddle's engine as a library; cmd/engine is a thin program
// around it. It owns the configuration, the start and the stop of a node, and
// joins its parts; DESIGN.md lists them.
//
// New checks the configuration. Run then runs the engine, and workers and servers
// beside it, until its context ends, and stops them in the right order. Start and
// Stop are for programs that do this themselves. An Engine can be started and
// stopped only once.
//
// A program that runs several times, such as a web server with replicas, can have an
// engine in each of them: set [Config.Discover]. Without it, a database has one
// engine, or one cluster whose members are configured.
package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/cluster"
	"github.com/heddle-io/heddle/engine/finish"
	"github.com/heddle-io/heddle/engine/lead"
	"github.com/heddle-io/heddle/engine/live"
	"github.com/heddle-io/heddle/engine/logs"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/rules"
	"github.com/heddle-io/heddle/engine/schedule"
	"github.com/heddle-io/heddle/engine/steps"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/waits"
	"github.com/heddle-io/heddle/internal/bounds"
	"github.com/heddle-io/heddle/internal/process"
	"github.com/heddle-io/heddle/internal/retry"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// ErrStopped is returned by calls that fail because the engine is stopping.
var ErrStopped = errors.New("the engine stops")

// Engine is one node. It accepts submissions, hands jobs to workers and records
// how they ended.
type Engine struct {
	cfg Config
	log *slog.Logger

	dataDirLock  *dirLock
	database     // once it is connected
	node         *raftsched.Current
	newNode      func(raftsched.Config) (*raftsched.Node, error)
	discovery    // empty unless Config.Discover
	inProcess    inProcessTransport
	completer    *finish.Completer
	watchers     *live.Watchers
	clock        *dbClock
	workerNames  workerNames
	leader       *lead.Leader
	tally        live.Tally
	pages        *live.Pages
	server       server
	gate         *access.Gate
	cluster      *cluster.Cluster
	limits       *rules.Rules
	steps        *steps.Steps
	logs         *logs.Logs
	newsWatchers *live.Watchers // of what jobs tell
	metrics      *engineMetrics

	startMu    sync.Mutex      // held by Start
	startCtx   context.Context // ends a start under way
	abortStart context.CancelFunc

	backgroundCtx  context.Context // of the goroutines that stop last
	stopBackground context.CancelFunc
	background     sync.WaitGroup
	firstReign     chan struct{} // closed at the first reign
	firstReignOnce sync.Once
	fatal          chan error  // why the engine stopped itself; holds one
	runTimeouts    runTimeouts // of Run

	state atomic.Int32 // stateNew, stateStarted, stateStopped
}

const (
	// stopTimeout bounds a stop whose context has no end of its own.
	stopTimeout = 30 * time.Second
	// handOverTimeout bounds how long a stop waits for another leader.
	handOverTimeout = 5 * time.Second
)

const (
	stateNew int32 = iota
	stateStarted
	stateStopped
)

// New checks the configuration and builds an engine; nothing runs yet.
func New(cfg Config) (*Engine, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("engine: configuration: %w", err)
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	if cfg.Discover {
		cfg.NodeID = replicaName(cfg.NodeID)
	}
	e := &Engine{cfg: cfg, log: cfg.Logger, clock: newDBClock(), firstReign: make(chan struct{}), fatal: make(chan error, 1), runTimeouts: defaultRunTimeouts}
	gate, err := e.newGate()
	if err != nil {
		return nil, fmt.Errorf("engine: %w", err)
	}
	e.gate = gate
	e.backgroundCtx, e.stopBackground = context.WithCancel(context.Background())
	e.startCtx, e.abortStart = context.WithCancel(context.Background())
	e.server.init(e)
	e.inProcess.init()
	e.metrics = newEngineMetrics(e)
	return e, nil
}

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
	if err := e.openCluster(); err != nil {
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
	teller, err := e.newProblemTeller()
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
		e.awaitLeader(ctx)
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

// inProcessPrefix marks sessions of workers that live in an engine's own process.
const inProcessPrefix = "in-process:"

func (e *Engine) nodeConfig() raftsched.Config {
	c := raftsched.DefaultConfig()
	c.ID, c.Ephemeral, c.Version = e.cfg.NodeID, e.cfg.Ephemeral, e.cfg.Version
	if !e.cfg.Ephemeral {
		c.Dir = filepath.Join(e.cfg.DataDir, "raft")
	}
	c.Timings = e.cfg.timings()
	c.APIAddr, c.SessionTTL, c.Logger = e.cluster.API(), e.cfg.SessionTTL, e.log
	if e.cluster.Joinable() {
		c.Network, c.Address, c.Peers = e.server.port.Raft(), e.cluster.Address(), e.cluster.Peers()
		c.PeerAddrs, c.Expect = e.cfg.Peers, e.cfg.ClusterExpect
	} else {
		c.Timings.Heartbeat, c.Timings.LeaderLease = soleVoterTimeout, soleVoterTimeout
	}
	c.Features, c.MayLead = e.cfg.features, e.cluster.Abilities().MayLead
	c.TimeoutOf = func(opts []byte) time.Duration { return retry.Decode(opts).Timeout }
	c.Untimed = tables.FlagFlow // their timeouts apply to each step
	c.CancelTold = func(flags int32) bool { return flags&tables.FlagCancelled != 0 }
	c.DeadProcess = e.isDeadProcess
	c.Lead = func(ctx context.Context, epoch uint64) {
		e.firstReignOnce.Do(func() { close(e.firstReign) })
		e.leader.Lead(ctx, epoch)
	}
	c.Fatal = func(err error) {
		e.log.Error("engine stopped itself", "error", err)
		e.fatal <- err // called once
		if e.cfg.Fatal != nil {
			e.cfg.Fatal(err)
		}
	}
	if e.cfg.Discover {
		e.adjustForReplica(&c)
	}
	return c
}

// isDeadProcess reports whether a worker's process has certainly ended. Whoever holds
// the directory's lock knows that the engine before it has ended, and with it the
// workers in its process.
func (e *Engine) isDeadProcess(p string) bool {
	mark := inProcessPrefix + e.cfg.NodeID + ":"
	return strings.HasPrefix(p, mark) && !strings.HasPrefix(p, mark+process.ID())
}

// Stop stops the engine. It ends long calls, writes the reports that are
// waiting, closes the scheduler's log and leaves no goroutine behind. Workers
// keep their jobs until the next start. If ctx ends first, Stop abandons what
// is still waiting and returns an error that says how much: workers report it
// again, and a COMMIT that was under way may or may not have succeeded. Stop
// also aborts a Start in progress. Further calls do nothing.
func (e *Engine) Stop(ctx context.Context) error {
	if e.state.Swap(stateStopped) == stateStopped {
		return nil
	}
	e.abortStart()
	e.startMu.Lock()
	defer e.startMu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	if e.pg != nil {
		// Not even a COMMIT is waited for any longer.
		defer context.AfterFunc(ctx, e.pg.Cut)()
	}
	var errs []error
	var left int
	e.handOver(ctx)
	calls := e.server.drain(ctx)
	if e.completer != nil {
		left = e.completer.Stop(ctx)
	}
	if e.steps != nil {
		e.steps.Wait()
	}
	if e.logs != nil {
		e.logs.Wait()
	}
	if e.seat != nil {
		errs = append(errs, e.seat.Close(ctx))
	}
	if e.node != nil {
		errs = append(errs, e.node.Stop(ctx))
	}
	e.server.close(ctx)
	if e.cluster != nil {
		e.cluster.Close()
	}
	e.stopBackground()
	e.background.Wait()
	if e.pages != nil {
		e.pages.Wait()
	}
	if e.pg != nil {
		e.database.close()
	}
	if ctx.Err() != nil && calls+left > 0 {
		errs = append(errs, fmt.Errorf("%d calls and %d finished attempts were abandoned, and may or may not have been recorded: %w", calls, left, ctx.Err()))
	}
	if e.dataDirLock != nil {
		errs = append(errs, e.dataDirLock.release())
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("engine: stop: %w", err)
	}
	e.log.Info("engine stopped")
	return nil
}

// handOver lets another node lead before this one stops, so that the others wait
// for nothing that it still has to do.
func (e *Engine) handOver(ctx context.Context) {
	if e.seat != nil {
		e.leaveSeat(ctx)
		return
	}
	if e.node == nil || !e.node.Ready() || len(e.node.Status().Members) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	if leader, err := e.node.Transfer(ctx, ""); err != nil {
		e.log.Warn("leadership not handed over", "error", err)
	} else {
		e.log.Info("leadership handed over", "leader", leader)
	}
}

// Handler returns the handler of the API (Connect, gRPC, gRPC-Web and JSON) and
// of the admin page. You can mount it in your own server: at the root, under a
// path that http.StripPrefix removes, or under Config.Prefix. gRPC needs HTTP/2
// and the root. Until Start has returned, and after Stop, it answers that the
// engine is unavailable.
//
// Config.Authorize or Config.Tokens decides who may do what. Without them, the
// programs on this machine that run as your user are admins, and that includes
// your own one: if it passes on what others send, with an
// httputil.ReverseProxy for example, set one of the two.
//
// Do not serve http.DefaultServeMux to others. This package imports Prometheus's
// client, which puts /debug/vars there, and that shows your program's command line,
// with any password in it.
func (e *Engine) Handler() http.Handler { return &e.server }

// Addr returns the address at which the engine's own API server listens, or ""
// if it has none.
func (e *Engine) Addr() string { return e.server.addr() }

// URL returns where workers and other nodes call this engine's API: the address
// it advertises, or else the one it listens on. It is "" if the engine has no
// server of its own.
func (e *Engine) URL() string {
	if e.server.port == nil {
		return ""
	}
	return e.cluster.Peers().Scheme() + cmp.Or(e.cluster.Address(), e.Addr())
}

// isDispatching reports whether this node leads and dispatches.
func (e *Engine) isDispatching() bool { return e.node != nil && e.node.Ready() }
