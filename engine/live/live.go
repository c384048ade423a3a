// Package live (internal to the engine, not API) owns what open pages and waiting callers
// follow: the views of the admin page, which are read once for all who look at them, the
// changes and ends of watched workflows, and the counts of jobs by second and minute.
//
// Its types start goroutines that end with the context they were given. Their
// methods may be called by anyone, at the same time.
package live

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/internal/forecast"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/uid"
)

// The paces of what people look at. Nothing is read while nobody does.
const (
	refreshInterval  = time.Second
	workflowInterval = 250 * time.Millisecond // of a workflow
	dayInterval      = 10 * time.Second
	minutesInterval  = 5 * time.Second
	problemsInterval = 3 * time.Second
	queuesInterval   = 2 * time.Second
	runningInterval  = time.Second
	// The pause after a read is readRest times as long as the read.
	restFactor = 20
	// maxWorkflowAge is how old a workflow's sight may get without news of a change;
	// sent at least every sendAgain.
	maxWorkflowAge    = 5 * time.Second
	keepAliveInterval = 10 * time.Second
	// idleTimeout is how long a workflow's sight is kept for who comes back.
	idleTimeout = time.Minute
	// What an overview has of each.
	overviewMinutes  = 60
	overviewFailures = 10
	overviewSlowest  = 5
	overviewRunning  = 10
	maxOpenSamples   = 60
)

// Store is what people look at in Postgres. *store.Store is one.
type Store interface {
	Due(ctx context.Context) (*forecast.Due, error)
	Totals(ctx context.Context) (*heddlev1.Totals, error)
	LastDay(ctx context.Context) (*heddlev1.Minute, error)
	LastMinutes(ctx context.Context, n int) ([]*heddlev1.Minute, error)
	Problems(ctx context.Context, search model.ProblemSearch) (*model.Problems, error)
	Queues(ctx context.Context) ([]*heddlev1.Queue, error)
	Workflows(ctx context.Context, req *heddlev1.ListRequest) (*heddlev1.ListResponse, error)
	WorkflowGraph(ctx context.Context, id uid.Workflow, maxCards int) (*heddlev1.Workflow, *heddlev1.GraphResponse, error)
}

// Node is what people look at beside Postgres.
type Node interface {
	Health() *heddlev1.Health
	// Workers counts the open sessions.
	Workers() int
	// Serves reports whether a connected worker polls a queue, and whether one of those handles a kind.
	Serves(queue, kind string) (polled, handled bool)
	// Running counts leases by queue.
	Running() map[string]int
	// Rates of the last seconds, of which a node knows those it led.
	Rates() []*heddlev1.Rate
	// Succeeded counts jobs that succeeded on this node, and those of them that
	// the statistics do not wait for.
	Succeeded() (all, settled int64)
	// Leads: changes of workflows are told here as they are committed.
	Leads() bool
	Subscribe(id uid.Workflow) api.Subscription
	// Now is the database's clock.
	Now() time.Time
}

// Pages shows what changes. It reads each thing once for all who look at it;
// its goroutines are reads under way, for which Wait waits.
type Pages struct {
	store Store
	node  Node
	ctx   context.Context // of reads; ends with the engine
	wg    sync.WaitGroup

	totals   *pace.Reading[*heddlev1.Totals]
	day      *pace.Reading[lastDay]
	minutes  *pace.Reading[[]*heddlev1.Minute]
	problems *pace.Reading[*model.Problems]
	slowest  *pace.Reading[[]*heddlev1.Queue]
	running  *pace.Reading[[]*heddlev1.Workflow]
	due      *pace.Reading[*forecast.Due]

	mu          sync.Mutex
	workflows   map[workflowKey]*sharedWorkflow
	openSamples []*heddlev1.OpenSample
}

var _ api.Live = (*Pages)(nil)

// NewPages makes the pages of a node; ctx ends its reads.
func NewPages(ctx context.Context, store Store, node Node) *Pages {
	p := &Pages{store: store, node: node, ctx: ctx, workflows: make(map[workflowKey]*sharedWorkflow)}
	p.totals = newReading(p, refreshInterval, p.readTotals)
	p.due = newReading(p, resourcesInterval, func(ctx context.Context) (*forecast.Due, error) { return store.Due(ctx) })
	p.day = newReading(p, dayInterval, p.readDay)
	p.minutes = newReading(p, minutesInterval, func(ctx context.Context) ([]*heddlev1.Minute, error) {
		return store.LastMinutes(ctx, overviewMinutes)
	})
	p.problems = newReading(p, problemsInterval, func(ctx context.Context) (*model.Problems, error) {
		return store.Problems(ctx, model.ProblemSearch{Serves: node.Serves})
	})
	p.slowest = newReading(p, queuesInterval, p.readSlowest)
	p.running = newReading(p, runningInterval, func(ctx context.Context) ([]*heddlev1.Workflow, error) {
		res, err := store.Workflows(ctx, &heddlev1.ListRequest{States: []heddlev1.State{heddlev1.State_STATE_RUNNING}, PageSize: overviewRunning, WholeFlows: true})
		return res.GetWorkflows(), err
	})
	return p
}

