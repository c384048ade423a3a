package heddle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/retry"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// maxOverflowDelay caps MaxDelay after a call that began early because the worker was full. The jobs that did not fit
// into that call are already queued, and would not have waited at all on a worker with enough slots.
const maxOverflowDelay = 250 * time.Millisecond

// jobCollector joins the jobs of one kind into the calls of a HandleMany handler. It starts no goroutine for
// a call: one of the jobs makes the call, and the others wait for it.
type jobCollector struct {
	opts    ManyOptions
	handler func(ctx context.Context, items []any) error

	mu              sync.Mutex
	pending         map[int]*sharedCall // the calls that still accept jobs, by their maxCount
	expectsOverflow bool                // maxOverflowDelay applies, until a call has waited that long
}

// sharedCall is one call of the handler.
type sharedCall struct {
	maxCount int
	dueAt    time.Time       // when MaxDelay has passed
	jobs     []*collectedJob // guarded by the collector's mutex while the call is pending, and constant afterwards
	done     chan struct{}   // closed when err is set
	err      error
}

// collectedJob is a job in a sharedCall.
type collectedJob struct {
	ctx   context.Context
	item  any                       // an *Item
	slots attempt.CollectingBackend // nil unless a worker runs the job
}

// runContextKey is the key under which the context of a handler has the context of Worker.Run. callerOf recognizes a handler by it.
type runContextKey struct{}

// runContext returns the context of Worker.Run, which ends when the worker is told to stop.
func runContext(handlerCtx context.Context) context.Context {
	if ctx, found := handlerCtx.Value(runContextKey{}).(context.Context); found {
		return ctx
	}
	return context.Background()
}

var (
	errCallTimedOut = fmt.Errorf("%w: one of the jobs in this HandleMany call reached its time limit", ErrTimeout)
	errCallIsDone   = errors.New("the handler of HandleMany returned ErrDone, but ErrDone applies to a single job, not to the whole call; set it as the Err of the item that is already done")
)

// process puts a job into a call, and returns the error of that call when it is over. If the job's context ends
// before the call begins, process returns the cause instead.
func (c *jobCollector) process(ctx context.Context, item any) error {
	job := &collectedJob{ctx: ctx, item: item}
	var serial attempt.SerialBackend
	maxCount := c.opts.MaxCount
	if a := attempt.From(ctx); a != nil {
		serial, _ = a.Backend.(attempt.SerialBackend)
		job.slots, _ = a.Backend.(attempt.CollectingBackend)
		maxCount = c.maxCountFor(a.Lease)
	}
	if serial != nil {
		job.ctx = serial.UnobservedContext()
	}
	if job.ctx.Err() != nil {
		return context.Cause(job.ctx)
	}
	call, isFull := c.join(job, maxCount)
	var workerIsFull <-chan struct{}
	if job.slots != nil {
		workerIsFull = job.slots.NoteCollected()
	}
	lacksSlots := false
	switch {
	case isFull:
	case serial != nil:
		c.pullJobs(call, serial)
	default:
		lacksSlots = call.awaitStart(job.ctx, workerIsFull)
		if job.ctx.Err() != nil && c.leave(call, job) {
			return context.Cause(job.ctx)
		}
	}
	if isFull || c.claim(call, lacksSlots) {
		call.run(runContext(ctx), c.handler)
	}
	<-call.done
	if deadline, has := job.ctx.Deadline(); has && !time.Now().Before(deadline) {
		<-job.ctx.Done() // the call's timer may have fired first, and the attempt has to count as timed out
	}
	return call.err
}

// maxCountFor returns the size of the calls that a job may join. It halves with each retry, and the last retry runs alone,
// so that no job fails permanently because of another. It depends only on the lease, since any worker may get the retry.
func (c *jobCollector) maxCountFor(l *heddlev1.Lease) int {
	attemptsLeft := int(l.GetMaxAttempts() - l.GetAttempt())
	// A manual retry grants all attempts again, but their numbers keep rising.
	failures := min(int(l.GetAttempt()), retry.Attempts(l.GetOptions().GetRetry())-attemptsLeft) - 1
	switch {
	case failures <= 0:
		return c.opts.MaxCount
	case attemptsLeft <= 0:
		return 1
	}
	return max(c.opts.MaxCount>>failures, 1)
}

// join adds a job to the pending call of a size. If that fills the call, the caller has to run it.
func (c *jobCollector) join(job *collectedJob, maxCount int) (call *sharedCall, isFull bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	call = c.pending[maxCount]
	if call == nil {
		delay := c.opts.MaxDelay
		if c.expectsOverflow {
			delay = min(delay, maxOverflowDelay)
		}
		call = &sharedCall{maxCount: maxCount, dueAt: time.Now().Add(delay), done: make(chan struct{})}
		c.pending[maxCount] = call
	}
	call.jobs = append(call.jobs, job)
	isFull = len(call.jobs) >= maxCount
	if isFull {
		delete(c.pending, call.maxCount)
	}
	return call, isFull
}

