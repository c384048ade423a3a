package heddle

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"
	"github.com/google/uuid"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/limits"
	"github.com/heddle-io/heddle/internal/process"
	"github.com/heddle-io/heddle/internal/seldom"
	"github.com/heddle-io/heddle/internal/signpost"
	"github.com/heddle-io/heddle/internal/stoptime"
	"github.com/heddle-io/heddle/sdk/internal/reach"
	"github.com/heddle-io/heddle/sdk/internal/tell"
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
	// Slots is how many jobs run at once, at most 100,000. Default 100.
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
	// OnFailure is called after every attempt that failed, for example to report
	// it to an error tracker. [JobInfo] tells which job it was. Until OnFailure
	// returns, the attempt keeps its slot, and the engine takes the job to be
	// running. A panic in it is logged and changes nothing. The worker logs failed
	// attempts in any case.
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

// Worker runs jobs. Register handlers ([Kind.Handle], [Kind.Do]), then call Run.
type Worker struct {
	c       *Client
	cfg     WorkerConfig
	log     *slog.Logger
	queues  []*heddlev1.QueueWeight
	process string
	ends    stoptime.Limits // of its stop

	mu       sync.Mutex
	started  bool
	handlers map[string]HandlerFunc
	kinds    []string
	at       *reach.Engine // where calls go: to the leader, if it is known
	session  *session      // the present one; nil before the first
	running  int           // handlers that have not returned and not been given up
	stopping bool          // nothing new is started
	idle     []chan struct{}
	mended   chan struct{}   // closed, and made anew, when heartbeats are answered again
	base     context.Context // of all handlers: values, no end

	runners runners
	reports reports
	outbox  *tell.Outbox
	outage  reach.Outage
	told    seldom.Few // failed attempts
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
	w := &Worker{c: c, cfg: cfg, process: process.ID() + "/" + uuid.NewString(), handlers: make(map[string]HandlerFunc), mended: make(chan struct{})}
	if w.log = cfg.Logger; c != nil {
		w.at = c.engines.Given[0]
		if w.log == nil {
			w.log = c.cfg.Logger
		}
	}
	for _, q := range cfg.Queues {
		w.queues = append(w.queues, &heddlev1.QueueWeight{Queue: q})
	}
	if len(cfg.Queues) == 0 {
		for _, q := range slices.Sorted(maps.Keys(cfg.Weighted)) {
			w.queues = append(w.queues, &heddlev1.QueueWeight{Queue: q, Weight: int32(cfg.Weighted[q])})
		}
	}
	w.reports.init()
	w.outbox = tell.New(tellBytes)
	w.outage.Log = w.log
	return w
}

// check gives all faults of the configuration.
func (w *Worker) check() error {
	var errs []error
	if len(w.cfg.Queues) > 0 && len(w.cfg.Weighted) > 0 {
		errs = append(errs, errors.New("set Queues or Weighted, not both"))
	}
	if n := len(w.queues); n > limits.Queues {
		errs = append(errs, fmt.Errorf("queues: %d queues, but a worker can serve at most %d; start several workers", n, limits.Queues))
	}
	if n := len(w.handlers); n > limits.Kinds {
		errs = append(errs, fmt.Errorf("handlers: %d kinds, but a worker can have at most %d; start several workers", n, limits.Kinds))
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
// counted. Run returns nil if all handlers returned, even if it was the engine
// that told the worker to stop.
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
	// The worker's own calls go on until it has stopped.
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	var loops sync.WaitGroup
	loops.Go(func() { w.reportLoop(life) })
	loops.Go(func() { w.outbox.Run(life, w.tell) })
	defer loops.Wait()
	defer end()

	for first := true; ; first = false {
		s, err := w.open(ctx, first)
		if err != nil {
			return err
		}
		if s == nil { // stopped before there was a session
			return w.finishWithout(ctx)
		}
		again, err := w.serve(ctx, life, s)
		if !again {
			return err
		}
	}
}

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
	w.ends = stoptime.Limits{
		Handlers: max(w.cfg.StopTimeout, 0), Grace: max(w.cfg.StopGrace, 0), Reports: reportsAtStop, Close: closeAtStop,
	}
	if l, beside := stoptime.From(ctx); beside {
		w.ends = w.ends.Within(l)
	}
	w.base = context.WithoutCancel(ctx)
	for kind, h := range w.handlers {
		for i := len(w.cfg.Middleware) - 1; i >= 0; i-- {
			if h = w.cfg.Middleware[i](h); h == nil {
				return fmt.Errorf("worker: middleware[%d]: returned nil for the handler of kind %q", i, kind)
			}
		}
		w.handlers[kind] = h
	}
	w.kinds = slices.Sorted(maps.Keys(w.handlers))
	return nil
}

// serve works in one session. again says that the session is gone and another
// one is needed.
func (w *Worker) serve(ctx, life context.Context, s *session) (again bool, err error) {
	sctx, cancel := context.WithCancel(life)
	defer s.loops.Wait()
	defer cancel()
	s.loops.Go(func() { s.beatLoop(sctx) })
	s.loops.Go(func() { s.urgentLoop(sctx) })
	s.loops.Go(func() { s.pollLoop(sctx) })
	select {
	case <-s.gone:
		s.abandon()
		w.log.Warn("session lost", "session", s.id)
		return true, nil
	case <-s.drain:
		w.log.Info("worker draining", "session", s.id)
		return false, w.stop(ctx, s, true)
	case err := <-s.refused:
		w.log.Error("the engines refuse this worker, which stops", "session", s.id, "error", err)
		return false, errors.Join(err, w.stop(ctx, s, false))
	case <-ctx.Done():
		w.log.Info("worker stopping", "session", s.id)
		return false, w.stop(ctx, s, false)
	}
}

// endpoint is where the next call goes.
func (w *Worker) endpoint() *reach.Engine {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.at
}

// failed turns to the next engine if e is the one in use.
func (w *Worker) failed(e *reach.Engine, err error) {
	if !connect.IsWireError(err) {
		e.Shun(err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.at == e {
		w.at = w.c.engines.Next(e)
	}
}

// answered takes note of what an engine's answer says of the cluster: calls had
// better go straight to its leader. One that could not be reached before is
// given back, to be tried.
func (w *Worker) answered(e *reach.Engine, h http.Header) (untried *reach.Engine) {
	w.outage.Answered(e)
	e.Reached()
	w.c.engines.Learn(h)
	leader := w.c.engines.Leader(h.Get(signpost.Leader))
	switch {
	case leader == nil:
		return nil
	case leader.Missed.Load() > 0:
		return leader
	}
	w.turn(e, leader)
	return nil
}

// turn has calls go to another engine than the present one.
func (w *Worker) turn(from, to *reach.Engine) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.at == from {
		w.at = to
	}
}

// whenMended is closed when heartbeats are answered again.
func (w *Worker) whenMended() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mended
}

// rest sleeps between two tries of a call: less if meanwhile heartbeats are
// answered again.
func (w *Worker) rest(ctx context.Context, d time.Duration, mended <-chan struct{}) error {
	if d <= 0 {
		return ctx.Err()
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-mended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
