package dag

import "slices"

// The values of the argument newKeys.
const (
	withOldKeys = false
	withNewKeys = true
)

// applyRerun repeats the event's Node and Members, with everything inside and after them. Unlike a retry with downstream,
// it begins at their starts, and takes back the cancels of all that it reaches.
func (d *decider) applyRerun(e *Event) error {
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
	affected := d.withoutMembersRestartedLater(d.downstreamNodes(starts, nil), starts)
	for _, node := range affected {
		if err := d.checkCanRestart(node, "a rerun"); err != nil {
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

// replacedByRerun returns the nodes that a rerun drops, or a refusal if one of them is under way.
func (d *decider) replacedByRerun(e *Event) (replaced []nodeIndex, err error) {
	for _, id := range e.Replaced {
		node, loaded := d.require(id)
		if !loaded {
			continue
		}
		if n := &d.nodes[node]; n.isUnderWay() {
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
	case !n.Released && n.Outcome == Cancelled:
		return refused("%s was cancelled before it started; retry it instead", label(n))
	case !n.Released:
		return refused("%s was skipped, so there is nothing to repeat; rerun or retry its dependencies instead", label(n))
	}
	return d.checkNotAwaitingRestart(node)
}

// repairEnclosingCall makes the rerun of a continuation inside a flow's batch a repair of that batch. A retry there may have
// left the continuation out of date, and the only other way to repeat it is to repeat the whole batch.
// It returns a refusal for any other node inside a flow.
func (d *decider) repairEnclosingCall(node nodeIndex) error {
	call, loaded := d.enclosingCall(node)
	batch := &d.nodes[call]
	if !loaded || !batch.Call {
		return nil
	}
	parents, loaded := d.edgesIn(node)
	switch {
	case !loaded:
		return nil
	case call == node || len(parents) == 0:
		return refused("%s is inside flow %d, which may have acted on its outcome; rerun the flow, or retry the flow from one of its calls", label(&d.nodes[node]), batch.Batch)
	case slices.Contains(d.repairs, batch.ID):
		return nil
	case batch.State != Ended && !batch.isDetached():
		return refused("%s is inside %s, and flow %d is still waiting for that batch; rerun it when that batch has finished", label(&d.nodes[node]), label(batch), batch.Batch)
	}
	return d.detach(call)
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