// leave removes a job from a call. It returns false if the call has begun.
func (c *jobCollector) leave(call *sharedCall, job *collectedJob) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending[call.maxCount] != call {
		return false
	}
	call.jobs = slices.DeleteFunc(call.jobs, func(other *collectedJob) bool { return other == job })
	if len(call.jobs) == 0 {
		delete(c.pending, call.maxCount)
	}
	return true
}

// claim closes a call to further jobs. It returns true for the one caller that has to run it.
func (c *jobCollector) claim(call *sharedCall, lacksSlots bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending[call.maxCount] != call {
		return false
	}
	delete(c.pending, call.maxCount)
	c.expectsOverflow = lacksSlots
	return true
}

func (c *jobCollector) isPending(call *sharedCall) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pending[call.maxCount] == call
}

// pullJobs lets a serial backend run the following jobs, until one of them has joined the call and made it.
// The number of tries is limited, because middleware may keep every job from joining.
func (c *jobCollector) pullJobs(call *sharedCall, backend attempt.SerialBackend) {
	for range c.opts.MaxCount {
		if !c.isPending(call) || !backend.RunNextOfKind() {
			return
		}
	}
}

// awaitStart returns when the job with this context can wait no longer for more jobs, or when the call is over.
func (s *sharedCall) awaitStart(jobCtx context.Context, workerIsFull <-chan struct{}) (lacksSlots bool) {
	wait := time.Until(s.dueAt)
	if deadline, has := jobCtx.Deadline(); has {
		wait = min(wait, time.Until(deadline)/2)
	}
	if a := attempt.From(jobCtx); a != nil {
		if heartbeat := a.Lease.GetOptions().GetHeartbeatTimeout().AsDuration(); heartbeat > 0 {
			wait = min(wait, heartbeat/2)
		}
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-s.done:
	case <-jobCtx.Done():
	case <-runContext(jobCtx).Done():
	case <-workerIsFull:
		return true
	}
	return false
}

// run calls the handler, and then releases the waiting jobs. It does so even after a panic or a runtime.Goexit.
func (s *sharedCall) run(runCtx context.Context, handler func(context.Context, []any) error) {
	returned := false
	defer func() {
		if !returned {
			s.err = attempt.NewPanicError(recover())
		}
		for _, job := range s.jobs {
			if job.slots != nil {
				job.slots.NoteCallEnded()
			}
		}
		close(s.done)
	}()
	ctx, release := s.newContext(runCtx)
	defer release()
	items := make([]any, len(s.jobs))
	for i, job := range s.jobs {
		items[i] = job.item
	}
	err := handler(ctx, items)
	returned = true
	switch cause := context.Cause(ctx); {
	case attempt.Is(err, attempt.ErrDone): // it would count as the success of every job
		s.err = errCallIsDone
	case err != nil && errors.Is(cause, ErrTimeout) && !attempt.Is(err, ErrTimeout):
		s.err = fmt.Errorf("%w: %w", errCallTimedOut, err) // explains the error to the jobs that had time left
	default:
		s.err = err
	}
}

// newContext returns the context of the call. It ends at the first time limit of a job, or when the contexts of all
// jobs have ended.
func (s *sharedCall) newContext(runCtx context.Context) (ctx context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(context.WithValue(context.WithoutCancel(runCtx), runContextKey{}, runCtx))
	var (
		earliest  time.Time
		endedJobs atomic.Int64
		stops     []func() bool
	)
	for _, job := range s.jobs {
		if deadline, has := job.ctx.Deadline(); has && (earliest.IsZero() || deadline.Before(earliest)) {
			earliest = deadline
		}
		stops = append(stops, context.AfterFunc(job.ctx, func() {
			if errors.Is(job.ctx.Err(), context.DeadlineExceeded) {
				return // the call's own deadline ends it, with the usual error
			}
			cause := context.Cause(job.ctx)
			isLast := endedJobs.Add(1) == int64(len(s.jobs))
			if isLast || errors.Is(cause, ErrTimeout) { // the latter is a heartbeat timeout
				cancel(cause)
			}
		}))
	}
	stopDeadline := func() {}
	if !earliest.IsZero() {
		ctx, stopDeadline = context.WithDeadlineCause(ctx, earliest, errCallTimedOut)
	}
	return ctx, func() {
		for _, stop := range stops {
			stop()
		}
		stopDeadline()
		cancel(nil)
	}
}