// newReading returns a value that is read once for all pages, in a goroutine that Wait waits for.
func newReading[T any](p *Pages, every time.Duration, read func(context.Context) (T, error)) *pace.Reading[T] {
	return &pace.Reading[T]{Read: read, Every: every, Rest: restFactor, Go: func(read func(context.Context)) { p.wg.Go(func() { read(p.ctx) }) }}
}

// Wait waits for the reads under way, after ctx has ended and no call is left.
func (p *Pages) Wait() { p.wg.Wait() }

// lastDay is what the statistics say of the last 24 hours, and how many of this
// node's successes they had when they were read.
type lastDay struct {
	*heddlev1.Minute
	settled int64
}

func (p *Pages) readDay(ctx context.Context) (lastDay, error) {
	m, err := p.store.LastDay(ctx)
	_, settled := p.node.Succeeded() // after the read, so that what is written meanwhile is not counted twice
	return lastDay{m, settled}, err
}

func (p *Pages) readTotals(ctx context.Context) (*heddlev1.Totals, error) {
	totals, err := p.store.Totals(ctx)
	if err != nil {
		return nil, err
	}
	day, err := p.day.Recent(ctx)
	if err != nil {
		return nil, err
	}
	totals.Workers = int32(p.node.Workers())
	all, _ := p.node.Succeeded()
	totals.Succeeded = &heddlev1.Count{N: day.GetSucceeded() + all - day.settled}
	// Ends that no worker reported are in the history only; those that somebody has
	// undone since, or beyond what is counted there, in the statistics.
	for _, c := range []struct {
		count *heddlev1.Count
		sum   int64
	}{{totals.Failed, day.GetFailed()}, {totals.Cancelled, day.GetCancelled()}} {
		c.count.N = max(c.count.N, c.sum)
	}
	p.sampleOpenJobs(totals)
	return totals, nil
}

// sampleOpenJobs keeps one look at the open jobs per minute.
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
	o := &heddlev1.Overview{Rates: p.node.Rates()}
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
	o.MoreProblems = int32(len(problems.All) - len(o.Problems))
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
	return p.readSight(ctx, view, time.Now().Add(-refreshInterval))
}

// readSight gives a view; its workflow as it was at since or later.
func (p *Pages) readSight(ctx context.Context, view *heddlev1.View, since time.Time) (*heddlev1.Sight, error) {
	sight := &heddlev1.Sight{Health: p.node.Health()}
	var err error
	sight.Totals, err = p.totals.Recent(ctx)
	if err != nil {
		return nil, err
	}
	if view.GetOverview() {
		sight.Overview, err = p.overview(ctx)
		if err != nil {
			return nil, err
		}
	}
	if view.GetWorkflowId() != "" {
		id, err := wire.WorkflowID("view.workflow_id", view.GetWorkflowId())
		if err != nil {
			return nil, err
		}
		sight.Workflow, sight.Cursor, err = p.sharedWorkflowOf(id, int(view.GetMaxCards())).changesAfter(ctx, view.GetSince(), since)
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
	var touched <-chan struct{}
	if view.GetWorkflowId() != "" {
		id, err := wire.WorkflowID("view.workflow_id", view.GetWorkflowId())
		if err != nil {
			return err
		}
		sub := p.node.Subscribe(id)
		defer sub.Stop()
		touched = sub.Touched
	}
	tick := time.NewTicker(refreshInterval)
	defer tick.Stop()
	pause := time.NewTimer(0)
	defer pause.Stop()
	var last *heddlev1.Sight
	var sent time.Time
	since := time.Now().Add(-refreshInterval)
	for {
		began := time.Now()
		sight, err := p.readSight(ctx, view, since)
		if err != nil {
			return err
		}
		if time.Since(sent) >= keepAliveInterval || hasChanged(last, sight) {
			if err := send(sight); err != nil {
				return err
			}
			sent, last = time.Now(), sight
			if sight.GetWorkflow() != nil {
				view.Since = sight.GetCursor()
			}
		}
		// At most four times a second.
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
		case <-tick.C:
			since = time.Now().Add(-maxWorkflowAge)
			if !p.node.Leads() {
				since = time.Now().Add(-refreshInterval) // nobody tells
			}
		}
	}
}

