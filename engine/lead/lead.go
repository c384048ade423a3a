// Package lead (internal to the engine, not API) owns what changes jobs, but for the ends
// of attempts: submissions, commands, operations on many jobs, and the work that only the
// leader does in the background, from expiry to retention. New work of the leader is a
// function in Lead's list.
//
// Every node has a Work. Submissions are written by any of them; the others are
// done by the node that leads, as long as Lead runs. Its goroutines are those of
// Lead, and Run.
package lead

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/finish"
	"github.com/heddle-io/heddle/engine/internal/problems"
	"github.com/heddle-io/heddle/engine/live"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/rules"
	"github.com/heddle-io/heddle/engine/schedule"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/views"
	"github.com/heddle-io/heddle/engine/waits"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
)

// The paces of the leader's work. What is woken by events is also looked for
// now and then; an idle engine's share of all of them is far below one
// transaction a second.
const (
	// InboxPoll is how often the inbox is looked into that nobody told of.
	InboxPoll = 10 * time.Second

	cascadePoll         = 30 * time.Second
	expiryPoll          = 10 * time.Second // whoever sets a time limit tells the leader, too
	importBatchSize     = 1000
	partitionInterval   = time.Hour
	retentionInterval   = time.Hour
	cacheSweepInterval  = time.Minute
	vacuumCheckInterval = 2 * time.Second
	vacuumAfterAttempts = 500_000 // attempts ended
	maxVacuumInterval   = 10 * time.Minute
)

// Workers are those who have a session.
type Workers interface {
	// Name of a session's worker.
	Name(session uint64) string
	// Forget drops what is known of sessions that are gone.
	Forget()
	Serving(queue, kind string) api.Serving
}

// Abilities is the level of fsm.Abilities below which the database lets no engine lead.
type Abilities interface {
	// InUse returns the level as last read. It does no I/O.
	InUse() uint64
	// Refresh raises the level if it can, and reads it.
	Refresh(ctx context.Context) error
}

// Config of a Work. All fields must be set, but Retention and Problems.
type Config struct {
	Store     *store.Store
	Views     *views.Views
	Schedules *schedule.Keeper
	// Fired is told what became of times of schedules.
	Fired func(*schedule.Turned)
	// Problems tells somebody what is wrong.
	Problems  *problems.Teller
	Rules     *rules.Rules
	Waits     *waits.Waits
	Node      *raftsched.Current
	Completer *finish.Completer
	Watchers  *live.Watchers
	Workers   Workers
	Abilities Abilities
	// Reign is the one under which this node may write, if it leads.
	Reign func() (reign model.Reign, leading bool)
	// Now is the database's clock, in microseconds since the Unix epoch.
	Now func() int64
	// Limits of submissions that users write in their own transactions.
	Limits wire.Limits
	// Retention is how long ended workflows are kept; 0: for ever.
	Retention time.Duration
	// Leadership knows where the leader is, and Tell tells it of new rows.
	Leadership api.Leadership
	Tell       func(ctx context.Context, leader string, hint api.Hint) error
	// Replace asks the leader to let a submission take the place of a run.
	Replace func(ctx context.Context, leader string, holder uid.Workflow, submission []byte, author string) (run uid.Workflow, err error)
	Logger  *slog.Logger
}

// Leader is the part of one node.
type Leader struct {
	cfg   Config
	store *store.Store
	views *views.Views
	node  *raftsched.Current
	log   *slog.Logger
	wakes *wakes
	hints *hintSender

	schedules   *schedule.Keeper
	awaitedRuns *awaitedRuns
	newWaits    newWaits

	posts          sharedWriter[model.Post, model.Posted]
	signals        sharedWriter[store.FirstSignal, heddlev1.State]
	ends           live.Ends
	loops          loops
	features       features
	unsavedStarts  unsavedStarts
	importMu       sync.Mutex       // one import of the inbox at a time
	pauseMu        sync.Mutex       // a pause or its end, until the dispatcher has been told
	startSemaphore chan struct{}    // of what begins with a reign
	limitsMu       sync.Mutex       // a change of limits, until the dispatcher has been told
	closedUntil    map[string]int64 // until when, as jobs said and this node has written; under limiting
}

// New makes the work of a node that has not started yet.
func New(cfg Config) *Leader {
	l := &Leader{cfg: cfg, store: cfg.Store, views: cfg.Views, node: cfg.Node, log: cfg.Logger, wakes: newWakes(), schedules: cfg.Schedules, awaitedRuns: newAwaitedRuns(), newWaits: newWaits{wake: make(chan struct{}, 1)}, startSemaphore: make(chan struct{}, 1), closedUntil: map[string]int64{}}
	l.store.Keys.Replace = l.replaceHolder
	l.features.init()
	l.hints = &hintSender{leadership: cfg.Leadership, sendHint: cfg.Tell, applyLocally: l.Hint, log: cfg.Logger, wake: make(chan struct{}, 1)}
	return l
}

// Run tells the leader what this node has committed while another one leads,
// until ctx ends.
func (l *Leader) Run(ctx context.Context) { l.hints.run(ctx) }

// Submitter writes workflows.
func (l *Leader) Submitter() api.Submitter { return submitter{l} }

// Commander carries out what people ask for.
func (l *Leader) Commander() api.Commander { return commander{l} }

// Ends knows how runs have ended lately.
func (l *Leader) Ends() api.Ends { return &l.ends }

// Operations do one thing to many jobs.
func (l *Leader) Operations() api.Operations { return operations{l} }

// Schedules starts recurring work.
func (l *Leader) Schedules() api.Schedules { return schedules{l} }

// Limits are the rules about what jobs use together.
func (l *Leader) Limits() api.Limits { return limits{l} }

