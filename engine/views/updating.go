package views

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// A run is being updated while the leader writes the chunks of a large change: a cascade, a pending reset, or the parts
// of an addition. Until the last chunk, the rows of its jobs show only a part of that change.

// The pause between two checks of AwaitUpdates grows from firstUpdatePoll to maxUpdatePoll.
const (
	firstUpdatePoll = 5 * time.Millisecond
	maxUpdatePoll   = 200 * time.Millisecond
)

// UpdateDeadline returns until when a request that begins now may wait for updates.
func (v *Views) UpdateDeadline() time.Time { return time.Now().Add(v.thresholds.ChunkWait) }

// AwaitUpdates waits until it has seen each of the runs without unfinished chunks. It holds no lock and no connection
// meanwhile. After the deadline, it returns model.ErrBeingUpdated.
func (v *Views) AwaitUpdates(ctx context.Context, deadline time.Time, runs ...uid.Workflow) (err error) {
	backoff := pace.NewBackoff(firstUpdatePoll, maxUpdatePoll)
	for len(runs) > 0 {
		if time.Now().After(deadline) {
			return model.ErrBeingUpdated
		}
		runs, err = v.mainDB.RunsBeingUpdated(ctx, runs)
		if err != nil {
			return fmt.Errorf("wait for the updates of large runs: %w", err)
		}
		if len(runs) > 0 && !backoff.Sleep(ctx.Done()) {
			return ctx.Err()
		}
	}
	return nil
}

// RunsBeingUpdated returns the runs that are being updated, and whose jobs a selection may include. A filter that
// names no run may include any of them. It omits the runs that the action cancels as a whole.
func (v *Views) RunsBeingUpdated(ctx context.Context, action heddlev1.Action, sel *heddlev1.Selection) ([]uid.Workflow, error) {
	runs, err := v.mainDB.AllRunsBeingUpdated(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the runs that are being updated: %w", err)
	}
	if action == heddlev1.Action_ACTION_CANCEL {
		frozen, _, err := v.Freeze(action, sel)
		if err != nil {
			return nil, err
		}
		runs = slices.DeleteFunc(runs, func(run uid.Workflow) bool {
			w, err := v.mainDB.GetWorkflow(ctx, run) // after an error, waiting is the safe choice
			return err == nil && selectsWholeWorkflows(action, frozen.GetFilter()) && hasTagAndTenant(&w, frozen.GetFilter())
		})
	}
	if len(runs) == 0 || !namesRuns(sel) {
		return runs, nil
	}
	sel, err = v.withLiveRuns(ctx, sel, nil)
	if err != nil {
		return nil, err
	}
	isNamed := map[uid.Workflow]bool{}
	for _, id := range append(sel.GetIds(), sel.GetFilter().GetWorkflowId(), sel.GetFilter().GetId()) {
		if job, err := tables.ParseJobID(id); err == nil { // Freeze reports invalid IDs
			isNamed[job.Workflow] = true
		}
	}
	return slices.DeleteFunc(runs, func(run uid.Workflow) bool { return !isNamed[run] }), nil
}

// RunsLargerThanPage returns those of the runs that have more nodes than one page of an operation.
func (v *Views) RunsLargerThanPage(ctx context.Context, runs []uid.Workflow) ([]uid.Workflow, error) {
	return v.mainDB.RunsLargerThan(ctx, db.RunsLargerThanParams{Ids: runs, Nodes: v.thresholds.OperationPage})
}

// pendingResets has what the retries and reruns of a run have yet to reset.
type pendingResets struct {
	byBatch map[int32]dag.PendingReset
	// isResuming has the batches whose members FailFast has stopped and later chunks will resume. isInResuming also has
	// their inner batches.
	isResuming, isInResuming map[int32]bool
}

