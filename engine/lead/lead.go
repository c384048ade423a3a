// Package lead (internal to the engine, not API) carries out everything that changes jobs, except the ends of
// attempts: submissions, commands, operations on many jobs, and the leader's background work, from expiry to
// retention. To add background work, add a function to the list in Lead.
//
// Every engine has a Leader, whether it leads or not. Any engine writes submissions, and only the one that leads
// does the rest. Lead starts a goroutine for each kind of background work, and waits for them. The caller starts one
// for Run. Posts and signals each have a goroutine while some are waiting to be written.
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

// These constants pace the background work. Work that is woken by events also polls, in case an event was missed.
// Together, the polls of an idle engine cause far less than one transaction a second.
const (
	// InboxPoll is how often the leader reads the inbox if it gets no notification.
	InboxPoll = 10 * time.Second

	cascadePoll         = 30 * time.Second
	expiryPoll          = 10 * time.Second // a write that sets a time limit also wakes the leader
	importBatchSize     = 1000             // submissions that one import takes from the inbox
	partitionInterval   = time.Hour
	retentionInterval   = time.Hour
	cacheSweepInterval  = time.Minute
	vacuumCheckInterval = 2 * time.Second
	vacuumAfterAttempts = 500_000          // so many ended attempts cause a vacuum at once
	maxVacuumInterval   = 10 * time.Minute // fewer cause one after this time
)

// Workers knows the workers that have a session.
type Workers interface {
	// Name returns the name of a session's worker.
	Name(session uint64) string
	// Forget drops what is known of sessions that are gone.
	Forget()
	// Serving reports whether a connected worker polls the queue, and whether one of those handles the kind.
	Serving(queue, kind string) api.Serving
}

// Abilities provides the level of fsm.Abilities that is in use. The database lets no engine below that level lead.
type Abilities interface {
	// InUse returns the level as last read. It does no I/O.
	InUse() uint64
	// Refresh raises the level if it can, and reads it.
	Refresh(ctx context.Context) error
}

// Config configures a Leader. All fields but Retention and Problems must be set.
type Config struct {
	Store     *store.Store
	Views     *views.Views
	Schedules *schedule.Keeper
	// Fired is called with the fates of schedules' times, for the metrics.
	Fired func(*schedule.Turned)
	// Problems submits a job when a problem begins or ends. If nil, no such jobs are submitted.
	Problems  *problems.Teller
	Rules     *rules.Rules
	Waits     *waits.Waits
	Node      *raftsched.Current
	Completer *finish.Completer
	Watchers  *live.Watchers
	Workers   Workers
	Abilities Abilities
	// Reign returns the reign under which this engine may write, if it leads.
	Reign func() (reign model.Reign, leading bool)
	// Now returns the time of the database, in microseconds since the Unix epoch.
	Now func() int64
	// Limits bounds the size of the submissions in the inbox.
	Limits wire.Limits
	// Retention is how long ended workflows are kept. If 0, they are kept for ever.
	Retention time.Duration
	// Leadership knows where the leader is.
	Leadership api.Leadership
	// Tell sends a hint to the leader at an address.
	Tell func(ctx context.Context, leader string, hint api.Hint) error
	// Replace asks the leader at an address to replace holder, the run that has a unique key, by a submission.
	Replace func(ctx context.Context, leader string, holder uid.Workflow, submission []byte, author string) (run uid.Workflow, err error)
	Logger  *slog.Logger
}

// Leader is one engine's part in submissions, commands and background work. A follower has one too, but only uses it
// to write submissions and to send hints about them.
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

	posts         sharedWriter[model.Post, model.Posted]
	signals       sharedWriter[store.FirstSignal, heddlev1.State]
	ends          live.Ends
	loops         loops
	features      features
	unsavedStarts unsavedStarts

	// startSemaphore lets the loops of a new reign make their first tries one after the other.
	startSemaphore chan struct{}
	// importMu allows one import of the inbox at a time.
	importMu sync.Mutex
	// pauseMu is held from the write of a pause or a resume until the dispatcher knows of it. The dispatcher thus
	// learns of them in the order of their commits. limitsMu does the same for limits and closed resources.
	pauseMu  sync.Mutex
	limitsMu sync.Mutex
	// closedUntil has the end of each closing that Throttled has written, in microseconds, by resource. It is guarded
	// by limitsMu.
	closedUntil map[string]int64
}