// Lead does the work of this node's reign. It returns when ctx has ended and all
// of it has stopped.
func (l *Leader) Lead(ctx context.Context, epoch uint64) {
	l.log.Info("leading", "epoch", epoch)
	l.cfg.Watchers.TellAll() // an earlier reign may have committed without telling
	l.ends.Forget()
	defer l.ends.Forget()
	l.limitsMu.Lock()
	clear(l.closedUntil) // others may have led meanwhile
	l.limitsMu.Unlock()
	var wg sync.WaitGroup
	for _, work := range []func(context.Context){
		l.runCascades, l.runOperations, l.expireJobs, l.importInbox, l.listenInbox,
		l.runSchedules, l.deliverEarlySignals, l.saveStartsPeriodically, l.createPartitions, l.runRetention, l.vacuum, l.sweepCaches, l.watchUnserved, l.publishFeatures, l.indexTags, l.watchLoops, l.watchProblems,
		l.backfillStandings, l.watchMailWorkers,
	} {
		wg.Go(func() { work(ctx) })
	}
	wg.Wait()
	l.loops.removeAll()
	l.log.Info("no longer the leader", "epoch", epoch)
}

// expireJobs fails the jobs whose wait in the queue or deadline is over.
func (l *Leader) expireJobs(ctx context.Context) {
	loop := l.newStaggeredLoop(ctx, "expiry of jobs")
	for {
		l.wakes.takeEarliestExpiry()
		var next time.Time
		failed, stop := loop.try(ctx, func() (err error) {
			next, err = l.cfg.Completer.Expire(pace.WithProgress(ctx, loop.progress))
			return err
		})
		if stop {
			return
		}
		if failed {
			continue
		}
		pause := expiryPoll
		if !next.IsZero() {
			pause = time.Duration(next.UnixMicro()-l.cfg.Now()) * time.Microsecond
		}
		// Woken early for rows that expire later: wait for them, not a round.
		for {
			pause = min(max(pause, 10*time.Millisecond), expiryPoll)
			begin := time.Now()
			if !pace.Wait(ctx, l.wakes.expiry, pause) {
				return
			}
			pause -= time.Since(begin)
			if x := l.wakes.takeEarliestExpiry(); x != 0 {
				pause = min(pause, time.Duration(x-l.cfg.Now())*time.Microsecond)
			}
			if pause <= 0 {
				break
			}
		}
	}
}

// createPartitions creates the partitions of the coming days.
func (l *Leader) createPartitions(ctx context.Context) {
	repeatEvery(ctx, l.newStaggeredLoop(ctx, "creation of partitions").asChore(), partitionInterval, l.store.EnsurePartitions)
}

// retentionStartDelay is how long a new leader leaves what is old alone: at first it has more urgent work.
const retentionStartDelay = 5 * time.Second

// runRetention removes what ended long ago, and statistics older still.
func (l *Leader) runRetention(ctx context.Context) {
	if !pace.Wait(ctx, nil, retentionStartDelay) {
		return
	}
	repeatEvery(ctx, l.newStaggeredLoop(ctx, "retention").asChore(), retentionInterval, func(ctx context.Context) error {
		if err := errors.Join(l.store.RetainMinutes(ctx), l.store.Keys.FreeOld(ctx), l.cfg.Rules.ForgetStarts(ctx)); err != nil || l.cfg.Retention == 0 {
			return err
		}
		if err := l.schedules.Retain(ctx, l.now().Add(-l.cfg.Retention)); err != nil {
			return err
		}
		removed, err := l.store.Retain(ctx, l.cfg.Retention)
		if removed > 0 {
			l.log.Info("retention removed old rows", "rows", removed)
		}
		if !allRunSameVersion(l.node.Status().Members) { // the views of an earlier release could miss rows that move
			return err
		}
		return errors.Join(err, l.store.MergeOldDays(ctx, l.cfg.Retention))
	})
}

// allRunSameVersion reports whether all members that have told their version run the same one.
func allRunSameVersion(members []raftsched.MemberStatus) bool {
	version := ""
	for _, m := range members {
		version = cmp.Or(version, m.Version)
		if m.Version != "" && m.Version != version {
			return false
		}
	}
	return true
}

// repeatEvery does a work at once and then at its pace.
func repeatEvery(ctx context.Context, loop *loop, interval time.Duration, work func(context.Context) error) {
	for {
		failed, stop := loop.try(ctx, func() error { return work(ctx) })
		switch {
		case stop:
			return
		case failed:
		case !pace.Wait(ctx, nil, pace.Jitter(interval)):
			return
		}
	}
}

// vacuum keeps the hot table small under load: the server's own pace is too
// slow for it.
func (l *Leader) vacuum(ctx context.Context) {
	loop := l.newLoop("vacuum of jobs").asChore()
	done, last := l.cfg.Completer.Finished(), time.Now()
	for pace.Wait(ctx, nil, vacuumCheckInterval) {
		ended := l.cfg.Completer.Finished() - done
		if ended < vacuumAfterAttempts && (ended == 0 || time.Since(last) < maxVacuumInterval) {
			continue
		}
		began := time.Now()
		failed, stop := loop.try(ctx, func() error { return l.store.VacuumJobs(ctx) })
		if stop {
			return
		}
		if !failed {
			done, last = done+ended, began
		}
	}
}

// sweepCaches forgets the rows of leases that ended without a report, and the
// names of sessions that are gone.
func (l *Leader) sweepCaches(ctx context.Context) {
	for pace.Wait(ctx, nil, cacheSweepInterval) {
		l.cfg.Completer.Sweep()
		l.cfg.Workers.Forget()
	}
}