// hasChanged reports whether a sight tells more than the last one that was sent.
func hasChanged(last, s *heddlev1.Sight) bool {
	if last == nil || last.GetCursor() != s.GetCursor() {
		return true
	}
	return !proto.Equal(last.GetTotals(), s.GetTotals()) || !proto.Equal(last.GetHealth(), s.GetHealth()) || !proto.Equal(last.GetOverview(), s.GetOverview())
}

// workflowKey names what is read of a workflow.
type workflowKey struct {
	id       uid.Workflow
	maxCards int
}

// sharedWorkflow is a workflow that somebody looks at.
type sharedWorkflow struct {
	reading  *pace.Reading[*workflowState]
	lastUsed time.Time // under the hub's lock
}

// workflowState is one state of it. cursor rises with each change; changed says at
// which cursor each card last did.
type workflowState struct {
	workflow    *heddlev1.Workflow
	version     int32 // of the graph; the calls of flows do not change it
	cards       []*heddlev1.CardCounts
	changedAt   []uint64
	firstCursor uint64 // the lowest cursor of this sight
	cursor      uint64
}

// sharedWorkflowOf finds the sight of a workflow or begins one. Those that nobody has
// asked for lately are dropped.
func (p *Pages) sharedWorkflowOf(id uid.Workflow, maxCards int) *sharedWorkflow {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(p.workflows, func(_ workflowKey, shared *sharedWorkflow) bool { return now.Sub(shared.lastUsed) > idleTimeout })
	k := workflowKey{id, maxCards}
	shared := p.workflows[k]
	if shared == nil {
		shared = &sharedWorkflow{}
		// Random, so that a cursor of another sight is none of this one's.
		first := rand.Uint64()>>2 + 1
		var previous *workflowState
		shared.reading = newReading(p, workflowInterval, func(ctx context.Context) (*workflowState, error) {
			w, g, err := p.store.WorkflowGraph(ctx, id, maxCards)
			if err != nil {
				return nil, err
			}
			previous = nextState(previous, w, g, first)
			return previous, nil
		})
		p.workflows[k] = shared
	}
	shared.lastUsed = now
	return shared
}

// nextState compares what was read with the state before; nil: there is none.
func nextState(previous *workflowState, workflow *heddlev1.Workflow, graph *heddlev1.GraphResponse, firstCursor uint64) *workflowState {
	next := &workflowState{workflow: workflow, version: cmp.Or(graph.GetLastNode(), workflow.GetNodes()), firstCursor: firstCursor, cursor: firstCursor, changedAt: make([]uint64, len(graph.GetCards()))}
	changed := previous == nil
	if previous != nil {
		next.cursor = previous.cursor + 1
		changed = !proto.Equal(previous.workflow, workflow) || len(previous.cards) != len(graph.GetCards())
	}
	for i, c := range graph.GetCards() {
		card := &heddlev1.CardCounts{Group: c.GetGroup(), Counts: c.GetCounts(), State: c.GetState()}
		next.cards = append(next.cards, card)
		next.changedAt[i] = next.cursor
		// Another number of nodes may be another graph: all is sent.
		if previous != nil && previous.version == next.version && i < len(previous.cards) && proto.Equal(previous.cards[i], card) {
			next.changedAt[i] = previous.changedAt[i]
		} else {
			changed = true
		}
	}
	if !changed {
		next.cursor = previous.cursor
	}
	return next
}

// changesAfter gives what changed behind a cursor, in a state that was read at since or
// later, and the state's cursor.
func (s *sharedWorkflow) changesAfter(ctx context.Context, cursor uint64, since time.Time) (*heddlev1.WorkflowSight, uint64, error) {
	state, err := s.reading.Since(ctx, since)
	if err != nil {
		return nil, 0, err
	}
	if cursor < state.firstCursor || cursor > state.cursor {
		cursor = 0 // of another sight
	}
	out := &heddlev1.WorkflowSight{Workflow: state.workflow, GraphVersion: state.version}
	for i, c := range state.cards {
		if state.changedAt[i] > cursor {
			out.Cards = append(out.Cards, c)
		}
	}
	return out, state.cursor, nil
}
