package dag

// leaveOut marks a job, so that it never starts again.
func (d *decider) leaveOut(id ID) error {
	s, ok := d.find(id)
	if !ok {
		return nil
	}
	n := &d.nodes[s]
	if n.IsBatch || n.Wait || n.Flow || n.Call {
		return invalid("node %d is a batch, a wait, a flow or a call of a flow; only plain jobs can be left out", id)
	}
	if n.Outcome == Skipped && n.Released {
		return nil // it was dropped, or left out before
	}
	d.touch(s).LeftOut = true
	switch {
	case n.Running:
		d.bringDown(s, false)
	case n.State != Ended:
		d.push(s)
	case n.Outcome&(Failed|Cancelled) != 0 && d.undecided(s):
		d.reset(s, false)
		d.closeOver()
	}
	return nil
}

// undecided reports whether nothing has been given up because a job failed or was cancelled. Only then is that
// outcome taken back: leaving somebody out must not start work that was skipped.
func (d *decider) undecided(s int32) bool {
	job := &d.nodes[s]
	if d.enclosed(s) != nil || job.HasChildren && !job.holds(Succeeded) {
		return false
	}
	b, ok := d.find(job.Batch)
	if ok && d.nodes[b].holds(Succeeded) {
		b, ok = d.find(d.nodes[b].Batch)
	}
	return ok && d.nodes[b].State != Ended
}

// mustPass reports whether a job that was left out is to end now. One with children waits for its turn, or they would
// start too early.
func (n *Node) mustPass() bool {
	if !n.LeftOut || n.IsBatch || n.State == Ended || n.Running {
		return false
	}
	return n.Released || !n.HasChildren
}

// pass ends a job that was left out. It counts as released, so that no retry takes the skip back.
func (d *decider) pass(s int32) {
	d.touch(s).Released = true
	d.marks[s] &^= markReleased
	if d.nodes[s].Join > 0 {
		d.outrun(s)
	}
	d.endByRule(s, Skipped)
}

// passed reports whether a job was skipped only because it was left out.
func (n *Node) passed() bool {
	return n.LeftOut && !n.IsBatch && n.Released && n.Outcome == Skipped
}

// staysOut reports whether a retry with downstream leaves a job as it has ended.
func (n *Node) staysOut() bool {
	return n.LeftOut && !n.IsBatch && !n.HasChildren && n.Outcome&(Succeeded|Skipped) != 0
}

// ForEdges is the outcome that the edges out of an ended node see. A job that was left out lets its children go on
// as if it had succeeded.
func (n *Node) ForEdges() Outcome {
	if n.passed() {
		return Succeeded
	}
	return n.Outcome
}
