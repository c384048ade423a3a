package dag

// applyDrop skips the jobs and waits that are no longer wanted. It ends all of them before
// anything settles, so that none of them releases another.
func (d *decider) applyDrop(e *Event) {
	var dropped []nodeIndex
	for _, id := range e.Members {
		node, loaded := d.require(id)
		if !loaded {
			continue
		}
		n := &d.nodes[node]
		isDone := n.Outcome == Succeeded || n.SelfSkipped
		if n.IsBatch || n.Running || isDone || d.checkNotInCancelledBatch(node) != nil {
			continue
		}
		if n.LeftOut && !n.skippedAsLeftOut() {
			d.edit(node).LeftOut = false // or its edges would take the skip for a success
		}
		dropped = append(dropped, node)
		if n.State == Ended && n.Outcome != Skipped {
			d.reset(node)
		}
	}
	d.reopenDependents()
	for _, node := range dropped {
		if d.nodes[node].State != Ended {
			d.marks[node] &^= markReleased
			d.endByRule(node, Skipped)
		}
		if !d.nodes[node].Released {
			d.edit(node).Released = true // or a retry of its parent would take the skip back
		}
	}
}

// skippedByDrop reports whether a node was skipped by a Drop event.
func (n *Node) skippedByDrop() bool {
	return n.SkippedWithoutRunning() && n.Released && !n.IsBatch && !n.LeftOut
}
