// Package sdktest runs workflows in unit tests: in memory, without an engine or
// a database, with the engine's own graph rules and a simulated clock.
//
//	e := sdktest.New(t)
//	Charge.Handle(e, shop.charge)            // the real handler
//	sdktest.Stub(e, Ship, heddle.None{})     // or a stand-in
//	run := e.Submit(OrderWorkflow(order))
//	e.Drain()
//	run.Want(map[string]heddle.Outcome{"charge": heddle.Succeeded})
//
// Handlers run one after another on the goroutine that calls Drain or Advance.
// The simulated clock stands still while a handler runs, however long it takes.
// Only flows start goroutines. While a handler runs, the handler itself and
// other goroutines may use the engine and its runs, for example to call
// Run.Cancel.
//
// Kind.HandleMany gets the jobs of its kind that are due one directly after another, up to
// MaxCount, and never waits for more. Their middleware runs nested, so it must not hold a lock.
//
// The results of [heddle.Step] are kept over the attempts of a job and after Run.Retry, as an
// engine keeps them.
//
// # Code that submits
//
// Give it [Engine.Client], or call [ImportSQL] or [ImportPgx] after its transaction. Then check
// what it has submitted with [Engine.WantSubmitted] or [Submitted].
//
// # Flows
//
// Register a flow with FlowKind.Handle, or [Stub] it. Its sleeps and time limits use the simulated
// clock. [Post], [PostOrStart] and [Published] stand for the calls of a client. To play a deploy, register
// another function while the flow is waiting. [Engine.Preview] then tells what it would do to the open flows, and
// [Engine.PreviewFile] does that for flows from a real engine.
//
// A flow that panics, or whose code does not fit what it has stored, is stuck. Here that ends the test, unless it
// has called [Engine.AllowStuck]. A round that leaves stored calls out fails it too: see [Engine.AllowUnreached].
// [Engine.CheckFlows] finds more mistakes, and [ErrWorkerLost] plays a crash.
//
// A job or flow that a versioned kind or signal declines counts as stuck too: see [heddle.Kind.Versioned].
//
// The function of a flow has a goroutine of its own, so use t.Error there, and not t.Fatal.
//
// # Timeouts and cancelling
//
// When an attempt reaches its Timeout, or the job its Deadline, the context of
// the handler ends with ErrTimeout, and the retry policy applies as usual. On
// the engine's clock the attempt took exactly that long, unless it was a step of
// a flow. Timeouts use the clock of package time, so run such a test in a
// [testing/synctest] bubble, where hours pass in an instant; anywhere else the
// test really waits.
//
// Run.Cancel of a running job ends the context of its handler with ErrCancelled.
//
// A handler that returns nil has succeeded, even if its context has ended. But
// a handler that returns nil because its context has ended should have returned
// the error, so sdktest fails the test. It assumes this mistake if the handler
// has looked at its context and returns nil within a millisecond after the
// context ended.
//
// # What is not simulated
//
//   - Workers: there are no slots, and none is ever stopped. Every queue is served, and
//     none can be paused. Neither can a workflow.
//   - HeartbeatTimeout, and a handler that does not return after its Timeout.
//   - Jobs side by side. So Weight has no effect, and Running has one only while a handler calls
//     Drain. Jobs start all at once when a closed resource opens.
//   - Jitter of retries: each delay is the one in the middle.
//   - Settings of an engine: arguments and results may have 1 MiB, as by default.
//   - The size of a request. The jobs of a large addition join their batches at once.
//   - Restarts, outages and retention.
package sdktest

import (
	"bytes"
	"container/heap"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/header"
	"github.com/heddle-io/heddle/internal/payload"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/round"
)

// maxRuns is how many handlers one Drain or Advance may call: a graph that grows
// without end would keep it busy for ever.
const maxRuns = 1_000_000

// Engine runs workflows in memory. It is a heddle.Registry: register handlers
// with it as you would with a worker.
type Engine struct {
	t        reporter
	server   *simServer // nil unless workers run the handlers
	log      *slog.Logger
	codecs   atomic.Pointer[payload.Chain]
	mu       sync.Mutex // guards what follows, and the runs; not held while a handler runs
	now      time.Time
	handlers map[string]heddle.HandlerFunc
	hooks    hookSet
	calls    map[string][][]byte
	waiting  queue // jobs that wait for a time they were given
	retries  queue // jobs that wait for their next attempt
	order    int
	holders  map[string]*holder // by unique key
	latest   map[string]*Run    // that had the key

	accepted  map[string]*Run // by the id of the submission
	submitted []submittedJob
	started   []*Run // the oldest first

	messages                 map[messageKey]*message
	unreached                map[string]bool // names of calls that rounds may leave out
	checksFlows, allowsStuck bool
	stuckJobs                []stuckJob
	outbox                   []*delivery

	residents  round.Residents
	addCleanup sync.Once

	schedules []*Schedule
	limits    limits
	kinds     storedKinds
	targets   targets
	ends      int // how many nodes have ended
}

var _ heddle.Registry = (*Engine)(nil)

// New returns an engine whose clock starts at the current time. Mistakes end
// the test t.
func New(t testing.TB) *Engine {
	t.Helper()
	return newEngine(t, slog.New(slog.NewTextHandler(t.Output(), nil)), time.Now())
}

// reporter is what an engine needs of its test.
type reporter interface {
	Context() context.Context
	Cleanup(func())
	Helper()
	Logf(format string, args ...any)
	Error(args ...any)
	Errorf(format string, args ...any)
	Fatal(args ...any)
	Fatalf(format string, args ...any)
}

