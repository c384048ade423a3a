package lead

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// Admit returns a lease that is valid, or says why nothing may be done under it.
func (w *Leader) Admit(ref api.LeaseRef) (fsm.Lease, error) {
	admissions, leases := w.node.Admit(ref.Session, []raftsched.HeldLease{{Job: ref.Job, ID: ref.ID}})
	switch admissions[0] {
	case raftsched.Admitted:
		return leases[0], nil
	case raftsched.Stale:
		return fsm.Lease{}, api.ErrStaleLease
	}
	return fsm.Lease{}, api.ErrNotLeader
}

// CancelCalls implements api.Commander.
func (c commander) CancelCalls(ctx context.Context, ref api.LeaseRef, calls []dag.ID) error {
	lease, err := c.w.Admit(ref)
	if err != nil {
		return err
	}
	return c.w.command(ctx, ref.Job.Workflow, func(ctx context.Context, reign model.Reign, leased store.Leases) (model.Effects, error) {
		return c.w.store.CancelCalls(ctx, reign, lease, calls, leased)
	})
}

// RetryFrom implements api.Commander.
func (c commander) RetryFrom(ctx context.Context, id uid.Workflow, node dag.ID, from model.Rewind) (jobs int, err error) {
	err = c.w.command(ctx, id, func(ctx context.Context, reign model.Reign, leased store.Leases) (eff model.Effects, err error) {
		jobs, eff, err = c.w.store.RetryFrom(ctx, reign, id, node, from, leased)
		return eff, err
	})
	return jobs, err
}

// StopOverdue cancels a flow whose deadline is over.
func (w *Leader) StopOverdue(ctx context.Context, job uid.Job) error {
	err := w.command(ctx, job.Workflow, func(ctx context.Context, reign model.Reign, leased store.Leases) (model.Effects, error) {
		return w.store.StopOverdue(ctx, reign, job, leased)
	})
	if errors.Is(err, model.ErrNotFound) {
		return nil
	}
	return err
}

// WakeFlows makes parked flows due. It needs no hold: none of them can be granted meanwhile.
func (w *Leader) WakeFlows(ctx context.Context, jobs []uid.Job) error {
	reign, leading := w.cfg.Reign()
	if !leading {
		return api.ErrNotLeader
	}
	mark := w.node.Begin()
	eff, err := w.store.Wake(ctx, reign, jobs)
	w.settle(mark, &eff, err)
	return w.repeatable(reign, err)
}

// repeatable is commandError for a transaction that only makes jobs ready, and may be run again.
// If it was in doubt, the scheduler finds those jobs by itself.
func (w *Leader) repeatable(reign model.Reign, err error) error {
	if errors.Is(err, model.ErrDoubt) && !errors.Is(err, takeover.ErrFenced) {
		return fmt.Errorf("%w: %w", model.Explain(api.ErrUnavailable, "the call may or may not have taken effect"), err)
	}
	return w.commandError(reign, err)
}

// onLastRun carries out a command for the last run of a chain, and again for each run that Again has started from it
// meanwhile. A run that Again has ended takes no harm from it.
func (w *Leader) onLastRun(ctx context.Context, id uid.Workflow, do func(uid.Workflow) error) error {
	id, err := w.store.LastRun(ctx, id)
	if err != nil {
		return err
	}
	for {
		err := do(id)
		if err != nil && !errors.Is(err, model.ErrRefused) {
			return err
		}
		last, failed := w.store.LastRun(ctx, id)
		if failed != nil || last == id {
			return errors.Join(err, failed)
		}
		id = last
	}
}

// postTries is how often a message follows a flow that changes, with pauses that grow to a fifth of a second.
const postTries = 20

// Post implements api.Commander.
func (c commander) Post(ctx context.Context, p model.Post) model.Posted {
	w := c.w
	if p.Start != nil {
		if err := w.may(ctx, p.Start); err != nil {
			return model.Posted{Err: err}
		}
	}
	pause, imported := pace.NewBackoff(time.Millisecond, 200*time.Millisecond), false
	for try := 1; ; try++ {
		a := w.post(p)
		switch {
		case errors.Is(a.Err, model.ErrNotFound) && !imported: // it may lie in the inbox
			imported = true
			a.Err = w.importFor(ctx, a.Run)
			if a.Err != nil {
				return a
			}
		case !errors.Is(a.Err, model.ErrKeyBusy) && !errors.Is(a.Err, model.ErrFlowLocked) || try >= postTries || !pause.Sleep(ctx.Done()):
			return a
		}
	}
}

// importFor takes a run out of the inbox, or all that is there if the run is not known.
func (w *Leader) importFor(ctx context.Context, id uid.Workflow) error {
	if id == (uid.Workflow{}) {
		_, err := w.Import(ctx)
		return err
	}
	_, err := Find(ctx, w, id, func() (none struct{}, err error) { return none, model.ErrNotFound })
	if errors.Is(err, model.ErrNotFound) && !errors.As(err, new(*model.JoinedError)) {
		return nil
	}
	return err
}

// post writes one message with whatever others there are.
func (w *Leader) post(p model.Post) model.Posted {
	if p.Start != nil { // an id that has joined a run could never start one
		id, err := uuid.NewV7()
		if err != nil {
			return model.Posted{Err: err}
		}
		start := *p.Start
		start.ID, p.Start = uid.Workflow(id), &start
	}
	a, err := w.posts.do(p, len(p.Value), w.writePosts)
	if err != nil {
		a.Err = err
	}
	return a
}

func (w *Leader) writePosts(list []model.Post) ([]model.Posted, error) {
	reign, leading := w.cfg.Reign()
	if !leading {
		return nil, api.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(context.Background(), commandTime)
	defer cancel()
	mark := w.node.Begin()
	out, eff, err := w.store.Post(ctx, reign, list)
	w.settle(mark, &eff, err)
	if err != nil {
		return nil, w.repeatable(reign, err)
	}
	mark = w.node.Begin()
	started, err := w.store.Start(ctx, reign, list, out)
	w.submitted(mark, started)
	for i := range out {
		if err != nil && errors.Is(out[i].Err, err) {
			out[i].Err = w.repeatable(reign, err)
		}
	}
	return out, nil
}
