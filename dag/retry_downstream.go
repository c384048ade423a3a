package dag

import "slices"

// resetDownstream blocks every released node again that may have started because of a node in
// d.reopened. It returns a refusal if one of them is still running or being started.
func (d *decider) resetDownstream() error {
	downstream := d.downstreamNodes(nil, slices.Concat(d.reopened, d.retriedLater), Root)
	for _, node := range downstream {
		if !d.nodes[node].restartsWithDownstream() {
			continue
		}
		if err := d.checkCanRestart(node, "a retry with downstream"); err != nil {
			return err
		}
		if err := d.checkNotInCancelledBatch(node); err != nil {
			return err
		}
		if d.hasMark(node, markResetsLater) && d.nodes[node].Cancelled { // its members would object
			return refused("%s was cancelled; retry it instead", label(&d.nodes[node]))
		}
	}
	for _, node := range downstream {
		n := &d.nodes[node]
		if n.State == Blocked && n.Queued {
			d.scheduleRecount(node) // its batch may be blocked again
		}
		if n.restartsWithDownstream() {
			d.restartMembersLater(node, withOldKeys)
			d.restart(node)
		}
	}
	return nil
}

// restart lets a node wait for its parents again, and takes back its cancel.
func (d *decider) restart(node nodeIndex) {
	n := &d.nodes[node]
	if d.hasMark(node, markReset) {
		n.Life-- // it was reset before, and the second reset must not count as a further life
	}
	d.resetToBlocked(node)
	n.Cancelled = false
}

// restartsWithDownstream reports whether a retry with downstream resets a node that it reaches.
func (n *Node) restartsWithDownstream() bool {
	return n.Released && !n.isEndedLeftOutLeaf()
}

// checkCanRestart returns a refusal if a node is under way, or if independent members of it are. command names
// what would restart it.
func (d *decider) checkCanRestart(node nodeIndex, command string) error {
	n := &d.nodes[node]
	switch {
	case n.isUnderWay() && !d.hasMark(node, markReset):
		return refused("%s has not finished, and %s would start it again; wait until it finishes, or cancel it", label(n), command)
	case n.Cascade == CascadeStart:
		return refused("%s is being started, and %s would start it again; wait until it finishes, or cancel it", label(n), command)
	case n.Released && d.hasMark(node, markResetsLater) && d.countIndependent(node, n.openMembers(), (*Node).isOpen) > 0:
		return refused("%s has jobs that have not finished, and %s would start them again; wait until they finish, or cancel them", label(n), command)
	}
	return nil
}

func (n *Node) isOpen() bool { return n.State != Ended }

// isUnderWay reports whether n is a job that a worker runs, or may run at any moment.
func (n *Node) isUnderWay() bool { return !n.IsBatch && !n.Wait && n.State == Released }

// downstreamNodes returns the nodes whose start can be reached from the starts of some nodes and the ends of others.
// An end leads to the starts of the node's children, and to the end of its batch.
// A start leads to the node's own end, and to the starts of its members.
// It does not leave the batch within. It omits replaced nodes, and the independent members of the batches that it gives markResetsLater.
func (d *decider) downstreamNodes(fromStarts, fromEnds []nodeIndex, within ID) []nodeIndex {
	type visit struct {
		node    nodeIndex
		isStart bool
	}
	var pending []visit
	var starts, ends []nodeIndex
	reachEnd := func(node nodeIndex) {
		if !d.hasMark(node, markEndReached) {
			d.marks[node] |= markEndReached
			ends = append(ends, node)
			pending = append(pending, visit{node: node})
		}
	}
	reachStart := func(id ID) {
		if node, loaded := d.require(id); loaded && !d.hasMark(node, markStartReached) && !d.nodes[node].Replaced {
			d.marks[node] |= markStartReached
			pending = append(pending, visit{node: node, isStart: true})
		}
	}
	for _, node := range fromStarts {
		reachStart(d.nodes[node].ID)
	}
	for _, node := range fromEnds {
		reachEnd(node)
	}
	for len(pending) > 0 {
		v := pending[len(pending)-1]
		pending = pending[:len(pending)-1]
		n := &d.nodes[v.node]
		if v.isStart {
			starts = append(starts, v.node)
			reachEnd(v.node)
			if n.IsBatch {
				for id := range d.membersToRestart(v.node) {
					reachStart(id)
				}
			}
			continue
		}
		if n.ID == within {
			continue
		}
		for edge := range concat(d.edgesOut(v.node)) {
			if child, loaded := d.require(edge.Child); loaded && d.liesInside(child, within) {
				reachStart(edge.Child)
			}
		}
		if n.Batch != NoBatch && n.Batch != Root && !n.isDetached() {
			if batch, loaded := d.require(n.Batch); loaded {
				reachEnd(batch)
			}
		}
	}
	for _, node := range ends { // ends includes all of starts
		d.marks[node] &^= markStartReached | markEndReached
	}
	return starts
}
