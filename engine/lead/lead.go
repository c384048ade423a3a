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

	cascadePoll   = 30 * time.Second
	expiryPoll    = 10 * time.Second // whoever sets a time limit tells the leader, too
	inboxLimit    = 1000
	partitionPoll = time.Hour
	retainPoll    = time.Hour
	heldSweep     = time.Minute
	vacuumCheck   = 2 * time.Second
	vacuumEvery   = 500_000 // attempts ended
	vacuumPause   = 10 * time.Minute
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
	hints *hints

	schedules *schedule.Keeper
	awaited   *awaited
	waiting   waiting

	posts     gathering[model.Post, model.Posted]
	signals   gathering[store.FirstSignal, heddlev1.State]
	ends      live.Ends
	loops     loops
	features  features
	unkept    unkept
	importing sync.Mutex       // one import of the inbox at a time
	pauses    sync.Mutex       // a pause or its end, until the dispatcher has been told
	turn      chan struct{}    // of what begins with a reign
	limiting  sync.Mutex       // a change of limits, until the dispatcher has been told
	closed    map[string]int64 // until when, as jobs said and this node has written; under limiting
}

// New makes the work of a node that has not started yet.
func New(cfg Config) *Leader {
	w := &Leader{cfg: cfg, store: cfg.Store, views: cfg.Views, node: cfg.Node, log: cfg.Logger, wakes: newWakes(), schedules: cfg.Schedules, awaited: newAwaited(), waiting: waiting{wake: make(chan struct{}, 1)}, turn: make(chan struct{}, 1), closed: map[string]int64{}}
	w.store.Keys.Replace = w.replace
	w.features.init()
	w.hints = &hints{leadership: cfg.Leadership, tell: cfg.Tell, own: w.Hint, log: cfg.Logger, wake: make(chan struct{}, 1)}
	return w
}

// Run tells the leader what this node has committed while another one leads,
// until ctx ends.
func (w *Leader) Run(ctx context.Context) { w.hints.run(ctx) }

// Submitter writes workflows.
func (w *Leader) Submitter() api.Submitter { return submitter{w} }

// Commander carries out what people ask for.
func (w *Leader) Commander() api.Commander { return commander{w} }

// Ends knows how runs have ended lately.
func (w *Leader) Ends() api.Ends { return &w.ends }

// Operations do one thing to many jobs.
func (w *Leader) Operations() api.Operations { return operations{w} }

// Schedules starts recurring work.
func (w *Leader) Schedules() api.Schedules { return schedules{w} }

// Limits are the rules about what jobs use together.
func (w *Leader) Limits() api.Limits { return limitRules{w} }

// Lead does the work of this node's reign. It returns when ctx has ended and all
// of it has stopped.
func (w *Leader) Lead(ctx context.Context, epoch uint64) {
	w.log.Info("leading", "epoch", epoch)
	w.cfg.Watchers.TellAll() // an earlier reign may have committed without telling
	w.ends.Forget()
	defer w.ends.Forget()
	w.limiting.Lock()
	clear(w.closed) // others may have led meanwhile
	w.limiting.Unlock()
	var wg sync.WaitGroup
	for _, work := range []func(context.Context){
		w.moveCascades, w.workOff, w.expireJobs, w.importInbox, w.listenInbox,
		w.keepSchedules, w.takeSignals, w.keepStarts, w.makePartitions, w.retain, w.vacuum, w.sweepHeld, w.watchUnserved, w.allowNewer, w.indexTags, w.watchLoops, w.tellProblems,
		w.workOutStandings, w.watchMailWorkers,
	} {
		wg.Go(func() { work(ctx) })
	}
	wg.Wait()
	w.loops.forget()
	w.log.Info("no longer the leader", "epoch", epoch)
}

