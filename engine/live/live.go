// Package live (internal to the engine, not API) keeps open pages and waiting callers up to date. Pages reads the
// data of the admin page once for all viewers. Watchers and Ends wake those who wait for a workflow to change or
// end. Tally counts the ends of attempts by second and minute.
//
// Its goroutines end with the context that they were given. Its methods may be called by anyone, at the same time.
package live

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/internal/forecast"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// Each part of the admin page is read at most once in its interval, and only while somebody asks for it.
	refreshInterval  = time.Second
	workflowInterval = 250 * time.Millisecond
	dayInterval      = 10 * time.Second
	minutesInterval  = 5 * time.Second
	problemsInterval = 3 * time.Second
	queuesInterval   = 2 * time.Second
	runningInterval  = time.Second
	// The pause after a read is restFactor times as long as the read took, so that slow reads become rarer.
	restFactor = 20
	// maxWorkflowRest bounds that pause for a workflow, whose read takes seconds if it has a million jobs.
	maxWorkflowRest = time.Minute
	// maxWorkflowAge is how long the leader shows a workflow without reading it again, if it hears of no change.
	maxWorkflowAge = 5 * time.Second
	// keepAliveInterval is how often Watch sends although nothing has changed.
	keepAliveInterval = 10 * time.Second
	// idleTimeout is how long the last read of a workflow or of resources is kept after somebody last asked for it.
	idleTimeout = time.Minute
	// These limit the lengths of the overview's lists.
	overviewMinutes  = 60
	overviewFailures = 10
	overviewSlowest  = 5
	overviewRunning  = 10
	maxOpenSamples   = 60
)

// Store reads the data of the pages from Postgres. *views.Views implements it.
type Store interface {
	Due(ctx context.Context) (*forecast.Due, error)
	Totals(ctx context.Context) (*heddlev1.Totals, error)
	LastDay(ctx context.Context) (*heddlev1.Minute, error)
	LastMinutes(ctx context.Context, n int) ([]*heddlev1.Minute, error)
	Problems(ctx context.Context, search model.ProblemSearch) (*model.Problems, error)
	RepairedRuns(ctx context.Context) (*model.RepairedRuns, error)
	Queues(ctx context.Context) ([]*heddlev1.Queue, error)
	Workflows(ctx context.Context, req *heddlev1.ListRequest) (*heddlev1.ListResponse, error)
	WorkflowGraph(ctx context.Context, id uid.Workflow, req *heddlev1.GraphRequest) (*heddlev1.Workflow, *heddlev1.GraphResponse, error)
}

// Node provides the data of the pages that is in this engine's memory.
type Node interface {
	Health() *heddlev1.Health
	// RedundancyWarning names the unhealthy engines of a cluster that still works. It may be empty.
	RedundancyWarning() string
	// Workers counts the open sessions that poll a queue in a scope.
	Workers(scope access.Scope) int
	// ProblemSearch returns what the search for problems needs to know about workers, limits and tokens.
	ProblemSearch() model.ProblemSearch
	// Running counts leases by queue.
	Running() map[string]int
	// Rates returns the counts of attempts for each of the last seconds. An engine only counts while it leads.
	Rates() []*heddlev1.Rate
	// Succeeded returns the two counts of Tally.Succeeded.
	Succeeded() (all, settled int64)
	// Leads reports whether this engine leads. Only then does a subscription hear of each change at its commit.
	Leads() bool
	Subscribe(id uid.Workflow) api.Subscription
	// Now returns the time of the database.
	Now() time.Time
}

