package heddle

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"
	"github.com/google/uuid"
	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// waitGroup is how many runs one call waits for at most.
const waitGroup = 1000

// waiter waits for runs that were submitted a moment ago, many in one call. It only saves work: whoever
// gets no answer from it, for whatever reason, calls Wait.
type waiter struct {
	mu       sync.Mutex
	queue    []*waiting
	boarding bool // a flight is about to take the queue
}

// waiting is one caller.
type waiting struct {
	id        uuid.UUID
	submitted time.Time
	done      chan *heddlev1.RunEnd // nil: ask the engine in the usual way
	flight    *waitFlight           // guarded by the waiter, as is gone
	gone      bool
}

// waitFlight is one call. It is cancelled when all of its callers have gone.
type waitFlight struct {
	left   int
	cancel context.CancelFunc
}

// wait returns the end of a run that has succeeded, or nil. over: the time has passed.
func (q *waiter) wait(ctx context.Context, r *Run, limit time.Duration) (end *heddlev1.RunEnd, over bool) {
	id, err := uuid.Parse(r.id)
	if err != nil {
		return nil, false
	}
	w := &waiting{id: id, submitted: r.opened, done: make(chan *heddlev1.RunEnd, 1)}
	q.mu.Lock()
	q.add(r.c, w)
	q.mu.Unlock()
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case end = <-w.done:
		return end, false
	case <-timer.C:
		over = true
	case <-ctx.Done():
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	w.gone = true
	if w.flight != nil {
		w.flight.left--
		if w.flight.left == 0 {
			w.flight.cancel()
		}
	}
	return nil, over
}

// add queues callers, and makes sure that a flight takes them (q.mu is held).
func (q *waiter) add(c *Client, all ...*waiting) {
	q.queue = append(q.queue, all...)
	if len(q.queue) > 0 && !q.boarding {
		q.boarding = true
		go q.fly(c)
	}
}

// board lets those get on who were answered together with the first, and takes them.
func (q *waiter) board(c *Client, f *waitFlight) []*waiting {
	q.mu.Lock()
	defer q.mu.Unlock()
	for before := 0; len(q.queue) > before && before < waitGroup; {
		before = len(q.queue)
		q.mu.Unlock()
		runtime.Gosched()
		q.mu.Lock()
	}
	n := min(len(q.queue), waitGroup)
	group := slices.DeleteFunc(q.queue[:n:n], func(w *waiting) bool { return w.gone })
	q.queue, q.boarding, f.left = slices.Clone(q.queue[n:]), false, len(group)
	for _, w := range group {
		w.flight = f
	}
	q.add(c)
	return group
}

func (q *waiter) fly(c *Client) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	group := q.board(c, &waitFlight{cancel: cancel})
	if len(group) == 0 {
		return
	}
	req, now := &heddlev1.WaitManyRequest{Timeout: durationpb.New(waitFor), Runs: make([]*heddlev1.AwaitedRun, len(group))}, time.Now()
	for i, w := range group {
		req.Runs[i] = &heddlev1.AwaitedRun{WorkflowId: w.id[:], AgeUs: now.Sub(w.submitted).Microseconds()}
	}
	res, err := message(rpc.API(c.engines.Current.Load()).Workflows.WaitMany(ctx, connect.NewRequest(req)))
	for _, end := range res.GetEnds() {
		if i := int(end.GetPlace()); i >= 0 && i < len(group) && group[i] != nil {
			if !end.GetSucceeded() {
				end = nil
			}
			group[i].done <- end
			group[i] = nil
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, w := range group {
		switch {
		case w == nil || w.gone:
		case err != nil || len(res.GetEnds()) == 0:
			w.done <- nil
		default:
			w.flight = nil
			q.add(c, w)
		}
	}
}
