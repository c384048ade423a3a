package lead

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/takeover"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
)

// commandTimeout bounds the transaction of a command. That transaction ignores the end of its caller's context,
// because a caller that hangs up must not leave a COMMIT in doubt.
const commandTimeout = 30 * time.Second

// commander carries out commands, such as a cancel or a retry, on the leader. Most of them hold their workflow in
// the dispatcher, so that none of its jobs is granted meanwhile. They change the rows in one fenced transaction, and
// then notify the workers of the running jobs that they affect.
type commander struct {
	leader *Leader
	plan   *model.Plan // nil unless the commands are dry runs
	// neverWaits is true for the dry runs of DryRunNow.
	neverWaits bool
}

var _ api.Commander = commander{}

// DryRun implements api.Commander.
func (c commander) DryRun(plan *model.Plan) api.Commands {
	return commander{leader: c.leader, plan: plan}
}

// DryRunNow implements api.Commander.
func (c commander) DryRunNow(plan *model.Plan) api.Commands {
	return commander{leader: c.leader, plan: plan, neverWaits: true}
}

// commands returns the store's commands, or their dry runs.
func (c commander) commands() store.Commands {
	if c.plan == nil {
		return c.leader.store.Commands
	}
	return c.leader.store.DryRun(c.plan)
}

// run is Leader.runCommand for a command that may be a dry run. That writes nothing and uses the pool for reads, so it
// needs no admission, no reign and no hold.
func (c commander) run(ctx context.Context, id uid.Workflow, run commandFunc) error {
	l := c.leader
	if c.plan == nil {
		return l.runCommand(ctx, id, run)
	}
	try := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, commandTimeout)
		defer cancel()
		_, err := Find(ctx, l, id, func() (model.Effects, error) { return run(ctx, model.Reign{}, l.node.Leased(id)) })
		return err
	}
	if c.neverWaits {
		return try(ctx)
	}
	return l.betweenUpdates(ctx, id, func() error { return try(context.WithoutCancel(ctx)) })
}

// commandFunc runs the transaction of a command. leased has the leases of the workflow's running jobs.
type commandFunc func(ctx context.Context, reign model.Reign, leased store.Leases) (model.Effects, error)

// runCommand runs a command for a workflow, within commandTimeout. If the workflow is not found, it imports the
// inbox and tries again.
func (l *Leader) runCommand(ctx context.Context, id uid.Workflow, run commandFunc) error {
	return l.betweenUpdates(ctx, id, func() error { return l.tryCommand(ctx, id, run) })
}

// betweenUpdates calls try. If that meets the unfinished chunks of an earlier change, it waits for them, unless ctx
// ends first, and calls it again.
func (l *Leader) betweenUpdates(ctx context.Context, id uid.Workflow, try func() error) error {
	deadline := l.views.UpdateDeadline()
	for {
		if err := try(); !errors.Is(err, model.ErrBeingUpdated) {
			return err
		}
		if err := l.views.AwaitUpdates(ctx, deadline, id); err != nil {
			return err
		}
	}
}

// tryCommand is one try of runCommand.
func (l *Leader) tryCommand(ctx context.Context, id uid.Workflow, run commandFunc) error {
	ctx, done, err := l.beginCommand(ctx)
	if err != nil {
		return err
	}
	defer done()
	_, err = Find(ctx, l, id, func() (none struct{}, err error) { return none, l.runCommandOnce(ctx, id, run) })
	return err
}

// beginCommand waits for the turn of a command's transaction. It returns the context for that transaction, which ends
// after commandTimeout, but not with ctx. Call done when the transaction has finished.
func (l *Leader) beginCommand(ctx context.Context) (txCtx context.Context, done func(), err error) {
	leave := func() {}
	if !isAdmitted(ctx) {
		if err := l.admission.commands.enter(ctx); err != nil {
			return nil, nil, err
		}
		leave = l.admission.commands.leave
	}
	txCtx, cancel := context.WithTimeout(context.WithoutCancel(asAdmitted(ctx)), commandTimeout)
	return txCtx, func() { cancel(); leave() }, nil
}

// AwaitUpdates implements api.Commander.
func (c commander) AwaitUpdates(ctx context.Context, id uid.Workflow) error {
	return c.leader.views.AwaitUpdates(ctx, c.leader.views.UpdateDeadline(), id)
}

