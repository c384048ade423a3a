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

// maxRunsPerWait is how many runs one request waits for at most.
const maxRunsPerWait = 1000

// groupWaiter waits for runs that were submitted a moment ago, many in one request. It only saves requests:
// a caller that gets no success from it, for whatever reason, sends a Wait of its own.
type groupWaiter struct {
	mu           sync.Mutex
	queue        []*runWait
	isCollecting bool // a goroutine is about to take the queue
}

// runWait is one caller's wait for a run.
type runWait struct {
	id        uuid.UUID
	submitted time.Time
	done      chan *heddlev1.RunEnd // gets the end of a run that has succeeded, or nil

	// The mutex of the groupWaiter guards these.
	request   *waitRequest // nil while the wait is in the queue
	abandoned bool         // the caller has stopped waiting
}

// waitRequest is a request that is under way. It is cancelled when all of its callers have stopped waiting.
type waitRequest struct {
	waiters int
	cancel  context.CancelFunc
}

// wait returns the end of a run if it succeeds within limit. Otherwise it returns nil.
func (q *groupWaiter) wait(ctx context.Context, r *Run, limit time.Duration) (end *heddlev1.RunEnd, timedOut bool) {
	id, err := uuid.Parse(r.id)
	if err != nil {
		return nil, false
	}
	w := &runWait{id: id, submitted: r.openSince, done: make(chan *heddlev1.RunEnd, 1)}
	q.mu.Lock()
	q.add(r.c, w)
	q.mu.Unlock()
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case end = <-w.done:
		return end, false
	case <-timer.C:
		timedOut = true
	case <-ctx.Done():
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	w.abandoned = true
	if w.request != nil {
		w.request.waiters--
		if w.request.waiters == 0 {
			w.request.cancel()
		}
	}
	return nil, timedOut
}

// add queues waits, and starts a goroutine for the queue unless one is about to take it. The caller holds q.mu.
func (q *groupWaiter) add(c *Client, all ...*runWait) {
	q.queue = append(q.queue, all...)
	if len(q.queue) > 0 && !q.isCollecting {
		q.isCollecting = true
		go q.sendGroup(c)
	}
}

// nextGroup takes the waits for a request out of the queue. It first yields for as long as the queue grows, so
// that callers whose submissions were in the same request also wait in the same one.
func (q *groupWaiter) nextGroup(c *Client, request *waitRequest) []*runWait {
	q.mu.Lock()
	defer q.mu.Unlock()
	for before := 0; len(q.queue) > before && before < maxRunsPerWait; {
		before = len(q.queue)
		q.mu.Unlock()
		runtime.Gosched()
		q.mu.Lock()
	}
	n := min(len(q.queue), maxRunsPerWait)
	group := slices.DeleteFunc(q.queue[:n:n], func(w *runWait) bool { return w.abandoned })
	q.queue = slices.Clone(q.queue[n:])
	q.isCollecting = false
	request.waiters = len(group)
	for _, w := range group {
		w.request = request
	}
	q.add(c) // starts another request for what is left
	return group
}

// sendGroup sends one request. The engine responds when some of its runs have ended, and the waits for the others are queued again.
func (q *groupWaiter) sendGroup(c *Client) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	group := q.nextGroup(c, &waitRequest{cancel: cancel})
	if len(group) == 0 {
		return
	}
	req := &heddlev1.WaitManyRequest{Timeout: durationpb.New(longPollTime), Runs: make([]*heddlev1.AwaitedRun, len(group))}
	now := time.Now()
	for i, w := range group {
		req.Runs[i] = &heddlev1.AwaitedRun{WorkflowId: w.id[:], AgeUs: now.Sub(w.submitted).Microseconds()}
	}
	res, err := messageOf(rpc.API(c.engines.Current.Load()).Workflows.WaitMany(ctx, connect.NewRequest(req)))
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
		case w == nil || w.abandoned:
		case err != nil || len(res.GetEnds()) == 0:
			w.done <- nil
		default:
			w.request = nil
			q.add(c, w)
		}
	}
}