// Pages provides the parts of the admin page that refresh themselves. It reads each part once for all viewers. Each
// read has a goroutine, and Wait waits for those.
type Pages struct {
	store Store
	node  Node
	ctx   context.Context // for the reads; it ends when the engine stops
	wg    *sync.WaitGroup

	totals   *pace.Reading[*heddlev1.Totals]
	day      *pace.Reading[lastDay]
	minutes  *pace.Reading[[]*heddlev1.Minute]
	problems *pace.Reading[*model.Problems]
	slowest  *pace.Reading[[]*heddlev1.Queue]
	running  *pace.Reading[[]*heddlev1.Workflow]
	due      *pace.Reading[*forecast.Due]

	repaired *pace.Reading[*model.RepairedRuns]

	commands atomic.Uint64 // how often NoteCommand was called

	mu          sync.Mutex
	byScope     map[access.Scope]*Pages
	workflows   map[workflowKey]*sharedWorkflow
	openSamples []*heddlev1.OpenSample // the numbers of open jobs, at most one sample a minute, oldest first
}

var _ api.Live = (*Pages)(nil)

// NewPages returns the pages of an engine. Their reads are cancelled when ctx ends.
func NewPages(ctx context.Context, store Store, node Node) *Pages {
	return newPages(ctx, store, node, &sync.WaitGroup{})
}

func newPages(ctx context.Context, store Store, node Node, wg *sync.WaitGroup) *Pages {
	p := &Pages{store: store, node: node, ctx: ctx, wg: wg, byScope: map[access.Scope]*Pages{}, workflows: make(map[workflowKey]*sharedWorkflow)}
	p.totals = newReading(p, refreshInterval, p.readTotals)
	p.due = newReading(p, resourcesInterval, func(ctx context.Context) (*forecast.Due, error) { return store.Due(ctx) })
	p.day = newReading(p, dayInterval, p.readDay)
	p.minutes = newReading(p, minutesInterval, func(ctx context.Context) ([]*heddlev1.Minute, error) {
		return store.LastMinutes(ctx, overviewMinutes)
	})
	p.problems = newReading(p, problemsInterval, func(ctx context.Context) (*model.Problems, error) {
		return store.Problems(ctx, node.ProblemSearch())
	})
	p.repaired = newReading(p, problemsInterval, func(ctx context.Context) (*model.RepairedRuns, error) { return store.RepairedRuns(ctx) })
	p.slowest = newReading(p, queuesInterval, p.readSlowest)
	p.running = newReading(p, runningInterval, func(ctx context.Context) ([]*heddlev1.Workflow, error) {
		res, err := store.Workflows(ctx, &heddlev1.ListRequest{States: []heddlev1.State{heddlev1.State_STATE_RUNNING}, PageSize: overviewRunning, WholeFlows: true, HideInternals: true})
		return res.GetWorkflows(), err
	})
	return p
}

// newReading returns a value that is read once for all pages, in a goroutine that Wait waits for.
func newReading[T any](p *Pages, every time.Duration, read func(context.Context) (T, error)) *pace.Reading[T] {
	return &pace.Reading[T]{Read: read, Every: every, Rest: restFactor, Go: func(read func(context.Context)) { p.wg.Go(func() { read(p.ctx) }) }}
}

// Wait waits for the reads that are under way. Call it after the context has ended and all other calls have
// returned.
func (p *Pages) Wait() { p.wg.Wait() }

// lastDay has the sums of the stored statistics over the last 24 hours.
type lastDay struct {
	*heddlev1.Minute
	// settled is the second result of Node.Succeeded at the time of the read. This engine's successes beyond that
	// number are not in the sums yet.
	settled int64
}

func (p *Pages) readDay(ctx context.Context) (lastDay, error) {
	m, err := p.store.LastDay(ctx)
	_, settled := p.node.Succeeded() // after the read, so that what is written meanwhile is not counted twice
	return lastDay{m, settled}, err
}

