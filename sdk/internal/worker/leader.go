package worker

import (
	"context"
	"net/http"
	"time"

	"github.com/heddle-io/heddle/internal/protocol/header"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// currentEngine returns the engine to which the next request goes.
func (w *worker) currentEngine() *rpc.Engine {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.engine
}

// noteFailure records that a request to e has failed, and switches to the next engine if e is still the current one.
func (w *worker) noteFailure(e *rpc.Engine, err error) {
	w.cfg.Engines.AvoidUnreached(e, err)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.engine == e {
		w.engine = w.cfg.Engines.Next(e)
	}
}

// noteResponse learns the members and the leader from the header of a response, and switches to that leader. If the
// leader could not be reached before, it returns that leader instead, for probeLeader.
func (w *worker) noteResponse(e *rpc.Engine, h http.Header) (leaderToProbe *rpc.Engine) {
	w.outage.NoteResponse(e)
	e.NoteReached()
	w.cfg.Engines.LearnMembers(h)
	leader := w.cfg.Engines.UsableLeader(h.Get(header.Leader))
	switch {
	case leader == nil:
		return nil
	case leader.TimesAvoided.Load() > 0:
		return leader
	}
	w.switchEngine(e, leader)
	return nil
}

// switchEngine makes to the current engine, unless another request has already switched away from from.
func (w *worker) switchEngine(from, to *rpc.Engine) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.engine == from {
		w.engine = to
	}
}

// untilReconnected returns a context that ends when a heartbeat next succeeds after a failed one. Call it
// before a request, so that a reconnection during the request is not missed.
func (w *worker) untilReconnected() context.Context {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.connection
}

// pauseBeforeRetry sleeps for d, or until reconnected is closed. If ctx ends, it returns the error of ctx.
func (w *worker) pauseBeforeRetry(ctx context.Context, d time.Duration, reconnected <-chan struct{}) error {
	if d <= 0 {
		return ctx.Err()
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-reconnected:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