func newEngine(t reporter, log *slog.Logger, now time.Time) *Engine {
	return &Engine{
		t: t, log: log,
		now:      now.Truncate(time.Microsecond), // the times of flows are not finer
		handlers: make(map[string]heddle.HandlerFunc), calls: make(map[string][][]byte),
		holders: make(map[string]*holder), latest: make(map[string]*Run), accepted: make(map[string]*Run),
		messages: make(map[messageKey]*message), unreached: make(map[string]bool),
		limits:  limits{put: make(map[string]heddle.Limit), used: make(map[string]*used)},
		targets: newTargets(),
	}
}

// Register sets the handler of a kind; Kind.Handle and Kind.Do call it. Unlike
// on a worker, a later handler replaces an earlier one. Flows that are under way
// continue with the new function, as after a deploy.
func (e *Engine) Register(kind string, h heddle.HandlerFunc) {
	e.t.Helper()
	if h == nil {
		e.t.Fatalf("sdktest: handler of kind %q: nil", kind)
	}
	e.dropResidents()
	defer e.lock()()
	e.handlers[kind] = h
	delete(e.hooks.wrapped, kind)
	e.repeatStuck(kind)
}

// lock takes the engine and gives the way to leave it.
func (e *Engine) lock() (unlock func()) {
	e.mu.Lock()
	return e.mu.Unlock
}

// Now returns the time on the engine's clock.
func (e *Engine) Now() time.Time {
	defer e.lock()()
	return e.now
}

// Submit submits w. Mistakes end the test. Sequences are read twice: if one
// yields other jobs the second time, the test ends too. So it does if another run
// holds the unique key of w, and w asks to be refused then.
func (e *Engine) Submit(w heddle.Work) *Run {
	e.t.Helper()
	s, first := e.encode(w)
	_, second := e.encode(w)
	if !bytes.Equal(first, second) {
		e.t.Fatal("sdktest: the workflow changed when it was read again: sequences given to AddAll must yield the same jobs every time")
	}
	defer e.lock()()
	r, err := e.accept(s)
	if err != nil {
		e.t.Fatalf("sdktest: %v", err)
	}
	return r
}

// submit starts a submission, or leads it to the run that holds its unique key.
func (e *Engine) submit(s *heddlev1.Submission) (*Run, error) {
	e.t.Helper()
	if s.GetUnique() != "" {
		return e.once(s)
	}
	header.TakeOrigin(s) // the jobs must not get that header
	r, err := e.begin(s)
	if err == nil {
		r.start()
	}
	return r, err
}

// encode gives the submission, and its bytes but for the id.
func (e *Engine) encode(w heddle.Work) (*heddlev1.Submission, []byte) {
	e.t.Helper()
	_, body, err := heddle.Encode(e.t.Context(), nil, w)
	if err != nil {
		e.t.Fatalf("sdktest: submit: %v", err)
	}
	s := &heddlev1.Submission{}
	if err := proto.Unmarshal(body, s); err != nil {
		e.t.Fatalf("sdktest: read the submission: %v", err)
	}
	e.hashUniqueKeys(w, s)
	id := s.GetId()
	s.Id = ""
	plain, err := proto.MarshalOptions{Deterministic: true}.Marshal(s)
	if err != nil {
		e.t.Fatalf("sdktest: encode the submission: %v", err)
	}
	s.Id = id
	return s, plain
}

// Drain runs every job that is due, and everything that becomes due because of
// it. Failed attempts are retried as their policies say: the clock jumps over
// the delays between attempts, and jobs that become due in that time run too.
// Jobs that wait for a set time (RunAt, Delay or Snooze) or for room stay for Advance,
// and so do flows that sleep.
func (e *Engine) Drain() {
	e.t.Helper()
	defer e.lock()()
	e.drain()
}

func (e *Engine) drain() {
	e.t.Helper()
	for n := 0; ; n++ {
		q := e.next()
		if q == nil || len(e.retries) == 0 && (*q)[0].due.After(e.now) {
			return
		}
		e.step(q, n)
	}
}

// Advance moves the clock forward by d, runs what becomes due on the way, starts
// the runs of schedules, and then drains.
func (e *Engine) Advance(d time.Duration) {
	e.t.Helper()
	defer e.lock()()
	e.advance(d)
}

func (e *Engine) advance(d time.Duration) {
	e.t.Helper()
	until := e.now.Add(max(d, 0))
	for n := 0; ; n++ {
		q := e.next()
		if s := e.nextSchedule(); s != nil && !s.due.After(until) && (q == nil || !(*q)[0].due.Before(s.due)) {
			e.fire(s)
			continue
		}
		if q == nil || (*q)[0].due.After(until) {
			break
		}
		e.step(q, n)
	}
	if until.After(e.now) {
		e.now = until
	}
	e.drain()
}

// next delivers the outbox, and returns the queue that holds the job due first, or nil if there is none.
func (e *Engine) next() *queue {
	e.deliverOutbox()
	e.waiting.prune()
	e.retries.prune()
	switch {
	case len(e.waiting) == 0 && len(e.retries) == 0:
		return nil
	case len(e.waiting) == 0:
		return &e.retries
	case len(e.retries) == 0 || e.waiting[0].before(e.retries[0]):
		return &e.waiting
	}
	return &e.retries
}

// step runs the first job of a queue.
func (e *Engine) step(q *queue, n int) {
	e.t.Helper()
	if n >= maxRuns {
		e.t.Fatalf("sdktest: the workflows did not finish after %d handler calls; look for a job that snoozes or adds jobs without end", n)
	}
	en := heap.Pop(q).(entry)
	if en.due.After(e.now) {
		e.now = en.due
	}
	en.run.execute(en.node)
}
