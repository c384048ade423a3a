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

	"github.com/heddle-io/heddle/internal/bounds"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/stoptime"
	"github.com/heddle-io/heddle/sdk/internal/worker"
)

// WorkerConfig says what a worker takes and how it stops. All fields have
// defaults.
type WorkerConfig struct {
	// Queues to serve, at most 1,000, in strict order: a queue only gets the slots
	// that the ones before it leave free. Default "default". Set Queues or
	// Weighted, not both.
	Queues []string
	// Weighted gives each queue a weight of at least 1. The queues share the
	// worker in proportion to their weights.
	Weighted map[string]int
	// Slots is how many jobs run at once, at most 100,000. Default 100, which
	// suits handlers that mostly wait. If they compute, use about the number of
	// cores: hundreds for each core leave the worker no time for its heartbeats.
	// A flow needs a slot only for its steps, unless Slots is 1.
	Slots int
	// Name under which people see this worker, at most 200 bytes; it need not be
	// unique. Default: the host name and the process id.
	Name string
	// StopTimeout is how long running handlers may continue after Run was told to
	// stop. Default 15 s; a negative value gives them no time.
	//
	// Run returns at most 10 s after StopTimeout and StopGrace are over. With the
	// defaults that is within 28 s: Kubernetes kills a program after 30 s, and its
	// running jobs would count as lost. Give less if your platform waits less
	// (docker stop: 10 s), and more only if it waits longer. Within the engine's own
	// Run they are at most 15 s and 3 s.
	StopTimeout time.Duration
	// StopGrace is how long handlers may take to return after their contexts were
	// cancelled with ErrShutdown. Default 3 s; a negative value gives them no
	// time.
	StopGrace time.Duration
	// Middleware wraps every handler, the first one outermost.
	Middleware []func(next HandlerFunc) HandlerFunc
	// StepMiddleware wraps each try of a step in a job or a flow, the first one outermost. It does not see a step whose result
	// is stored already. What it returns counts as the step's own result or error.
	StepMiddleware []func(next StepFunc) StepFunc
	// OnFailure is called after every attempt that failed, for example to report
	// it to an error tracker. [JobInfo] tells which job it was. Until OnFailure
	// returns, the attempt keeps its slot, and the engine takes the job to be
	// running. A panic in it is logged and changes nothing. The worker logs failed
	// attempts in any case. A declined attempt ([Kind.Versioned]) has not failed.
	OnFailure func(ctx context.Context, f Failure)
	// Logger of the worker and of the handlers. Default: the client's.
	Logger *slog.Logger
	// NoJobLogs keeps what handlers log with [Logger] on this machine. By default the
	// engine stores it and shows it with the job.
	NoJobLogs bool
	// ReplaceLogAttr rewrites or removes each attribute of a line before the engine stores
	// it, like ReplaceAttr in [slog.HandlerOptions], except that it is not called for the
	// time, the level and the message. Stored lines do not pass through the handler of Logger:
	// if that one hides secrets, set the same function here. If nil, attributes are stored
	// as they are logged.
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

// Failure is a failed attempt, as WorkerConfig.OnFailure gets it.
type Failure struct {
	// Err is what the handler returned. It wraps [ErrPanic] if the handler
	// panicked, and [ErrTimeout] if the attempt ran out of time.
	Err error
	// Final is true if the job has failed for good: no attempts are left, its
	// Deadline is near, or the handler returned a [NoRetry] error.
	Final bool
	// NextAt is when the next attempt is due. The engine may move it by the jitter
	// of the retry policy, by default a fifth of the delay. Zero if Final.
	NextAt time.Time
	// Stack of a handler that panicked, otherwise empty.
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

// NewWorker returns a worker. Run reports the mistakes in cfg.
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

// Run runs jobs until ctx ends, then stops gracefully. It takes no new jobs,
// waits up to StopTimeout for running handlers, cancels their contexts with
// ErrShutdown and waits up to StopGrace. The jobs of handlers that still have
// not returned go back to the front of their queues, and the attempts are not
// counted. A job with one attempt fails instead. Run returns nil if all handlers
// returned, even if it was the engine that told the worker to stop.
//
// Run keeps going while engines come and go. It returns an error if the
// configuration or the registered handlers have mistakes, if there is no engine
// at the client's addresses but something else, if the first engine that answers
// refuses the worker, or if the engines refuse it later, for example because its
// token was removed. Run can be called only once.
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
