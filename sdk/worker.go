package heddle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/program/stoptime"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/sdk/internal/worker"
)

// WorkerConfig configures a [Worker]. All fields are optional.
type WorkerConfig struct {
	// Queues lists up to 1,000 queues to serve, in strict priority order: a queue gets only the slots that earlier
	// queues leave free. If empty, the worker serves the queue "default". Set Queues or Weighted, not both.
	Queues []string
	// Weighted gives each queue a weight of at least 1. The queues share the
	// worker in proportion to their weights.
	Weighted map[string]int
	// Slots is the number of jobs that the worker runs concurrently, at most 100,000. The default of 100 suits
	// I/O-bound handlers. For CPU-bound handlers, use about the number of cores, because hundreds of jobs per core
	// starve the worker's heartbeats. A flow occupies a slot only while it runs a step, unless Slots is 1.
	Slots int
	// Name is the worker's display name, of at most 200 bytes. It need not be unique. The default is the host name and
	// process ID.
	Name string
	// StopTimeout is how long running handlers may continue after Run was told to
	// stop. Default 15 s; a negative value gives them no time.
	//
	// Run returns at most 10 seconds after StopTimeout and StopGrace have elapsed, or 28 seconds in total with the
	// defaults. This fits within the 30 seconds after which Kubernetes kills a process, whose running jobs would then
	// count as lost. Lower the values if your platform's grace period is shorter (10 seconds for docker stop), and
	// raise them only if it is longer.
	//
	// For a worker that is run by an embedded engine's Run, StopTimeout is capped at 15 seconds and StopGrace at 3
	// seconds.
	StopTimeout time.Duration
	// StopGrace is how long handlers may take to return after their contexts were
	// cancelled with ErrShutdown. Default 3 s; a negative value gives them no
	// time.
	StopGrace time.Duration
	// Middleware wraps every handler. The first element is the outermost.
	Middleware []func(next HandlerFunc) HandlerFunc
	// StepMiddleware wraps each attempt of a step in a job or flow. The first element is the outermost. It is not
	// called for steps whose result is already stored. Its return values become the step's result and error.
	StepMiddleware []func(next StepFunc) StepFunc
	// OnFailure is called after every failed attempt, for example to report it to an error tracker. Use [JobInfo] to
	// identify the job. Until OnFailure returns, the job occupies its slot and counts as running. A panic in OnFailure
	// is logged and otherwise ignored.
	//
	// The worker logs failed attempts whether or not OnFailure is set. Declined attempts ([Kind.Versioned]) are not
	// failures.
	OnFailure func(ctx context.Context, f Failure)
	// Logger is used by the worker and its handlers. If nil, the client's logger is used.
	Logger *slog.Logger
	// NoJobLogs stops the worker from sending [Logger] output to the engine. By default, the engine stores that output
	// and shows it with the job.
	NoJobLogs bool
	// ReplaceLogAttr rewrites or removes log attributes before the engine stores them. It works like ReplaceAttr in
	// [slog.HandlerOptions], but is not called for the time, level or message. Stored lines bypass Logger's slog
	// handler, so if that handler redacts secrets, set the same function here. If nil, attributes are stored unchanged.
	ReplaceLogAttr func(groups []string, a slog.Attr) slog.Attr
}

// These are the four stages of a stop, in their order. Together they take at most 28 seconds, because
// Kubernetes, ECS and Heroku kill a program 30 seconds after they have asked it to stop.
const (
	defaultStopTimeout = 15 * time.Second // handlers may finish
	defaultStopGrace   = 3 * time.Second  // cancelled handlers may return
	reportsAtStop      = 5 * time.Second  // the last reports are acknowledged
	closeAtStop        = 5 * time.Second  // the session is closed
)

// Failure describes a failed attempt. It is passed to WorkerConfig.OnFailure.
type Failure struct {
	// Err is what the handler returned. It wraps [ErrPanic] if the handler
	// panicked, and [ErrTimeout] if the attempt ran out of time.
	Err error
	// Final is true if the job has failed permanently: no attempts are left, its Deadline is near, or the handler
	// returned a [NoRetry] error.
	Final bool
	// NextAt is when the next attempt is due, before the engine applies the retry policy's jitter (20% by default). It
	// is zero if Final is true.
	NextAt time.Time
	// Stack is the stack trace if the handler panicked, and otherwise empty.
	Stack string
}