// runCommandOnce calls run while the dispatcher grants no job of the workflow, and passes on the effects.
func (l *Leader) runCommandOnce(ctx context.Context, id uid.Workflow, run commandFunc) error {
	reign, leading := l.cfg.Reign()
	if !leading {
		return api.ErrNotLeader
	}
	release, leases, err := l.node.HoldWorkflow(ctx, id)
	if err != nil {
		return l.commandError(reign, err)
	}
	defer release()
	mark := l.node.Begin()
	eff, err := run(ctx, reign, leases)
	l.afterTx(mark, &eff, err)
	return l.commandError(reign, err)
}

// commandError turns the error of a transaction into one for the API. It also ends the reign if the transaction was
// fenced or is in doubt.
func (l *Leader) commandError(reign model.Reign, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, takeover.ErrFenced):
		l.node.Fenced(reign.Epoch)
		return fmt.Errorf("%w: %w", api.ErrNotLeader, err)
	case errors.Is(err, model.ErrDoubt):
		// The transaction may still commit, and the dispatcher would then hand out jobs that it has changed. So end
		// the reign. The takeover of the next one waits for the transaction, and then reads all jobs again.
		l.node.Fenced(reign.Epoch)
		return fmt.Errorf("%w: %w", model.Explain(api.ErrUnavailable, "the call may or may not have taken effect"), err)
	case errors.Is(err, context.DeadlineExceeded):
		// A deadline does not interrupt a COMMIT, so nothing was written, and the caller can try again.
		return fmt.Errorf("%w: %w", model.Explain(api.ErrUnavailable, "the call took too long and changed nothing; try again"), err)
	}
	return err
}

// deleteError turns the error of a delete into one for the API. Its transaction is not fenced, and commandTimeout
// can interrupt its COMMIT.
func deleteError(err error) error {
	if !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	explained := model.Explain(api.ErrUnavailable, "the delete took too long, and may or may not have taken effect; try again")
	return fmt.Errorf("%w: %w: %w", explained, model.ErrDoubt, err)
}

// Append implements api.Commander.
func (c commander) Append(ctx context.Context, req api.Append) (first dag.ID, n int32, created bool, err error) {
	l := c.leader
	unlock, err := l.appendLocks.lock(ctx, req.ID)
	if err != nil {
		return 0, 0, false, err
	}
	defer unlock()
	if err := l.admission.additions.enter(ctx); err != nil {
		return 0, 0, false, err
	}
	defer l.admission.additions.leave()
	// A handler repeats an addition that has timed out, so even a slow engine must have enough time for a large one.
	const perRow = 2 * time.Millisecond
	timeout := commandTimeout + time.Duration(len(req.Chunk.Nodes)+len(req.Chunk.Edges))*perRow
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	reign, leading := l.cfg.Reign()
	if !leading {
		return 0, 0, false, api.ErrNotLeader
	}
	request := store.AppendRequest{Reign: &reign, ID: req.ID, Batch: req.Batch, Chunk: req.Chunk, Key: req.Key}
	if req.Lease != nil {
		lease, err := l.Admit(*req.Lease)
		if err != nil {
			return 0, 0, false, err
		}
		request.Lease = &lease
	}
	first, err = Find(ctx, l, req.ID, func() (first dag.ID, err error) {
		mark := l.node.Begin()
		var eff model.Effects
		first, n, created, eff, err = l.store.Append(ctx, request)
		l.afterTx(mark, &eff, err)
		return first, l.commandError(reign, err)
	})
	return first, n, created, err
}

// AppendPart implements api.Commander.
func (c commander) AppendPart(ctx context.Context, part *model.Part, lease *api.LeaseRef) error {
	l := c.leader
	if lease != nil {
		if _, err := l.Admit(*lease); err != nil {
			return err
		}
	}
	return l.store.PutPart(ctx, part)
}

// Cancel implements api.Commands. It also cancels a whole run that is queued behind a unique key.
func (c commander) Cancel(ctx context.Context, id uid.Workflow, node dag.ID, force bool) (cancelled model.Cancelled, err error) {
	cancel := func(id uid.Workflow) error {
		return c.run(ctx, id, func(ctx context.Context, reign model.Reign, leased store.Leases) (eff model.Effects, err error) {
			cancelled.Queued, eff, err = c.cancelRun(ctx, reign, id, node, force, leased)
			cancelled.RunningJobs, cancelled.TooLate = len(eff.CancelRequests), eff.TooLate
			return eff, err
		})
	}
	if node > 1 {
		err = cancel(id)
	} else {
		err = c.leader.onLiveRun(ctx, id, cancel)
	}
	return cancelled, err
}

