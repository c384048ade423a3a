package dag

import "slices"

// A repair retries failures in a batch of a flow that may already have acted on the outcome of that batch. The flow keeps
// that outcome as Node.Answer. The batch is then detached: it keeps the run open, but not the flow or what surrounds it.

func (n *Node) isDetached() bool { return n.Answer != None }

// detach begins or extends the repair of a batch that is a call. It returns a refusal if a flow around it is stopping.
func (d *decider) detach(call nodeIndex) error {
	for id := d.nodes[call].Batch; id != NoBatch; {
		outer, loaded := d.require(id)
		if !loaded {
			return nil
		}
		if n := &d.nodes[outer]; n.Stopping && n.State != Ended {
			return refused("%s is stopping, so its batches cannot be repaired", label(n))
		}
		id = d.nodes[outer].Batch
	}
	c := d.edit(call)
	if !c.isDetached() {
		c.Answer = c.Outcome
	}
	if !slices.Contains(d.repairs, c.ID) {
		d.repairs = append(d.repairs, c.ID)
	}
	return nil
}

// attach makes a repaired batch an ordinary call again. If the batch has not ended, its flow waits for it.
func (d *decider) attach(call nodeIndex) {
	flow, loaded := d.require(d.nodes[call].Batch)
	if !loaded || !d.nodes[call].isDetached() {
		return
	}
	d.edit(call).Answer = None
	if d.nodes[call].State != Ended {
		d.countRepair(-1)
		d.countReopenedCall(flow, d.nodes[call].ID)
	}
}

func (d *decider) applyAttach(e *Event) {
	for _, id := range e.Members {
		if call, loaded := d.require(id); loaded {
			d.attach(call)
		}
	}
}

// countRepair counts a detached batch in the root that is reopened if delta is 1, or that ends if it is -1.
func (d *decider) countRepair(delta int32) {
	if root, loaded := d.require(Root); loaded {
		d.edit(root).NumRepairs += delta
		d.enqueue(root)
	}
}

// repairsIn returns the detached batches inside a node that have not ended.
func (d *decider) repairsIn(node nodeIndex) (batches []ID) {
	if !d.nodes[node].IsBatch && !d.nodes[node].Flow {
		return nil
	}
	root, loaded := d.require(Root)
	if !loaded || d.nodes[root].NumRepairs == 0 {
		return nil
	}
	if !d.region.hasRepairs {
		d.missing.Repairs = true
	}
	for id := range concat(d.region.repairs, d.repairs) {
		batch, loaded := d.require(id)
		if !loaded || batch == node || d.nodes[batch].State == Ended || !d.nodes[batch].isDetached() {
			continue
		}
		if inside, _ := d.isInside(batch, d.nodes[node].ID); inside {
			batches = append(batches, id)
		}
	}
	return batches
}

// cancelRepairsIn cancels the repairs inside a node. No cascade would reach them, since their flows may have ended.
func (d *decider) cancelRepairsIn(node nodeIndex, force bool) {
	for _, id := range d.repairsIn(node) {
		batch, _ := d.require(id)
		d.cancelTree(batch, force)
	}
}

func (d *decider) applyStopRepairs(e *Event) {
	flow, loaded := d.require(e.Node)
	if !loaded {
		return
	}
	for _, id := range d.repairsIn(flow) {
		if batch, _ := d.require(id); !d.nodes[batch].Cancelled {
			d.edit(batch).Cancelled = true
			d.startCascade(batch, CascadeCancel)
		}
	}
}

// OnlyAwaitsRepairs reports whether n is a root whose members have all ended, and that only repairs keep open.
func (n *Node) OnlyAwaitsRepairs() bool { return n.NumRepairs > 0 && n.openMembers() == 0 }
