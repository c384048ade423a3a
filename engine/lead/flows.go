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
func (l *Leader) Admit(ref api.LeaseRef) (fsm.Lease, error) {
	admissions, leases := l.node.Admit(ref.Session, []raftsched.HeldLease{{Job: ref.Job, ID: ref.ID}})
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
	lease, err := c.leader.Admit(ref)
	if err != nil {
		return err
	}
	return c.leader.runCommand(ctx, ref.Job.Workflow, func(ctx context.Context, reign model.Reign, leased store.Leases) (model.Effects, error) {
		return c.leader.store.CancelCalls(ctx, reign, lease, calls, leased)
	})
}

// RetryFrom implements api.Commander.
func (c commander) RetryFrom(ctx context.Context, id uid.Workflow, node dag.ID, from model.Rewind) (jobs int, err error) {
	err = c.leader.runCommand(ctx, id, func(ctx context.Context, reign model.Reign, leased store.Leases) (eff model.Effects, err error) {
		jobs, eff, err = c.leader.store.RetryFrom(ctx, reign, id, node, from, leased)
		return eff, err
	})
	return jobs, err
}

// StopOverdue cancels a flow whose deadline is over.
func (l *Leader) StopOverdue(ctx context.Context, job uid.Job) error {
	err := l.runCommand(ctx, job.Workflow, func(ctx context.Context, reign model.Reign, leased store.Leases) (model.Effects, error) {
		return l.store.StopOverdue(ctx, reign, job, leased)
	})
	if errors.Is(err, model.ErrNotFound) {
		return nil
	}
	return err
}

// WakeFlows makes parked flows due. It needs no hold: none of them can be granted meanwhile.
func (l *Leader) WakeFlows(ctx context.Context, jobs []uid.Job) error {
	reign, leading := l.cfg.Reign()
	if !leading {
		return api.ErrNotLeader
	}
	mark := l.node.Begin()
	eff, err := l.store.Wake(ctx, reign, jobs)
	l.afterTx(mark, &eff, err)
	return l.repeatableError(reign, err)
}

// repeatableError is commandError for a transaction that only makes jobs ready, and may be run again.
// If it was in doubt, the scheduler finds those jobs by itself.
func (l *Leader) repeatableError(reign model.Reign, err error) error {
	if errors.Is(err, model.ErrDoubt) && !errors.Is(err, takeover.ErrFenced) {
		return fmt.Errorf("%w: %w", model.Explain(api.ErrUnavailable, "the call may or may not have taken effect"), err)
	}
	return l.commandError(reign, err)
}

// onLiveRun carries out a command for the last run of a chain, and again for each run that Again has started from it
// meanwhile. A run that Again has ended takes no harm from it.
func (l *Leader) onLiveRun(ctx context.Context, id uid.Workflow, do func(uid.Workflow) error) error {
	id, err := l.store.LastRun(ctx, id)
	if err != nil {
		return err
	}
	for {
		err := do(id)
		if err != nil && !errors.Is(err, model.ErrRefused) {
			return err
		}
		last, lookupErr := l.store.LastRun(ctx, id)
		if lookupErr != nil || last == id {
			return errors.Join(err, lookupErr)
		}
		id = last
	}
}

// maxPostTries is how often a message follows a flow that changes, with pauses that grow to a fifth of a second.
const maxPostTries = 20

// Post implements api.Commander.
func (c commander) Post(ctx context.Context, p model.Post) model.Posted {
	l := c.leader
	if p.Start != nil {
		if err := l.requireFeaturesOf(ctx, p.Start); err != nil {
			return model.Posted{Err: err}
		}
	}
	pause, imported := pace.NewBackoff(time.Millisecond, 200*time.Millisecond), false
	for try := 1; ; try++ {
		posted := l.postOnce(p)
		switch {
		case errors.Is(posted.Err, model.ErrNotFound) && !imported: // it may lie in the inbox
			imported = true
			posted.Err = l.importPostTarget(ctx, posted.Run)
			if posted.Err != nil {
				return posted
			}
		case !errors.Is(posted.Err, model.ErrKeyBusy) && !errors.Is(posted.Err, model.ErrFlowLocked) || try >= maxPostTries || !pause.Sleep(ctx.Done()):
			return posted
		}
	}
}

// importPostTarget takes a run out of the inbox, or all that is there if the run is not known.
func (l *Leader) importPostTarget(ctx context.Context, id uid.Workflow) error {
	if id == (uid.Workflow{}) {
		_, err := l.Import(ctx)
		return err
	}
	_, err := Find(ctx, l, id, func() (none struct{}, err error) { return none, model.ErrNotFound })
	if errors.Is(err, model.ErrNotFound) && !errors.As(err, new(*model.JoinedError)) {
		return nil
	}
	return err
}

// postOnce writes one message with whatever others there are.
func (l *Leader) postOnce(p model.Post) model.Posted {
	if p.Start != nil { // an id that has joined a run could never start one
		id, err := uuid.NewV7()
		if err != nil {
			return model.Posted{Err: err}
		}
		start := *p.Start
		start.ID, p.Start = uid.Workflow(id), &start
	}
	posted, err := l.posts.write(p, len(p.Value), l.writePosts)
	if err != nil {
		posted.Err = err
	}
	return posted
}

func (l *Leader) writePosts(posts []model.Post) ([]model.Posted, error) {
	reign, leading := l.cfg.Reign()
	if !leading {
		return nil, api.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	mark := l.node.Begin()
	results, eff, err := l.store.Post(ctx, reign, posts)
	l.afterTx(mark, &eff, err)
	if err != nil {
		return nil, l.repeatableError(reign, err)
	}
	mark = l.node.Begin()
	started, err := l.store.Start(ctx, reign, posts, results)
	l.afterSubmit(mark, started)
	for i := range results {
		if err != nil && errors.Is(results[i].Err, err) {
			results[i].Err = l.repeatableError(reign, err)
		}
	}
	return results, nil
}