// cancelRun runs the transaction of Cancel.
func (c commander) cancelRun(ctx context.Context, reign model.Reign, id uid.Workflow, node dag.ID, force bool, leased store.Leases) (queued model.QueuedRuns, effects model.Effects, err error) {
	l := c.leader
	if err := l.views.AddRunQueuedBehind(ctx, &queued, id); err != nil { // the cancel may pass the key on, so this comes first
		return queued, effects, err
	}
	effects, err = c.commands().Cancel(ctx, reign, id, node, force, leased)
	if errors.Is(err, model.ErrNotFound) && node == dag.Root {
		effects, err = c.commands().CancelQueued(ctx, reign, id, l.cfg.Limits.Decode)
		return model.QueuedRuns{}, effects, err
	}
	if c.plan == nil || err != nil {
		return queued, effects, err
	}
	// A dry run of the store starts with an empty plan, so these are added afterwards.
	c.plan.Queued = queued
	if node <= 1 {
		c.plan.StartedRuns, err = l.views.StartedRuns(ctx, heddlev1.Action_ACTION_CANCEL, []uid.Workflow{id})
	}
	return queued, effects, err
}

// Retry implements api.Commands.
func (c commander) Retry(ctx context.Context, id uid.Workflow, retry model.Retry) (repaired model.Repaired, err error) {
	if retry.From == nil && len(retry.Cancel) == 0 { // calls and node numbers belong to the run that the caller has named
		id, err = c.leader.liveRunOf(ctx, id, slices.Max(retry.Nodes))
		if err != nil {
			return repaired, err
		}
	}
	err = c.run(ctx, id, func(ctx context.Context, reign model.Reign, leased store.Leases) (eff model.Effects, err error) {
		repaired, eff, err = c.commands().Retry(ctx, reign, id, retry, leased)
		return eff, err
	})
	return repaired, err
}

// Rerun implements api.Commands.
func (c commander) Rerun(ctx context.Context, id uid.Workflow, rerun model.Rerun) (repaired model.Repaired, err error) {
	id, err = c.leader.liveRunOf(ctx, id, slices.Max(rerun.Nodes))
	if err != nil {
		return repaired, err
	}
	err = c.run(ctx, id, func(ctx context.Context, reign model.Reign, leased store.Leases) (eff model.Effects, err error) {
		repaired, eff, err = c.commands().Rerun(ctx, reign, id, rerun, leased)
		return eff, err
	})
	return repaired, err
}

// Dismiss implements api.Commands.
func (c commander) Dismiss(ctx context.Context, id uid.Workflow, dismissal model.Dismissal) (repaired model.Repaired, err error) {
	if dismissal.Inside == "" { // a step belongs to the run that the caller has named
		id, err = c.leader.liveRunOf(ctx, id, dismissal.Node)
		if err != nil {
			return repaired, err
		}
	}
	err = c.run(ctx, id, func(ctx context.Context, reign model.Reign, leased store.Leases) (eff model.Effects, err error) {
		repaired, eff, err = c.commands().Dismiss(ctx, reign, id, dismissal, leased)
		return eff, err
	})
	return repaired, err
}

// DismissMark implements api.Commands.
func (c commander) DismissMark(ctx context.Context, id uid.Workflow, node dag.ID) error {
	id, err := c.leader.liveRunOf(ctx, id, node)
	if err != nil {
		return err
	}
	return c.run(ctx, id, func(ctx context.Context, reign model.Reign, _ store.Leases) (model.Effects, error) {
		return c.commands().DismissMark(ctx, reign, id, node)
	})
}

// liveRunOf returns the run on which a command for a node acts. For the root or node 1, which may be a top-level
// flow, that is the live run of the chain. For any other node, it is id itself.
func (l *Leader) liveRunOf(ctx context.Context, id uid.Workflow, node dag.ID) (uid.Workflow, error) {
	if node > 1 {
		return id, nil
	}
	return l.store.LastRun(ctx, id)
}

// GiveUp implements api.Commands.
func (c commander) GiveUp(ctx context.Context, id uid.Workflow, node dag.ID) error {
	return c.run(ctx, id, func(ctx context.Context, reign model.Reign, _ store.Leases) (model.Effects, error) {
		return c.commands().GiveUp(ctx, reign, id, node)
	})
}

