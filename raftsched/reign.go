package raftsched

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/heddle-io/heddle/raftsched/fsm"
)

// errCommit: an entry could not be committed although this node led.
var errCommit = errors.New("log entry not committed")

// reign is one leadership of this node, from the proposal of Lead to the end.
// Everything volatile belongs to it and is dropped with it.
type reign struct {
	node   *Node
	number uint64 // of the reigns of this process
	ctx    context.Context
	cancel context.CancelCauseFunc

	epoch atomic.Uint64
	ready atomic.Bool
	// delayAfterFailure: a takeover that failed is followed by so much time in which
	// heartbeats are heard; then the reign ends.
	delayAfterFailure time.Duration
	// dispatched: it came to dispatching; read after run has returned.
	dispatched bool

	probeNow chan struct{} // holds one: the database may answer others only

	queue    *loopQueue
	proposer *proposer
	loop     *loop
	// loopEnded is closed when the loop has ended: nothing is answered any more.
	loopEnded chan struct{}

	// work: reads, sink calls, the engine's own work. None begins once ending.
	work   sync.WaitGroup
	workMu sync.Mutex
	ending bool
}

// spawn runs f beside the loop, unless the reign is ending: whoever would wait
// for it ends too.
func (r *reign) spawn(f func()) {
	r.workMu.Lock()
	defer r.workMu.Unlock()
	if !r.ending {
		r.work.Go(f)
	}
}

// waitForWork waits for all work. The next leader does not wait for what a database
// leaves unanswered: that is broken off, and the fence ends what of it is still
// on its way.
func (r *reign) waitForWork() {
	r.workMu.Lock()
	r.ending = true
	r.workMu.Unlock()
	done := make(chan struct{})
	go func() {
		r.work.Wait()
		close(done)
	}()
	ticker := time.NewTicker(silenceCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-done:
			return
		case <-ticker.C:
			if r.node.store.Silence() >= r.node.cfg.Timings.Silence {
				r.node.store.Break()
			}
		}
	}
}

func (n *Node) newReign(ctx context.Context) *reign {
	n.contacts.Forget()
	r := &reign{node: n, number: reignCounter.Add(1), queue: newLoopQueue(), probeNow: make(chan struct{}, 1), loopEnded: make(chan struct{})}
	r.ctx, r.cancel = context.WithCancelCause(ctx)
	return r
}

// end asks the reign to end, for a reason.
func (r *reign) end(why error) { r.cancel(why) }

// run reigns until the reign ends, and tells why it did.
func (r *reign) run() error {
	n := r.node
	r.proposer = newProposer(n)
	defer r.proposer.close()
	if err := r.beginEpoch(0); err != nil {
		r.end(err)
		return context.Cause(r.ctx)
	}
	r.loop = newLoop(r)
	loopDone := make(chan struct{})
	n.reign.Store(r)
	go func() {
		defer close(loopDone)
		r.loop.run()
	}()
	r.spawn(r.watchDatabase)
	if err := r.takeOver(); err != nil {
		r.sleep(r.delayAfterFailure)
		r.end(err)
	} else {
		r.dispatched = true
		n.setTrouble(nil)
		n.changes.notify()
		n.cfg.Logger.Info("dispatching", "epoch", r.epoch.Load())
		if n.cfg.Lead != nil {
			r.spawn(func() { n.cfg.Lead(r.ctx, r.epoch.Load()) })
		}
		<-r.ctx.Done()
	}
	r.ready.Store(false)
	n.changes.notify()
	r.waitForWork() // the completer's last Done still reaches the loop
	_ = r.callContext(context.Background(), func(l *loop) { l.flushReleases() })
	r.queue.close()
	close(r.loopEnded)
	<-loopDone
	n.reign.Store(nil)
	return context.Cause(r.ctx)
}

func (r *reign) sleep(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-r.ctx.Done():
	}
}

// commit proposes an entry and waits for its outcome.
func (r *reign) commit(c fsm.Command) (*fsm.Result, error) {
	return r.commitContext(r.ctx, c)
}

func (r *reign) commitContext(ctx context.Context, c fsm.Command) (*fsm.Result, error) {
	type outcome struct {
		res *fsm.Result
		err error
	}
	got := make(chan outcome, 1)
	r.proposer.propose(c, func(res *fsm.Result, err error) { got <- outcome{res, err} })
	select {
	case o := <-got:
		if o.err != nil {
			return nil, fmt.Errorf("%w: %w", errCommit, o.err)
		}
		return o.res, nil
	case <-r.ctx.Done():
		return nil, context.Cause(r.ctx)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// call runs f on the loop and waits for it.
func (r *reign) call(f func(*loop)) error {
	return r.callContext(r.ctx, f)
}

func (r *reign) callContext(ctx context.Context, f func(*loop)) error {
	done := make(chan struct{})
	if !r.queue.put(func() { f(r.loop); close(done) }) {
		return ErrNotLeader
	}
	select {
	case <-done:
		return nil
	case <-r.loopEnded:
		return ErrNotLeader
	case <-ctx.Done():
		if cause := context.Cause(r.ctx); cause != nil && ctx == r.ctx {
			return cause
		}
		return ctx.Err()
	}
}

// queryLoop runs f on the loop and hands back what it answers.
func queryLoop[T any](ctx context.Context, r *reign, f func(*loop) T) (T, error) {
	got := make(chan T, 1)
	var zero T
	if !r.post(func(l *loop) { got <- f(l) }) {
		return zero, ErrNotLeader
	}
	select {
	case v := <-got:
		return v, nil
	case <-r.loopEnded:
		return zero, ErrNotLeader
	case <-ctx.Done():
		return zero, ctx.Err()
	}
}

// post hands f to the loop and does not wait.
func (r *reign) post(f func(*loop)) bool {
	return r.queue.put(func() { f(r.loop) })
}

// activeReign is the reign that answers calls, if there is one.
func (n *Node) activeReign() (*reign, error) {
	if r := n.reign.Load(); r != nil && r.ctx.Err() == nil {
		return r, nil
	}
	return nil, ErrNotLeader
}

// commitOnLoop proposes an entry in the order of the loop's own entries, has done run
// on the loop with its outcome, and waits for that.
func (r *reign) commitOnLoop(ctx context.Context, c fsm.Command, done func(*loop, *fsm.Result)) (*fsm.Result, error) {
	got := make(chan *fsm.Result, 1)
	r.proposer.propose(c, func(res *fsm.Result, err error) {
		r.post(func(l *loop) {
			if err != nil {
				l.commitFailed(err)
				return
			}
			done(l, res)
			got <- res
		})
	})
	select {
	case res := <-got:
		return res, nil
	case <-r.ctx.Done():
		return nil, ErrNotLeader
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
