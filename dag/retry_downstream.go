package dag

// resetDownstream blocks every released node again that may have started because of a node in
// d.reopened. It returns a refusal if one of them is still running or being started.
func (d *decider) resetDownstream() error {
	downstream := d.downstreamNodes()
	for _, node := range downstream {
		if !d.nodes[node].restartsWithDownstream() {
			continue
		}
		if err := d.checkCanRestart(node); err != nil {
			return err
		}
	}
	if faulty(faultDownstreamNotReset) {
		return nil
	}
	for _, node := range downstream {
		n := &d.nodes[node]
		if n.State == Blocked && n.Queued {
			d.scheduleRecount(node) // its batch may be blocked again
		}
		if !n.restartsWithDownstream() {
			continue
		}
		if d.hasMark(node, markReset) {
			n.Life-- // it was reset before, and the second reset must not count as a further life
		}
		d.resetToBlocked(node)
		n.Cancelled = false
	}
	return nil
}

// restartsWithDownstream reports whether a retry with downstream resets a node that it reaches.
func (n *Node) restartsWithDownstream() bool {
	return n.Released && !n.isEndedLeftOutLeaf()
}

// checkCanRestart returns a refusal if a retry with downstream cannot reset a released node now.
func (d *decider) checkCanRestart(node nodeIndex) error {
	n := &d.nodes[node]
	runsOnWorker := !n.IsBatch && !n.Wait
	switch {
	case runsOnWorker && n.State != Ended && !d.hasMark(node, markReset):
		return refused("%s has not ended; a retry with downstream would start it again", label(n))
	case n.Cascade == CascadeStart:
		return refused("%s is being started; a retry with downstream would start it again", label(n))
	}
	return d.checkNotInCancelledBatch(node)
}

// downstreamNodes returns the nodes whose start can be reached from the end of a node in d.reopened.
// An end leads to the starts of the node's children, and to the end of its batch.
// A start leads to the node's own end, and to the starts of its members.
func (d *decider) downstreamNodes() []nodeIndex {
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
		if node, loaded := d.require(id); loaded && !d.hasMark(node, markStartReached) {
			d.marks[node] |= markStartReached
			pending = append(pending, visit{node: node, isStart: true})
		}
	}
	for _, node := range d.reopened {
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
				for id := range concat(d.membersOf(v.node)) {
					reachStart(id)
				}
			}
			continue
		}
		for edge := range concat(d.edgesOut(v.node)) {
			reachStart(edge.Child)
		}
		if n.Batch != NoBatch && n.Batch != Root {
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