// New returns the Leader of an engine. It starts no goroutines.
func New(cfg Config) *Leader {
	l := &Leader{
		cfg:            cfg,
		store:          cfg.Store,
		views:          cfg.Views,
		node:           cfg.Node,
		log:            cfg.Logger,
		wakes:          newWakes(),
		schedules:      cfg.Schedules,
		awaitedRuns:    newAwaitedRuns(),
		newWaits:       newWaits{wake: make(chan struct{}, 1)},
		startSemaphore: make(chan struct{}, 1),
		closedUntil:    map[string]int64{},
	}
	l.store.Keys.Replace = l.replaceHolder
	l.features.init()
	l.hints = &hintSender{leadership: cfg.Leadership, sendHint: cfg.Tell, applyLocally: l.Hint, log: cfg.Logger, wake: make(chan struct{}, 1)}
	return l
}

// Run sends hints to the leader about the jobs that this engine has written as a follower, until ctx ends.
func (l *Leader) Run(ctx context.Context) { l.hints.run(ctx) }

// Submitter returns the part of l that writes submissions.
func (l *Leader) Submitter() api.Submitter { return submitter{l} }

// Commander returns the part of l that carries out commands, such as a cancel or a retry.
func (l *Leader) Commander() api.Commander { return commander{l} }

// Ends returns the memory of how runs have ended lately.
func (l *Leader) Ends() api.Ends { return &l.ends }

// Operations returns the part of l that starts, stops and shows operations.
func (l *Leader) Operations() api.Operations { return operations{l} }

// Schedules returns the part of l that changes and shows schedules.
func (l *Leader) Schedules() api.Schedules { return schedules{l} }

// Limits returns the part of l that changes and shows limits and closed resources.
func (l *Leader) Limits() api.Limits { return limits{l} }

// Lead runs the background work of one reign. It returns when ctx has ended and all of that work has stopped.
func (l *Leader) Lead(ctx context.Context, epoch uint64) {
	l.log.Info("leading", "epoch", epoch)
	l.cfg.Watchers.TellAll() // the watchers have not heard of the commits of other leaders
	l.ends.Forget()
	defer l.ends.Forget()
	l.limitsMu.Lock()
	clear(l.closedUntil) // another leader may have opened these resources
	l.limitsMu.Unlock()
	var wg sync.WaitGroup
	for _, work := range []func(context.Context){
		l.runCascades, l.runOperations, l.expireJobs, l.importInbox, l.listenInbox,
		l.runSchedules, l.deliverEarlySignals, l.saveStartsPeriodically,
		l.createPartitions, l.runRetention, l.vacuum, l.sweepCaches,
		l.watchUnserved, l.publishFeatures, l.indexTags, l.watchLoops, l.watchProblems,
		l.backfillStandings, l.watchMailWorkers,
	} {
		wg.Go(func() { work(ctx) })
	}
	wg.Wait()
	l.loops.removeAll()
	l.log.Info("no longer the leader", "epoch", epoch)
}

// expireJobs ends the jobs and waits whose time is over, until ctx ends.
func (l *Leader) expireJobs(ctx context.Context) {
	loop := l.newStaggeredLoop(ctx, "expiry of jobs")
	for {
		l.wakes.takeEarliestExpiry() // Expire reads all that was noted so far from the database
		var next time.Time
		failed, stop := loop.try(ctx, func() (err error) {
			next, err = l.cfg.Completer.Expire(pace.WithProgress(ctx, loop.progress))
			return err
		})
		if stop {
			return
		}
		if !failed && !l.waitForExpiry(ctx, next) {
			return
		}
	}
}