// willResume reports whether a finished job counts as unfinished, because a chunk has yet to resume it. A direct member
// that the rules have skipped also counts, since it may have been skipped because of a stopped one.
func (r pendingResets) willResume(batch, flags int32, outcome int16) bool {
	wasRuledOut := dag.Outcome(outcome) == dag.Skipped && flags&tables.FlagSelfSkipped == 0
	return (r.isInResuming[batch] && flags&tables.FlagStopped != 0) || (r.isResuming[batch] && wasRuledOut)
}

// readPendingResets must be called before the jobs are read. Otherwise, the last chunk could commit in between.
func (v *Views) readPendingResets(ctx context.Context, id uid.Workflow) (pendingResets, error) {
	batches, err := v.mainDB.DetailsOfUpdatedBatches(ctx, id)
	if err != nil {
		return pendingResets{}, fmt.Errorf("read the pending resets of workflow %s: %w", id, err)
	}
	resets := pendingResets{byBatch: map[int32]dag.PendingReset{}, isResuming: map[int32]bool{}, isInResuming: map[int32]bool{}}
	for _, batch := range batches {
		if reset := decodeDetails(batch.Details).PendingReset; reset.Exists() {
			resets.byBatch[batch.Node] = reset
		}
		if tables.CascadeOf(batch.Flags) == dag.CascadeResume {
			within, err := v.readBatchesWithin(ctx, id, batch.Node)
			if err != nil {
				return pendingResets{}, fmt.Errorf("read the batches that workflow %s is resuming: %w", id, err)
			}
			resets.isResuming[batch.Node] = true
			maps.Copy(resets.isInResuming, within.batches)
		}
	}
	return resets, nil
}

// readStaleMembers returns the finished jobs of a batch, within a span, whose outcomes a later chunk may revert. Such a job
// counts as unfinished. The query is the one with which the store fills its chunks.
//
// It no longer finds a job that a chunk has reset, so the outcomes of the other jobs must be read afterwards.
func (v *Views) readStaleMembers(ctx context.Context, id uid.Workflow, batch int32, reset dag.PendingReset, span dag.Span) ([]int32, error) {
	span.From = max(span.From, reset.Next)
	if !reset.Exists() || span.From > span.To {
		return nil, nil
	}
	members, err := v.mainDB.MembersToReset(ctx, db.MembersToResetParams{
		ID: id, Batch: batch, Low: int32(span.From), High: int32(span.To), Lim: int32(span.To-span.From) + 1,
		LastChild: int32(reset.LastChild()), RestartFrom: int32(reset.Restart.From), RestartTo: int32(reset.Restart.To),
	})
	if err != nil {
		return nil, fmt.Errorf("read the pending reset of batch %d of workflow %s: %w", batch, id, err)
	}
	var stale []int32
	for _, member := range members {
		// A job that was added after the command may have been skipped because of its parent's stale outcome.
		wasLeftToChunks := !member.IsConnected || dag.ID(member.Node) > reset.LastChild()
		isExcepted := member.IsExcepted && !reset.Restart.Has(dag.ID(member.Node))
		if wasLeftToChunks && !isExcepted {
			stale = append(stale, member.Node)
		}
	}
	return stale, nil
}

// hasStaleOutcome reports whether a later chunk may reset or resume a job.
func (v *Views) hasStaleOutcome(ctx context.Context, id uid.Workflow, node dag.ID, resets pendingResets) (bool, error) {
	if len(resets.byBatch)+len(resets.isResuming) == 0 {
		return false, nil
	}
	jobs, err := v.mainDB.ViewJob(ctx, db.ViewJobParams{WorkflowID: id, Node: int32(node)})
	if err != nil {
		return false, fmt.Errorf("job %d of workflow %s: %w", node, id, err)
	}
	if len(jobs) == 0 {
		return false, nil
	}
	if resets.willResume(jobs[0].Batch, jobs[0].Flags, jobs[0].Outcome) {
		return true, nil
	}
	stale, err := v.readStaleMembers(ctx, id, jobs[0].Batch, resets.byBatch[jobs[0].Batch], dag.Span{From: node, To: node})
	return len(stale) > 0, err
}