// Worker runs jobs. Register handlers ([Kind.Handle], [Kind.Do]), then call Run.
type Worker struct {
	c      *Client
	cfg    WorkerConfig
	queues []*heddlev1.QueueWeight

	mu       sync.Mutex
	started  bool
	handlers map[string]HandlerFunc
	// handlerErrs has the mistakes that were found when handlers were registered.
	handlerErrs []error
}

// NewWorker returns a worker. If cfg is invalid, [Worker.Run] returns the error.
func NewWorker(c *Client, cfg WorkerConfig) *Worker {
	if len(cfg.Queues) == 0 && len(cfg.Weighted) == 0 {
		cfg.Queues = []string{"default"}
	}
	if cfg.Slots == 0 {
		cfg.Slots = 100
	}
	if cfg.Name == "" {
		host, err := os.Hostname()
		if err != nil {
			host = "worker"
		}
		cfg.Name = fmt.Sprintf("%s:%d", host, os.Getpid())
	}
	if cfg.StopTimeout == 0 {
		cfg.StopTimeout = defaultStopTimeout
	}
	if cfg.StopGrace == 0 {
		cfg.StopGrace = defaultStopGrace
	}
	w := &Worker{c: c, cfg: cfg, handlers: make(map[string]HandlerFunc)}
	for _, q := range cfg.Queues {
		w.queues = append(w.queues, &heddlev1.QueueWeight{Queue: q})
	}
	if len(cfg.Queues) == 0 {
		for _, q := range slices.Sorted(maps.Keys(cfg.Weighted)) {
			w.queues = append(w.queues, &heddlev1.QueueWeight{Queue: q, Weight: int32(cfg.Weighted[q])})
		}
	}
	return w
}

// check returns all mistakes in the configuration and the handlers, joined.
func (w *Worker) check() error {
	errs := slices.Clone(w.handlerErrs)
	if len(w.cfg.Queues) > 0 && len(w.cfg.Weighted) > 0 {
		errs = append(errs, errors.New("set Queues or Weighted, not both"))
	}
	if n := len(w.queues); n > bounds.Queues {
		errs = append(errs, fmt.Errorf("queues: %d queues, but a worker can serve at most %d; start several workers", n, bounds.Queues))
	}
	if n := len(w.handlers); n > bounds.Kinds {
		errs = append(errs, fmt.Errorf("handlers: %d kinds, but a worker can have at most %d; start several workers", n, bounds.Kinds))
	}
	seen := make(map[string]bool)
	for _, q := range w.queues {
		if q.GetQueue() == "" {
			errs = append(errs, errors.New("queues: one of the names is empty"))
		}
		if seen[q.GetQueue()] {
			errs = append(errs, fmt.Errorf("queues: %q is listed twice", q.GetQueue()))
		}
		seen[q.GetQueue()] = true
		errs = append(errs, checkText("queue", q.GetQueue()))
	}
	for q, weight := range w.cfg.Weighted {
		if weight < 1 || weight > 1_000_000 {
			errs = append(errs, fmt.Errorf("weighted: weight %d of queue %q: must be 1 to 1,000,000", weight, q))
		}
	}
	if w.cfg.Slots < 1 || w.cfg.Slots > 100_000 {
		errs = append(errs, fmt.Errorf("slots %d: must be 1 to 100,000", w.cfg.Slots))
	}
	errs = append(errs, checkText("name", w.cfg.Name))
	if w.c == nil {
		errs = append(errs, errors.New("client: nil; create one with NewClient"))
	}
	if len(w.handlers) == 0 {
		errs = append(errs, errors.New("no handlers: register one with Kind.Handle or Kind.Do"))
	}
	for _, kind := range slices.Sorted(maps.Keys(w.handlers)) {
		if kind == "" {
			errs = append(errs, errors.New("a handler was registered for a kind without a name; create kinds with NewKind"))
		}
		if w.handlers[kind] == nil {
			errs = append(errs, fmt.Errorf("handler of kind %q: nil", kind))
		}
		errs = append(errs, checkText("kind", kind))
	}
	for i, m := range w.cfg.Middleware {
		if m == nil {
			errs = append(errs, fmt.Errorf("middleware[%d]: nil", i))
		}
	}
	return errors.Join(errs...)
}

