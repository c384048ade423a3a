package worker

import (
	"context"
	"fmt"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// stop ends the worker gracefully. A drain waits for handlers without a limit
// until ctx ends too.
func (w *worker) stop(ctx context.Context, s *session, drain bool) error {
	w.mu.Lock()
	w.stopping = true
	for _, p := range s.polls {
		s.closePoll(p)
	}
	s.beatNow()
	w.mu.Unlock()

	stuck := w.stopHandlers(ctx, s, drain)

	told, late := w.outbox.Flush(), time.After(w.cfg.Stop.Reports)
	select {
	case <-w.whenReported():
		select {
		case <-told:
		case <-late:
			w.log.Warn("worker stopped, but the engine has not stored all lines that jobs have logged", "session", s.id)
		}
	case <-late:
		w.log.Warn("worker stopped, but the engine has not acknowledged all reports", "session", s.id)
	}
	if err := s.close(context.WithoutCancel(ctx)); err != nil {
		w.log.Warn("session not closed", "session", s.id, "error", err)
	}
	w.log.Info("worker stopped", "session", s.id)
	if stuck > 0 {
		return fmt.Errorf("worker: %d handlers did not return within %v of being told to stop: %w", stuck, w.cfg.Stop.Grace, attempt.ErrShutdown)
	}
	return nil
}

// finishWithout stops a worker that has no session: handlers of a lost one may
// still run.
func (w *worker) finishWithout(ctx context.Context) error {
	w.mu.Lock()
	w.stopping = true
	w.mu.Unlock()
	select {
	case <-w.whenIdle():
		return nil
	case <-time.After(w.cfg.Stop.Grace):
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return fmt.Errorf("worker: %d handlers did not return within %v of being told to stop: %w", w.running, w.cfg.Stop.Grace, attempt.ErrShutdown)
}

// stopHandlers waits for the running handlers, then cancels them, then gives
// their jobs back; it says how many did not return.
func (w *worker) stopHandlers(ctx context.Context, s *session, drain bool) (stuck int) {
	idle := w.whenIdle()
	gone := s.gone
	asked := ctx.Done()
	var late <-chan time.Time
	if !drain {
		late, asked = time.After(w.cfg.Stop.Handlers), nil
	}
	for waiting := true; waiting; {
		select {
		case <-idle:
			return 0
		case <-gone:
			gone = nil
			s.abandon()
		case <-asked:
			late, asked = time.After(w.cfg.Stop.Handlers), nil
		case <-late:
			waiting = false
		}
	}
	w.mu.Lock()
	for _, j := range s.held {
		if j.running {
			j.Cancel(attempt.ErrShutdown)
		}
	}
	w.mu.Unlock()
	select {
	case <-idle:
		return 0
	case <-time.After(w.cfg.Stop.Grace):
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	stuck = w.running // also of handlers whose session was lost
	for _, j := range s.held {
		if !j.running {
			continue
		}
		w.release(j)
		w.put(j, &heddlev1.AttemptReport{
			WorkflowId: j.Lease.GetWorkflowId(), Node: j.Lease.GetNode(), Lease: j.Lease.GetLease(),
			Ending: heddlev1.Ending_ENDING_RELEASED, Error: errGivenUp.Error(),
			Done: j.TriedToFinishInTx(), CutOff: true,
		})
	}
	return stuck
}