// readTotals reads the numbers of jobs by state, which every page shows.
func (p *Pages) readTotals(ctx context.Context) (*heddlev1.Totals, error) {
	totals, err := p.store.Totals(ctx)
	if err != nil {
		return nil, err
	}
	day, err := p.day.Recent(ctx)
	if err != nil {
		return nil, err
	}
	totals.Workers = int32(p.node.Workers(access.From(ctx).Scope))
	all, _ := p.node.Succeeded()
	totals.Succeeded = &heddlev1.Count{N: day.GetSucceeded() + all - day.settled, More: access.From(ctx).Scope.Tenant() != ""} // no statistics are by tenant
	// Both sources can be too low. The statistics lack the ends that no worker has reported. The count of the
	// history lacks jobs that were retried or deleted since, and stops at a limit.
	totals.Failed.N = max(totals.Failed.N, day.GetFailed())
	totals.Cancelled.N = max(totals.Cancelled.N, day.GetCancelled())
	p.sampleOpenJobs(totals)
	return totals, nil
}

// sampleOpenJobs adds the numbers of open jobs to openSamples, unless this minute has a sample already.
func (p *Pages) sampleOpenJobs(t *heddlev1.Totals) {
	at := p.node.Now().Truncate(time.Minute)
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.openSamples); n > 0 && !p.openSamples[n-1].GetAt().AsTime().Before(at) {
		return
	}
	p.openSamples = append(p.openSamples, &heddlev1.OpenSample{
		At: timestamppb.New(at), Available: t.GetAvailable().GetN(), Running: t.GetRunning().GetN(), Scheduled: t.GetScheduled().GetN(),
		Retryable: t.GetRetryable().GetN(), Blocked: t.GetBlocked().GetN(),
	})
	p.openSamples = p.openSamples[max(len(p.openSamples)-maxOpenSamples, 0):]
}

// readSlowest returns the queues whose oldest available job has waited longest.
func (p *Pages) readSlowest(ctx context.Context) ([]*heddlev1.Queue, error) {
	all, err := p.store.Queues(ctx)
	if err != nil {
		return nil, err
	}
	running := p.node.Running()
	slow := all[:0]
	for _, q := range all {
		q.Running = int64(running[q.GetName()])
		if q.GetAvailable() > 0 && q.GetOldest() != nil {
			slow = append(slow, q)
		}
	}
	slices.SortFunc(slow, func(a, b *heddlev1.Queue) int {
		return cmp.Or(a.GetOldest().AsTime().Compare(b.GetOldest().AsTime()), cmp.Compare(a.GetName(), b.GetName()))
	})
	return slow[:min(len(slow), overviewSlowest)], nil
}

func (p *Pages) overview(ctx context.Context) (*heddlev1.Overview, error) {
	o := &heddlev1.Overview{}
	var err error
	o.Minutes, err = p.minutes.Recent(ctx)
	if err != nil {
		return nil, err
	}
	problems, err := p.Problems(ctx)
	if err != nil {
		return nil, err
	}
	o.Failures = problems.Failures[:min(len(problems.Failures), overviewFailures)]
	o.Problems = shownProblems(problems.All)
	o.MoreProblems = countProblems(problems.All) - countProblems(o.Problems)
	o.ProblemsIncomplete = problems.IsIncomplete()
	o.FailedRuns, o.MoreFailedRuns = problems.FailedRuns, problems.MoreFailedRuns
	o.Slowest, err = p.slowest.Recent(ctx)
	if err != nil {
		return nil, err
	}
	o.Running, err = p.running.Recent(ctx)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	o.Open = slices.Clone(p.openSamples)
	return o, nil
}

// Look implements api.Live.
func (p *Pages) Look(ctx context.Context, view *heddlev1.View) (*heddlev1.Sight, error) {
	sight, err := p.readSight(ctx, view, time.Now().Add(-refreshInterval), &idleTracker{})
	if err != nil || !view.GetOverview() {
		return sight, err
	}
	repaired, err := p.pagesFor(ctx).repaired.Recent(ctx) // this is too costly to repeat in Watch
	if err != nil {
		return sight, err
	}
	o := sight.Overview
	o.OutOfDateRuns, o.IncompleteRuns, o.UncheckedRepairedRuns = repaired.OutOfDate, repaired.Incomplete, repaired.Unchecked
	return sight, nil
}

