package dag

// applyLeaveOut marks a job, so that it never starts again.
func (d *decider) applyLeaveOut(e *Event) error {
	job, loaded := d.require(e.Node)
	if !loaded {
		return nil
	}
	n := &d.nodes[job]
	if n.IsBatch || n.Wait || n.Flow || n.Call {
		return invalid("node %d is a batch, a wait node, a flow or a call made by a flow; only plain jobs can be excluded with leave-out", e.Node)
	}
	if n.SkippedWithoutRunning() && n.Released {
		return nil // it was dropped, or left out before
	}
	d.edit(job).LeftOut = true
	switch {
	case n.Running:
		d.cancelTree(job, withoutForce)
	case n.State != Ended:
		d.enqueue(job)
	case n.failedOrCancelled() && d.failureHadNoEffect(job):
		d.reset(job)
		d.reopenDependents()
	}
	return nil
}

// failureHadNoEffect reports whether nothing has been given up because a job failed or was cancelled.
// Only then is that outcome taken back: leaving a job out must not start work that was skipped.
func (d *decider) failureHadNoEffect(job nodeIndex) bool {
	n := &d.nodes[job]
	if d.checkNotInCancelledBatch(job) != nil || n.HasChildren && !n.holdsEdgeOpen(Succeeded) {
		return false
	}
	batch, loaded := d.require(n.Batch)
	if loaded && d.nodes[batch].holdsEdgeOpen(Succeeded) {
		// The batch has failed, but its children still wait. So the batch around it decides.
		batch, loaded = d.require(d.nodes[batch].Batch)
	}
	return loaded && d.nodes[batch].State != Ended
}

// mustSkipAsLeftOut reports whether n is a job that was left out and is to end now. A job with
// children waits until it is released and is not a waiter, or they would start too early.
func (n *Node) mustSkipAsLeftOut() bool {
	if !n.LeftOut || n.IsBatch || n.State == Ended || n.Running {
		return false
	}
	return n.Released && !n.AwaitsUpstream || !n.HasChildren
}

// skipLeftOut ends a job that was left out. It counts as released, so that no retry takes the skip back.
func (d *decider) skipLeftOut(job nodeIndex) {
	d.edit(job).Released = true
	d.marks[job] &^= markReleased
	if d.nodes[job].Join > 0 {
		d.noteRacingParents(job)
	}
	d.endByRule(job, Skipped)
}

// skippedAsLeftOut reports whether a job was skipped only because it was left out.
func (n *Node) skippedAsLeftOut() bool {
	return n.LeftOut && !n.IsBatch && n.Released && n.SkippedWithoutRunning()
}

// isEmptiedByLeaveOut reports whether n is a running batch that has left-out members, and can end.
func (n *Node) isEmptiedByLeaveOut() bool {
	mayGetWork := n.Open && !n.FailedFast || n.Cascade == CascadeResume
	return n.IsBatch && n.LeftOut && n.State == Released && !n.Cancelled && !mayGetWork && !n.isWaitingForMembers()
}

// isEndedLeftOutLeaf reports whether n is a left-out job without children that has succeeded or
// was skipped. A retry with downstream leaves such a job as it is.
func (n *Node) isEndedLeftOutLeaf() bool {
	return n.LeftOut && !n.IsBatch && !n.HasChildren && n.Outcome&(Succeeded|Skipped) != 0
}

// ForEdges returns the outcome that the edges out of an ended node see. A job that was left out
// lets its children go on as if it had succeeded.
func (n *Node) ForEdges() Outcome {
	if n.skippedAsLeftOut() {
		return Succeeded
	}
	return n.Outcome
}