// Seal implements api.Commander.
func (c commander) Seal(ctx context.Context, id uid.Workflow, node dag.ID) error {
	return c.leader.runCommand(ctx, id, func(ctx context.Context, reign model.Reign, _ store.Leases) (model.Effects, error) {
		return c.leader.store.Seal(ctx, reign, id, node)
	})
}

// SetPaused implements api.Commander.
func (c commander) SetPaused(ctx context.Context, id uid.Workflow, paused bool) error {
	return c.leader.onLiveRun(ctx, id, func(id uid.Workflow) error { return c.setPaused(ctx, id, paused) })
}

func (c commander) setPaused(ctx context.Context, id uid.Workflow, paused bool) error {
	return c.leader.runCommand(ctx, id, func(ctx context.Context, reign model.Reign, _ store.Leases) (model.Effects, error) {
		c.leader.pauseMu.Lock()
		defer c.leader.pauseMu.Unlock()
		eff, err := c.leader.store.SetPaused(ctx, reign, id, paused)
		if err == nil {
			c.leader.node.SetWorkflowPaused(id, paused)
		}
		return eff, err
	})
}

// SetQueuePaused implements api.Commander.
func (c commander) SetQueuePaused(ctx context.Context, queue string, paused bool) error {
	reign, leading := c.leader.cfg.Reign()
	if !leading {
		return api.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandTimeout)
	defer cancel()
	c.leader.pauseMu.Lock()
	defer c.leader.pauseMu.Unlock()
	err := c.leader.store.SetQueuePaused(ctx, reign, queue, paused)
	if err == nil {
		c.leader.node.SetQueuePaused(queue, paused)
	}
	return c.leader.commandError(reign, err)
}

// RunNow implements api.Commands.
func (c commander) RunNow(ctx context.Context, job uid.Job) (err error) {
	job.Workflow, err = c.leader.liveRunOf(ctx, job.Workflow, dag.ID(job.Node))
	if err != nil {
		return err
	}
	return c.run(ctx, job.Workflow, func(ctx context.Context, reign model.Reign, leased store.Leases) (model.Effects, error) {
		return c.commands().RunNow(ctx, reign, job, leased)
	})
}

// Drain implements api.Commander. It writes the audit entry first: the drain itself is not a write to the database,
// so the two cannot share a transaction.
func (c commander) Drain(ctx context.Context, session uint64) error {
	if _, leading := c.leader.cfg.Reign(); !leading {
		return api.ErrNotLeader
	}
	if !slices.ContainsFunc(c.leader.node.Sessions(), func(s raftsched.SessionInfo) bool { return s.ID == session && !s.Closing }) {
		return fmt.Errorf("%w: session %d", model.ErrNotFound, session)
	}
	if err := c.leader.store.Audit(ctx, "drain", fmt.Sprintf("session %d, worker %s", session, c.leader.cfg.Workers.Name(session))); err != nil {
		return err
	}
	if !c.leader.node.Drain(session) {
		return fmt.Errorf("%w: session %d", model.ErrNotFound, session)
	}
	return nil
}

// Delete implements api.Commander.
func (c commander) Delete(ctx context.Context, id uid.Workflow) error {
	if err := c.AwaitUpdates(ctx, id); err != nil { // a cancelled run finishes only with its last chunk
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandTimeout)
	defer cancel()
	_, err := Find(ctx, c.leader, id, func() (none struct{}, err error) { return none, c.leader.store.Delete(ctx, id) })
	if err == nil {
		c.leader.ApplyEffects(&model.Effects{Touched: []uid.Workflow{id}})
	}
	return deleteError(err)
}

// DeleteFlow implements api.Commander. Each part of a chain has a transaction and a time limit of its own.
func (c commander) DeleteFlow(ctx context.Context, id uid.Workflow) (runs int, err error) {
	if err := c.AwaitUpdates(ctx, id); err != nil {
		return 0, err
	}
	for done := false; !done; {
		if err := ctx.Err(); err != nil {
			return runs, err
		}
		partCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandTimeout)
		removed, err := Find(partCtx, c.leader, id, func() (removed []uid.Workflow, err error) {
			removed, done, err = c.leader.store.DeleteRuns(partCtx, id)
			return removed, err
		})
		cancel()
		if err != nil {
			return runs, deleteError(err)
		}
		runs += len(removed)
		c.leader.ApplyEffects(&model.Effects{Touched: removed})
	}
	return runs, nil
}
