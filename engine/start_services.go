package engine

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/finish"
	"github.com/heddle-io/heddle/engine/lead"
	"github.com/heddle-io/heddle/engine/live"
	"github.com/heddle-io/heddle/engine/logs"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/rules"
	"github.com/heddle-io/heddle/engine/schedule"
	"github.com/heddle-io/heddle/engine/steps"
	"github.com/heddle-io/heddle/engine/waits"
	"github.com/heddle-io/heddle/internal/protocol/ability"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// buildServices creates the parts of the engine that work on the database, and connects them. It returns the
// first node of the scheduler, which is not started yet.
//
// The parts depend on each other in circles. Where one needs another that is created later, it gets a closure
// that reads the field of the Engine when it is called. A method value would capture nil.
func (e *Engine) buildServices() (firstNode *raftsched.Node, err error) {
	e.startLiveViews()
	e.background.Go(func() { e.audit.Run(e.backgroundCtx) })
	e.limits = rules.New(e.store, e.pg)
	e.completer = e.newCompleter()

	if e.cfg.features != nil {
		e.store.Abilities = ability.OfFeatures(e.cfg.features)
	}
	schedulerStore := e.cluster.Open(e.pg, e.store, e.limits)
	e.newNode = func(c raftsched.Config) (*raftsched.Node, error) {
		return raftsched.New(c, schedulerStore, e.completer)
	}
	firstNode, err = e.newNode(e.nodeConfig())
	if err != nil {
		return nil, err
	}
	e.node = raftsched.NewCurrent(firstNode, e.otherReplicas())

	e.steps = e.newSteps(e.node)
	e.newsWatchers = live.NewWatchers(e.log, e.isDispatching, nil) // only the logs notify them, so they need no Run
	e.logs = e.newLogs(e.node)
	e.background.Go(func() { e.logs.Run(e.backgroundCtx) })
	e.leader, err = e.newLeader()
	return firstNode, err
}

// startLiveViews starts the parts that keep waiting callers, open pages and metrics up to date.
func (e *Engine) startLiveViews() {
	e.watchers = live.NewWatchers(e.log, e.isDispatching, e.views.Ended)
	e.background.Go(func() { e.watchers.Run(e.backgroundCtx) })
	e.pages = live.NewPages(e.backgroundCtx, pageReader{e.views, schedule.New(e.store, e.wireLimits(), e.pg)}, statusAdapter{e})
	e.metrics.work.start()
	e.metrics.flows.start()
	e.background.Go(func() { e.tally.Run(e.backgroundCtx, e.store.AddMinutes, e.log) })
}

func (e *Engine) newCompleter() *finish.Completer {
	return finish.New(finish.Config{
		Store:         measuredStore{e.store, e.metrics},
		Reign:         e.cluster.Reign,
		Now:           e.clock.now,
		ReportTimeout: e.cfg.ReportWait,
		Logger:        e.log,
		Refusals:      e.limits.Refusals,

		WorkerName:           func(session uint64) string { return e.scheduler().Name(session) },
		ExplainFullResources: func(lane dispatch.LanePriority) string { return e.scheduler().explainKeptBack(lane) },
		ExamineRunWaits:      func(ctx context.Context, waits []uid.Job) error { return e.leader.ExamineRunWaits(ctx, waits) },
		FindDoneInTx: func(ctx context.Context, jobs []uid.Job) (map[uid.Job][]byte, error) {
			return e.steps.FindDoneInTx(ctx, jobs)
		},
		BlocksOthers: func(ctx context.Context, job uid.Job) (bool, error) { return e.scheduler().blocksOthers(ctx, job) },
		OnFlushed: func(finishes []model.Finish, flushed []model.Flushed) {
			e.tally.Ended(e.clock.now(), finishes, flushed)
		},
		WakeFlows:   func(ctx context.Context, jobs []uid.Job) error { return e.leader.WakeFlows(ctx, jobs) },
		StopOverdue: func(ctx context.Context, job uid.Job) error { return e.leader.StopOverdue(ctx, job) },
		OnEffects:   func(eff *model.Effects) { e.leader.ApplyEffects(eff) },
		CloseResource: func(ctx context.Context, job uid.Job, lane dispatch.Lane, resource string, wait time.Duration) (bool, error) {
			return e.leader.CloseThrottlingResource(ctx, job, lane, resource, wait)
		},
	})
}

func (e *Engine) newSteps(node *raftsched.Current) *steps.Steps {
	return steps.New(steps.Config{
		HandlerPool:      e.pg.Main,
		FlushPool:        e.pg.Flush,
		Pipeline:         e.store.Pipeline,
		Reign:            e.cluster.Reign,
		Admit:            node.Admit,
		StoreTimeout:     e.cfg.ReportWait,
		Logger:           e.log,
		RaiseMaxAttempts: e.completer.RaiseMaxAttempts,
		HadStoredNothing: e.completer.HadStoredNothing,
	})
}

func (e *Engine) newLogs(node *raftsched.Current) *logs.Logs {
	return logs.New(logs.Config{
		WritePool: e.pg.Main,
		ReadPool:  e.pg.Read,
		Reign:     e.cluster.Reign,
		Now:       e.clock.now,
		Logger:    e.log,
		OnNews:    func(ids []uid.Workflow) { e.newsWatchers.Notify(ids, nil) },
		Leased:    node.Leased,
		LeaseOf: func(job uid.Job) (uint64, bool) {
			lease, _, leased := node.LeaseOf(job)
			return lease.ID, leased
		},
	})
}

func (e *Engine) newLeader() (*lead.Leader, error) {
	problemNotifier, err := e.newProblemNotifier()
	if err != nil {
		return nil, err
	}
	return lead.New(lead.Config{
		Store:              e.store,
		Views:              e.views,
		Schedules:          schedule.New(e.store, e.wireLimits(), e.pg),
		CountScheduleTimes: e.metrics.countScheduleTimes,
		Rules:              e.limits,
		Waits:              waits.New(e.store, e.pg),
		Node:               e.node,
		Completer:          e.completer,
		Watchers:           e.watchers,
		Workers:            e.scheduler(),
		Reign:              e.cluster.Reign,
		ConfirmFailover:    e.cluster.ConfirmFailover,
		Now:                e.clock.now,
		Limits:             e.wireLimits(),
		Retention:          e.cfg.retentionSettings(),
		NodeID:             e.cfg.NodeID,
		Problems:           problemNotifier,
		Leadership:         e.cluster.Leadership(),
		SendHint:           e.cluster.Peers().Hint,
		Replace:            e.cluster.Peers().Replace,
		Abilities:          e.cluster.Abilities(),
		CommandConns:       e.commandConns(),
		Logger:             e.log,

		Kinds:               e.kinds,
		ReloadKindsOfOthers: e.cluster.ReloadKindsOfOthers,
	}), nil
}

// wireLimits returns what converts the jobs that this engine creates: its size limits, with the stored defaults of kinds.
func (e *Engine) wireLimits() wire.Limits {
	limits := e.cfg.sizeLimits()
	limits.Kinds = e.kinds.Table()
	limits.HasLevel = func(level ability.Level) bool { return e.leader.HasLevel(e.backgroundCtx, level) }
	return limits
}
