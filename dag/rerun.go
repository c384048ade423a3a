package dag

import (
	"cmp"
	"slices"
)

// WaitingResetLimit is the largest batch or addition in which a rerun resets independent waiting jobs, since one transaction
// loads all of it. Beyond that, any job that is under way refuses the rerun.
const WaitingResetLimit = 200_000

// The values of the argument newKeys.
const (
	withOldKeys = false
	withNewKeys = true
)

// applyRerun repeats the event's Node and Members, with everything inside and after them. Unlike a retry with downstream,
// it begins at their starts, and takes back the cancels of all that it reaches.
func (d *decider) applyRerun(e *Event) error {
	d.isRerun = true
	defer func() { d.isRerun = false }()
	var starts []nodeIndex
	for id := range concat([]ID{e.Node}, e.Members) {
		if node, loaded := d.require(id); loaded {
			starts = append(starts, node)
		}
	}
	if len(starts) <= len(e.Members) {
		return nil
	}
	replaced, err := d.replacedByRerun(e)
	if err != nil {
		return err
	}
	d.markReplaced(replaced)
	for _, node := range starts {
		if err := d.repairEnclosingCall(node); err != nil {
			return err
		}
		if err := d.checkCanRerun(node); err != nil {
			return err
		}
	}
	d.resetFlows = d.resetFlows[:0]
	d.markResetLater(e.WithReplaced)
	affected := d.withoutMembersRestartedLater(d.nodesToRerun(starts, e.Only), starts)
	d.leavesItems = d.leavesItems && !e.Unstarted
	for _, node := range affected {
		if err := d.checkCanRestart(node, "a rerun"); err != nil && !d.canResetWaiting(node) {
			return err
		}
	}
	for _, node := range affected {
		if n := &d.nodes[node]; n.IsBatch && n.Cancelled {
			d.edit(node).Cascade = NoCascade
			d.uncancelBatch(node)
		}
	}
	for _, node := range affected {
		if err := d.checkNotInCancelledBatch(node); err != nil && d.nodes[node].isChangedByRerun() {
			return err
		}
	}
	for _, node := range affected {
		d.restartMembersLater(node, withNewKeys)
		d.rerunNode(node)
	}
	d.replaceLater(e.WithReplaced)
	d.dropAndReopen(replaced)
	d.updateCallsOfResetFlows(allStartOver)
	return nil
}

// canResetWaiting reports whether a rerun may let a released job wait for its dependencies again.
func (d *decider) canResetWaiting(node nodeIndex) bool {
	return d.nodes[node].isUnderWay() && !d.hadAttempt(node)
}

// mayTakeBackMembers reports whether a rerun needs all members of a batch, because later steps reset only finished ones.
// If one is running, the rerun is refused without them.
func (d *decider) mayTakeBackMembers(batch nodeIndex) bool {
	n := &d.nodes[batch]
	hasWaitingMembers := n.Released && n.openMembers() > 0 && n.Total <= WaitingResetLimit
	if !d.isRerun || !hasWaitingMembers || d.hasMark(batch, markResetsLater) || n.PendingReset.Exists() {
		return false
	}
	return n.Total <= cmp.Or(d.region.ResetLimit, ResetLimit) || d.lastInside(ListRunning, batch, d.hasBegunWork) == Root
}

// hadAttempt reports whether a job or flow is running, or may have done work.
func (d *decider) hadAttempt(node nodeIndex) bool {
	n := &d.nodes[node]
	switch {
	case n.IsBatch || n.Wait:
		return false
	case n.hasBegunWork() || n.Begun || n.Outcome == Succeeded || n.SelfSkipped:
		return true
	}
	return d.region.HadAttempt == nil || d.region.HadAttempt(n.ID)
}

// withoutMembersRestartedLater removes those starts from the affected nodes that ResetStep events will restart with their batch.
func (d *decider) withoutMembersRestartedLater(affected, starts []nodeIndex) []nodeIndex {
	isLeftToSteps := map[ID]bool{}
	for _, node := range starts {
		isLeftToSteps[d.nodes[node].ID] = true
	}
	restartsLater := map[ID]bool{}
	for _, batch := range affected {
		if d.hasMark(batch, markResetsLater) {
			restartsLater[d.nodes[batch].ID] = true
			for id := range d.connectedMembersOf(batch) {
				delete(isLeftToSteps, id)
			}
		}
	}
	return slices.DeleteFunc(affected, func(node nodeIndex) bool {
		return isLeftToSteps[d.nodes[node].ID] && restartsLater[d.nodes[node].Batch]
	})
}