// waitForExpiry sleeps until next, or until a job expires that is written meanwhile, but at most for expiryPoll. next
// may be zero. It returns false if ctx has ended.
func (l *Leader) waitForExpiry(ctx context.Context, next time.Time) bool {
	pause := expiryPoll
	if !next.IsZero() {
		pause = time.Duration(next.UnixMicro()-l.cfg.Now()) * time.Microsecond
	}
	// A wake-up only shortens the pause. Otherwise every new job with a time limit would cause a query.
	for {
		pause = min(max(pause, 10*time.Millisecond), expiryPoll)
		begin := time.Now()
		if !pace.Wait(ctx, l.wakes.expiry, pause) {
			return false
		}
		pause -= time.Since(begin)
		if expiry := l.wakes.takeEarliestExpiry(); expiry != 0 {
			pause = min(pause, time.Duration(expiry-l.cfg.Now())*time.Microsecond)
		}
		if pause <= 0 {
			return true
		}
	}
}

// createPartitions creates the partitions of the coming days.
func (l *Leader) createPartitions(ctx context.Context) {
	repeatEvery(ctx, l.newStaggeredLoop(ctx, "creation of partitions").asChore(), partitionInterval, l.store.EnsurePartitions)
}

// retentionStartDelay is how long a new leader waits before it runs retention, since it has more urgent work at
// first.
const retentionStartDelay = 5 * time.Second

// runRetention calls removeOldData every retentionInterval, until ctx ends.
func (l *Leader) runRetention(ctx context.Context) {
	if !pace.Wait(ctx, nil, retentionStartDelay) {
		return
	}
	repeatEvery(ctx, l.newStaggeredLoop(ctx, "retention").asChore(), retentionInterval, l.removeOldData)
}

// removeOldData removes old statistics, unique keys and saved starts. Unless Config.Retention is 0, it also removes
// the workflows and the times of schedules that are older than that, and merges the partitions of old days.
func (l *Leader) removeOldData(ctx context.Context) error {
	err := errors.Join(l.store.RetainMinutes(ctx), l.store.Keys.FreeOld(ctx), l.cfg.Rules.ForgetStarts(ctx))
	if err != nil || l.cfg.Retention == 0 {
		return err
	}
	if err := l.schedules.Retain(ctx, l.now().Add(-l.cfg.Retention)); err != nil {
		return err
	}
	removed, err := l.store.Retain(ctx, l.cfg.Retention)
	if removed > 0 {
		l.log.Info("retention removed old rows", "rows", removed)
	}
	// An engine of an earlier release could miss the rows that a merge moves to another partition.
	if !allRunSameVersion(l.node.Status().Members) {
		return err
	}
	return errors.Join(err, l.store.MergeOldDays(ctx, l.cfg.Retention))
}

// allRunSameVersion reports whether all members whose version is known run the same one.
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

// repeatEvery calls work at once, and then about every interval until the loop has to stop. After a failure, it only
// waits for the loop's backoff.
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

// vacuum vacuums the table jobs whenever enough attempts have ended. Under load, autovacuum comes too seldom to keep
// that table small.
func (l *Leader) vacuum(ctx context.Context) {
	loop := l.newLoop("vacuum of jobs").asChore()
	endedAtLastVacuum := l.cfg.Completer.Finished()
	lastVacuum := time.Now()
	for pace.Wait(ctx, nil, vacuumCheckInterval) {
		ended := l.cfg.Completer.Finished() - endedAtLastVacuum
		if ended < vacuumAfterAttempts && (ended == 0 || time.Since(lastVacuum) < maxVacuumInterval) {
			continue
		}
		began := time.Now()
		failed, stop := loop.try(ctx, func() error { return l.store.VacuumJobs(ctx) })
		if stop {
			return
		}
		if !failed {
			endedAtLastVacuum += ended
			lastVacuum = began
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
