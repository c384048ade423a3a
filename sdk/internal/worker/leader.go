package worker

import (
	"context"
	"net/http"
	"time"

	"github.com/heddle-io/heddle/internal/header"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// endpoint is where the next call goes.
func (w *worker) endpoint() *rpc.Engine {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.at
}

// failed turns to the next engine if e is the one in use.
func (w *worker) failed(e *rpc.Engine, err error) {
	w.cfg.Engines.AvoidUnreached(e, err)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.at == e {
		w.at = w.cfg.Engines.Next(e)
	}
}

// answered takes note of what an engine's answer says of the cluster: calls had
// better go straight to its leader. One that could not be reached before is
// given back, to be tried.
func (w *worker) answered(e *rpc.Engine, h http.Header) (untried *rpc.Engine) {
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
	w.turn(e, leader)
	return nil
}

// turn has calls go to another engine than the present one.
func (w *worker) turn(from, to *rpc.Engine) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.at == from {
		w.at = to
	}
}

// whenMended is closed when heartbeats are answered again.
func (w *worker) whenMended() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mended
}

// rest sleeps between two tries of a call: less if meanwhile heartbeats are
// answered again.
func (w *worker) rest(ctx context.Context, d time.Duration, mended <-chan struct{}) error {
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