// replacedByRerun returns the nodes that a rerun drops, or a refusal if one of them is under way and cannot be
// reset. A job that an earlier command has replaced may finish its attempt. If the event lists only some of the
// nodes, one job that is under way represents the others.
func (d *decider) replacedByRerun(e *Event) (replaced []nodeIndex, err error) {
	for _, id := range e.Replaced {
		node, loaded := d.require(id)
		if !loaded {
			continue
		}
		if n := &d.nodes[node]; n.isUnderWay() && !n.Replaced && (len(e.WithReplaced) > 0 || !d.canResetWaiting(node)) {
			return nil, refused("%s has not finished, and the rerun would add a duplicate of it; wait for it to finish, or cancel it", label(n))
		}
		replaced = append(replaced, node)
	}
	return replaced, nil
}

// checkCanRerun returns a refusal unless a rerun may begin at a node.
func (d *decider) checkCanRerun(node nodeIndex) error {
	n := &d.nodes[node]
	switch {
	case n.Replaced || n.skippedByDrop():
		return refused("%s was replaced when the job that added it ran again; rerun its replacement instead", label(n))
	case n.LeftOut && !n.IsBatch:
		return refused("%s was left out (excluded permanently), so it cannot run again", label(n))
	case n.State == Blocked:
		return refused("%s has not started yet, so there is nothing to repeat", label(n))
	case n.isUnderWay():
		return refused("%s has not finished, and a rerun would start it again; wait until it finishes, or cancel it", label(n))
	case !n.Released && n.Outcome == Cancelled:
		return refused("%s was cancelled before it started; retry it instead", label(n))
	case !n.Released:
		return refused("%s was skipped, so there is nothing to repeat; rerun or retry its dependencies instead", label(n))
	}
	return d.checkNotAwaitingRestart(node)
}

// repairEnclosingCall makes the rerun of a continuation inside a flow's batch a repair of that batch. A retry there may have
// left the continuation out of date, and the only other way to repeat it is to repeat the whole batch.
func (d *decider) repairEnclosingCall(node nodeIndex) error {
	call, isNeeded, err := d.callToRepair(node)
	if !isNeeded {
		return err
	}
	return d.detach(call)
}

// callToRepair returns the batch that repairEnclosingCall has yet to detach, if there is one. It returns a refusal for
// any other node inside a flow.
func (d *decider) callToRepair(node nodeIndex) (call nodeIndex, isNeeded bool, err error) {
	call, loaded := d.enclosingCall(node)
	batch := &d.nodes[call]
	if !loaded || !batch.Call {
		return call, false, nil
	}
	switch parents, loaded := d.edgesIn(node); {
	case !loaded:
	case call == node || len(parents) == 0:
		err = refused("%s is inside %s, which may have acted on its outcome; rerun the flow, or retry the flow from one of its calls", label(&d.nodes[node]), label(&Node{ID: batch.Batch, Flow: true}))
	case slices.Contains(d.repairs, batch.ID):
	case batch.State != Ended && !batch.isDetached():
		err = refused("%s is inside %s, and %s is still waiting for that batch; rerun it when that batch has finished", label(&d.nodes[node]), label(batch), label(&Node{ID: batch.Batch, Flow: true}))
	default:
		isNeeded = true
	}
	return call, isNeeded, err
}

// isChangedByRerun reports whether a rerun resets a node that it reaches. The others only go on waiting, or stay out.
func (n *Node) isChangedByRerun() bool { return n.State != Blocked && !n.isEndedLeftOutLeaf() }

// rerunNode applies a rerun to one of the nodes that it reaches.
func (d *decider) rerunNode(node nodeIndex) {
	n := &d.nodes[node]
	switch {
	case n.ID == Root: // it has nothing to wait for
		d.reopenBatch(Root)
		d.enqueue(node)
	case n.isChangedByRerun():
		d.restart(node)
	case n.Queued:
		d.scheduleRecount(node)
	}
	if !n.IsBatch && !n.Wait && !n.LeftOut {
		d.edit(node)
		d.marks[node] |= markRerun
	}
}
