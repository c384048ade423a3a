package heddle

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

// ManyOptions specifies how [Kind.HandleMany] collects jobs for a call.
type ManyOptions struct {
	// MaxCount is the largest number of jobs in one call. Each job takes a slot,
	// so it must not exceed the worker's Slots. Default 100, or Slots if that is less.
	MaxCount int
	// MaxDelay is how long the worker waits for more jobs after the first one arrives. The default is 100 ms. The delay
	// counts towards each job's Timeout, Deadline and HeartbeatTimeout, so the handler is called early if a job has
	// used half of its time. It is also called early when the worker shuts down, or has no free slot for another job.
	// In the latter case, the delay is then capped at 250 ms until the worker has caught up with the backlog.
	MaxDelay time.Duration
}

const (
	defaultManyCount = 100
	defaultManyDelay = 100 * time.Millisecond
)

// Item is one job in a call of a [Kind.HandleMany] handler.
type Item[A, R any] struct {
	// Context is the job's own context. Pass it to [IdempotencyKey], [JobInfo], [Logger], [Progress], [Then] and the
	// like. It is done when the job is cancelled.
	Context context.Context
	// Args are the job's arguments.
	Args A
	// Result is the job's result. The handler sets it.
	Result R
	// Err is the job's error. The handler sets it to fail this job alone. It means
	// the same as an error from a [Kind.Handle] handler, so it may come from
	// [NoRetry], [RetryAfter], [Snooze], [Skip] or [CancelSelf].
	Err error
}

// HandleMany registers a handler that processes several jobs in one call, for
// example with one bulk insert. The handler gets 1 to MaxCount items, at most
// MaxDelay after the first has arrived. They may belong to different runs,
// queues and tenants. Several calls may run at once.
//
// Each job has its own result, error, attempts and idempotency key. If the handler returns nil, every item whose Err is
// nil succeeds. If the handler returns an error or panics, every item gets that error. A job whose arguments cannot be
// decoded fails or is declined before the call, without affecting the others. Middleware wraps each job individually.
//
// With each retry of a job, the maximum size of its group is halved, and its last retry runs alone. An item that makes
// the whole call fail therefore cannot make the others fail permanently, provided that they have at least two attempts.
// However, if the handler itself returns [NoRetry], the whole group fails permanently.
//
// The handler's ctx is not tied to a job, and carries only the values of the context passed to [Worker.Run]. Use
// [Item.Context] for anything job-specific. The handler's ctx is cancelled with [ErrTimeout] when any of the jobs times
// out. It is also cancelled once the contexts of all jobs are done, for example with [ErrShutdown].
//
// A job that is cancelled before the handler is called is omitted from the items. A job that is cancelled later waits
// for the handler to return, because it can still succeed.
//
// If opts is invalid, [Worker.Run] returns an error; if w is not a Worker, HandleMany panics instead. In package
// sdktest, MaxDelay has no effect, and consecutive due jobs of the kind are passed to the handler together.
//
//go:noinline
func (k Kind[A, R]) HandleMany(w Registry, opts ManyOptions, fn func(ctx context.Context, items []*Item[A, R]) error) {
	if fn == nil {
		w.Register(k.kind.name, nil)
		return
	}
	collector := k.kind.newCollector(w, opts, func(ctx context.Context, untyped []any) error {
		items := make([]*Item[A, R], len(untyped))
		for i, item := range untyped {
			items[i] = item.(*Item[A, R])
		}
		return fn(ctx, items)
	})
	w.Register(k.kind.name, func(ctx context.Context, raw []byte) ([]byte, error) {
		item := &Item[A, R]{Context: ctx}
		if err := k.kind.decodeArgs(ctx, raw, &item.Args); err != nil {
			return nil, err
		}
		if err := collector.process(ctx, item); err != nil {
			return nil, err
		}
		if item.Err != nil {
			return nil, item.Err
		}
		return encodeResult(ctx, item.Result), nil
	})
}

// newCollector checks the options of HandleMany, fills in their defaults, and returns the collector for a handler.
//
//go:noinline
func (k untypedKind) newCollector(registry Registry, opts ManyOptions, handler func(context.Context, []any) error) *jobCollector {
	var slots int // 0 if the registry is not a worker
	w, isWorker := registry.(*Worker)
	if isWorker {
		slots = w.cfg.Slots
	}
	if err := opts.check(slots); err != nil {
		err = fmt.Errorf("HandleMany of kind %q: %w", k.name, err)
		if !isWorker {
			panic("heddle: " + err.Error())
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.handlerErrs = append(w.handlerErrs, err)
	}
	opts.MaxCount = cmp.Or(opts.MaxCount, min(defaultManyCount, slots), defaultManyCount)
	opts.MaxDelay = cmp.Or(opts.MaxDelay, defaultManyDelay)
	return &jobCollector{opts: opts, handler: handler, pending: map[int]*sharedCall{}}
}

// check returns an error if the options are invalid. slots is 0 if there is no limit.
func (o ManyOptions) check(slots int) error {
	switch {
	case o.MaxCount < 0:
		return fmt.Errorf("MaxCount %d is negative; set it to at least 1, or to 0 for the default", o.MaxCount)
	case o.MaxDelay < 0:
		return fmt.Errorf("MaxDelay %v is negative; set a positive duration, or 0 for the default", o.MaxDelay)
	case slots > 0 && o.MaxCount > slots:
		return fmt.Errorf("MaxCount %d is more than the worker's %d slots, and each job takes one; lower MaxCount or raise Slots", o.MaxCount, slots)
	}
	return nil
}