// readSight returns the data that view asks for. If it names a workflow, that comes from a read which began at since
// or later.
func (p *Pages) readSight(ctx context.Context, view *heddlev1.View, since time.Time, idle *idleTracker) (*heddlev1.Sight, error) {
	own := p.pagesFor(ctx)
	sight := &heddlev1.Sight{Health: own.node.Health()}
	sight.Health.Trouble = cmp.Or(sight.GetHealth().GetTrouble(), own.node.RedundancyWarning())
	idle.begin(p.commands.Load())
	if idle.isDue(idleTotalsInterval) {
		totals, err := own.totals.Recent(ctx)
		if err != nil {
			return nil, err
		}
		idle.setTotals(totals)
	}
	sight.Totals = idle.totals
	if view.GetOverview() {
		if idle.isDue(idleOverviewInterval) {
			overview, err := own.overview(ctx)
			if err != nil {
				return nil, err
			}
			idle.overview = overview
		}
		sight.Overview = proto.CloneOf(idle.overview)
		sight.Overview.Rates = own.node.Rates()
	}
	if view.GetWorkflowId() != "" {
		id, err := wire.WorkflowID("view.workflow_id", view.GetWorkflowId())
		if err != nil {
			return nil, err
		}
		sight.Workflow, sight.Cursor, err = p.sharedWorkflowOf(id, view).changesAfter(ctx, view.GetSince(), since)
		if err != nil {
			return nil, err
		}
	}
	sight.At = timestamppb.New(p.node.Now())
	return sight, nil
}

// Watch implements api.Live.
func (p *Pages) Watch(ctx context.Context, view *heddlev1.View, send func(*heddlev1.Sight) error) error {
	view = proto.CloneOf(view)
	var touched, ended <-chan struct{}
	var id uid.Workflow
	if view.GetWorkflowId() != "" {
		var err error
		id, err = wire.WorkflowID("view.workflow_id", view.GetWorkflowId())
		if err != nil {
			return err
		}
		sub := p.node.Subscribe(id)
		defer sub.Stop()
		touched, ended = sub.Touched, sub.Ended
	}
	tick := time.NewTicker(refreshInterval)
	defer tick.Stop()
	pause := time.NewTimer(0)
	defer pause.Stop()
	var last *heddlev1.Sight
	var sentAt time.Time
	var idle idleTracker
	since := time.Now().Add(-refreshInterval)
	for {
		began := time.Now()
		sight, err := p.readSight(ctx, view, since, &idle)
		if err != nil {
			return err
		}
		if time.Since(sentAt) >= keepAliveInterval || hasChanged(last, sight) {
			if err := send(sight); err != nil {
				return err
			}
			sentAt = time.Now()
			last = sight
			if sight.GetWorkflow() != nil {
				view.Since = sight.GetCursor()
			}
		}
		// However often the workflow changes, send at most once in workflowInterval.
		pause.Reset(workflowInterval - min(time.Since(began), workflowInterval))
		select {
		case <-pause.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-touched:
			since = time.Now()
		case <-ended: // this repeats for as long as a finished run is watched, and comes with a touch
			if sight.GetWorkflow().GetWorkflow().GetFinishedAt() == nil {
				p.sharedWorkflowOf(id, view).reading.ShortenRest()
			}
		case <-tick.C:
			since = time.Now().Add(-maxWorkflowAge)
			if !p.node.Leads() {
				since = time.Now().Add(-refreshInterval) // a follower hears of no commits, so it reads more often
			}
		}
	}
}

// hasChanged reports whether s differs from the last response that was sent, apart from its time.
func hasChanged(last, s *heddlev1.Sight) bool {
	if last == nil || last.GetCursor() != s.GetCursor() {
		return true
	}
	return !proto.Equal(last.GetTotals(), s.GetTotals()) || !proto.Equal(last.GetHealth(), s.GetHealth()) || !proto.Equal(last.GetOverview(), s.GetOverview())
}