// Register sets the handler of a kind; [Kind.Handle] and [Kind.Do] call it. If
// the handler returns a nil error, the job has succeeded, even after it was
// cancelled. Register panics if the kind already has a handler, or if Run was
// already called.
func (w *Worker) Register(kind string, h HandlerFunc) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.started {
		panic(fmt.Sprintf("heddle: handler of kind %q registered after Run; register all handlers before calling Run", kind))
	}
	if _, taken := w.handlers[kind]; taken {
		panic(fmt.Sprintf("heddle: kind %q has two handlers", kind))
	}
	w.handlers[kind] = h
}

// Run processes jobs until ctx is done, then shuts down gracefully. It can be called only once.
//
// During shutdown, the worker stops accepting jobs, and waits up to StopTimeout for running handlers. It then cancels
// their contexts with ErrShutdown and waits up to StopGrace. Jobs that are still running return to the front of their
// queues without using up an attempt, except that a job limited to one attempt fails. Run returns nil if all handlers
// returned, even if the engine requested the shutdown.
//
// Run keeps running through engine restarts and outages. It returns an error if:
//   - the configuration or a registered handler is invalid,
//   - the server at the client's addresses is not a Heddle engine,
//   - the first engine that responds rejects the worker, or
//   - the engines reject the worker later, for example because its token was revoked.
func (w *Worker) Run(ctx context.Context) error {
	if err := w.start(ctx); err != nil {
		return err
	}
	cfg := worker.Config{
		Name: w.cfg.Name, Queues: w.queues, Slots: w.cfg.Slots, Handlers: make(map[string]worker.Handler, len(w.handlers)),
		Logger: cmp.Or(w.cfg.Logger, w.c.cfg.Logger), NoJobLogs: w.cfg.NoJobLogs, ReplaceLogAttr: w.cfg.ReplaceLogAttr,
		Engines: w.c.engines, Codecs: w.c.codecs, Results: w.c.results, Append: w.c.appendGraph, Series: seriesCalls{w.c},
		Stop: stoptime.Limits{Handlers: max(w.cfg.StopTimeout, 0), Grace: max(w.cfg.StopGrace, 0), Reports: reportsAtStop, Close: closeAtStop},
	}
	if l, hasOuterLimits := stoptime.From(ctx); hasOuterLimits {
		cfg.Stop = cfg.Stop.Within(l)
	}
	if w.cfg.OnFailure != nil {
		cfg.OnFailure = func(ctx context.Context, f worker.Failure) { w.cfg.OnFailure(w.c.extract(ctx), Failure(f)) }
	}
	for kind := range w.handlers {
		h, err := w.wrapHandler(kind, w.handlers[kind])
		if err != nil {
			return err
		}
		cfg.Handlers[kind] = h
	}
	return worker.Run(context.WithValue(ctx, runContextKey{}, ctx), cfg)
}

// start checks the worker, and marks it as started, so that it accepts no more handlers.
func (w *Worker) start(ctx context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.started {
		return errors.New("worker: Run was already called; create another worker to run again")
	}
	if ctx == nil {
		return errors.New("worker: context: nil; pass one, such as context.Background()")
	}
	if err := w.check(); err != nil {
		return fmt.Errorf("worker: %w", err)
	}
	w.started = true
	return nil
}

// wrapHandler returns the handler of a kind, with the middleware and then the propagators around it.
func (w *Worker) wrapHandler(kind string, h HandlerFunc) (HandlerFunc, error) {
	for i, wrap := range slices.Backward(w.cfg.Middleware) {
		h = wrap(h)
		if h == nil {
			return nil, fmt.Errorf("worker: middleware[%d]: returned nil for the handler of kind %q", i, kind)
		}
	}
	h, err := withStepMiddleware(h, w.cfg.StepMiddleware)
	if err != nil {
		return nil, fmt.Errorf("worker: %w", err)
	}
	if !w.c.hasHooks() {
		return h, nil
	}
	return func(ctx context.Context, args []byte) ([]byte, error) { return h(w.c.extract(ctx), args) }, nil
}