// expireJobs fails the jobs whose wait in the queue or deadline is over.
func (w *Leader) expireJobs(ctx context.Context) {
	loop := w.begin(ctx, "expiry of jobs")
	for {
		w.wakes.heard()
		var next time.Time
		again, stop := loop.try(ctx, func() (err error) {
			next, err = w.cfg.Completer.Expire(pace.WithProgress(ctx, loop.progress))
			return err
		})
		if stop {
			return
		}
		if again {
			continue
		}
		pause := expiryPoll
		if !next.IsZero() {
			pause = time.Duration(next.UnixMicro()-w.cfg.Now()) * time.Microsecond
		}
		// Woken early for rows that expire later: wait for them, not a round.
		for {
			pause = min(max(pause, 10*time.Millisecond), expiryPoll)
			begin := time.Now()
			if !pace.Wait(ctx, w.wakes.expiry, pause) {
				return
			}
			pause -= time.Since(begin)
			if x := w.wakes.heard(); x != 0 {
				pause = min(pause, time.Duration(x-w.cfg.Now())*time.Microsecond)
			}
			if pause <= 0 {
				break
			}
		}
	}
}

// makePartitions creates the partitions of the coming days.
func (w *Leader) makePartitions(ctx context.Context) {
	every(ctx, w.begin(ctx, "creation of partitions").asChore(), partitionPoll, w.store.EnsurePartitions)
}

// retainAfter is how long a new leader leaves what is old alone: at first it has more urgent work.
const retainAfter = 5 * time.Second

// retain removes what ended long ago, and statistics older still.
func (w *Leader) retain(ctx context.Context) {
	if !pace.Wait(ctx, nil, retainAfter) {
		return
	}
	every(ctx, w.begin(ctx, "retention").asChore(), retainPoll, func(ctx context.Context) error {
		if err := errors.Join(w.store.RetainMinutes(ctx), w.store.Keys.FreeOld(ctx), w.cfg.Rules.ForgetStarts(ctx)); err != nil || w.cfg.Retention == 0 {
			return err
		}
		if err := w.schedules.Retain(ctx, w.now().Add(-w.cfg.Retention)); err != nil {
			return err
		}
		removed, err := w.store.Retain(ctx, w.cfg.Retention)
		if removed > 0 {
			w.log.Info("retention removed old rows", "rows", removed)
		}
		if !oneVersion(w.node.Status().Members) { // the views of an earlier release could miss rows that move
			return err
		}
		return errors.Join(err, w.store.MergeOldDays(ctx, w.cfg.Retention))
	})
}

// oneVersion reports whether all members that have told their version run the same one.
func oneVersion(members []raftsched.MemberStatus) bool {
	version := ""
	for _, m := range members {
		version = cmp.Or(version, m.Version)
		if m.Version != "" && m.Version != version {
			return false
		}
	}
	return true
}

// every does a work at once and then at its pace.
func every(ctx context.Context, loop *loop, every time.Duration, work func(context.Context) error) {
	for {
		again, stop := loop.try(ctx, func() error { return work(ctx) })
		switch {
		case stop:
			return
		case again:
		case !pace.Wait(ctx, nil, pace.Jitter(every)):
			return
		}
	}
}

// vacuum keeps the hot table small under load: the server's own pace is too
// slow for it.
func (w *Leader) vacuum(ctx context.Context) {
	loop := w.loop("vacuum of jobs").asChore()
	done, last := w.cfg.Completer.Finished(), time.Now()
	for pace.Wait(ctx, nil, vacuumCheck) {
		ended := w.cfg.Completer.Finished() - done
		if ended < vacuumEvery && (ended == 0 || time.Since(last) < vacuumPause) {
			continue
		}
		began := time.Now()
		again, stop := loop.try(ctx, func() error { return w.store.VacuumJobs(ctx) })
		if stop {
			return
		}
		if !again {
			done, last = done+ended, began
		}
	}
}

// sweepHeld forgets the rows of leases that ended without a report, and the
// names of sessions that are gone.
func (w *Leader) sweepHeld(ctx context.Context) {
	for pace.Wait(ctx, nil, heldSweep) {
		w.cfg.Completer.Sweep()
		w.cfg.Workers.Forget()
	}
}
