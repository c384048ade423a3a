package dag

// A flow is a job that holds nodes of its own: its calls. To the batch around it, it is one job.
// Its Total counts the calls that have not ended, and it never ends before they have.

// AnyCall, in Node.Awaits, is the end of whichever call comes first.
const AnyCall ID = -1

// applyCall adds the nodes of a flow's calls, or more nodes to a batch that the flow is filling.
func (d *decider) applyCall(eventIndex int, e *Event) error {
	flow, flowLoaded := d.require(e.Flow)
	target, targetLoaded := d.require(e.Node)
	if !flowLoaded || !targetLoaded {
		return nil
	}
	if err := checkFlowIsInRound(&d.nodes[flow]); err != nil {
		return err
	}
	if target != flow {
		return d.fillBatch(flow, target, eventIndex, e)
	}
	firstNew := nodeIndex(len(d.nodes))
	if err := d.addGraph(flow, e); err != nil {
		return err
	}
	// A call that comes after a cancel is added and cancelled at once, so that the next round
	// finds an answer for it. Only a cancel with force also reaches the calls that clean up.
	f := &d.nodes[flow]
	for node := firstNew; int(node) < len(d.nodes); node++ {
		n := &d.nodes[node]
		force := f.Cancelled
		if n.Call && (force || f.Stopping && !n.Cleanup) {
			d.cancelTree(node, force)
		}
	}
	return nil
}

// fillBatch adds the nodes of a Call event to a batch that a flow is filling, or to a batch inside
// that one. If it has been cancelled meanwhile, the event is dropped.
func (d *decider) fillBatch(flow, batch nodeIndex, eventIndex int, e *Event) error {
	call, loaded := d.enclosingCall(batch)
	if !loaded {
		return nil
	}
	c := &d.nodes[call]
	b := &d.nodes[batch]
	if !b.IsBatch || c.Batch != e.Flow || !c.Filling {
		return refused("cannot add jobs to %s: %s can only add jobs to its own batches, while it is still filling them", label(b), label(&d.nodes[flow]))
	}
	if c.Cancelled || b.Cancelled {
		d.droppedEvents = append(d.droppedEvents, eventIndex)
		return nil
	}
	return d.addGraph(batch, e)
}

// checkFlowIsInRound returns an error unless n is a flow that is released and not parked.
func checkFlowIsInRound(n *Node) error {
	switch {
	case !n.Flow:
		return invalid("%s is not a flow", label(n))
	case n.State != Released || n.Parked || n.Queued:
		return refused("%s is not running", label(n))
	}
	return nil
}

// enclosingCall returns the nearest call that is or holds a node. If there is none, it returns the root.
func (d *decider) enclosingCall(node nodeIndex) (call nodeIndex, loaded bool) {
	for !d.nodes[node].Call && d.nodes[node].Batch != NoBatch {
		batch, loaded := d.require(d.nodes[node].Batch)
		if !loaded {
			return node, false
		}
		node = batch
	}
	return node, true
}

// applyFilled lets a batch start, now that its flow has added all of its members.
func (d *decider) applyFilled(e *Event) {
	batch, loaded := d.require(e.Node)
	if loaded && d.nodes[batch].Filling && !d.nodes[batch].Cancelled {
		d.edit(batch).Filling = false
		d.enqueue(batch)
	}
}

// applyUse marks the calls on whose outcome a flow has acted.
func (d *decider) applyUse(e *Event) error {
	for _, id := range e.Members {
		call, loaded := d.require(id)
		if !loaded {
			continue
		}
		c := &d.nodes[call]
		if c.Batch != e.Node || !c.Call {
			return invalid("%s is not a call of flow %d", label(c), e.Node)
		}
		if !c.Used {
			d.edit(call).Used = true
		}
	}
	return nil
}

// applyPark ends a round. The flow then waits, unless a call that it would wait for has already ended.
func (d *decider) applyPark(e *Event) error {
	flow, loaded := d.require(e.Node)
	if !loaded {
		return nil
	}
	if err := checkFlowIsInRound(&d.nodes[flow]); err != nil {
		return err
	}
	awaits, alreadyEnded, err := d.awaitedCall(flow, e.Members)
	if err != nil {
		return err
	}
	f := d.edit(flow)
	f.Running = false
	f.Parked = true
	if f.Cancelled { // it gets no further round, and only waits for all of its calls to end
		f.Awaits = 0
		d.enqueue(flow)
		return nil
	}
	f.Awaits = awaits
	if alreadyEnded || e.Force {
		d.wakeFlow(flow)
	}
	return nil
}

// awaitedCall returns the value of Node.Awaits for a flow that waits for one of the calls, and
// whether one of them has already ended. Several calls become AnyCall: a round too many does no harm.
func (d *decider) awaitedCall(flow nodeIndex, calls []ID) (awaits ID, alreadyEnded bool, err error) {
	f := &d.nodes[flow]
	for _, id := range calls {
		if id == AnyCall {
			awaits = AnyCall
			alreadyEnded = alreadyEnded || f.Total == 0
			continue
		}
		call, loaded := d.require(id)
		if !loaded {
			continue
		}
		c := &d.nodes[call]
		if c.Batch != f.ID {
			return 0, false, invalid("%s is not a call of flow %d", label(c), f.ID)
		}
		alreadyEnded = alreadyEnded || c.State == Ended || c.isDetached()
		if awaits == 0 {
			awaits = id
		} else {
			awaits = AnyCall
		}
	}
	return awaits, alreadyEnded, nil
}

func (d *decider) applyWake(e *Event) {
	if flow, loaded := d.require(e.Node); loaded && (e.Force || d.nodes[flow].Parked) {
		d.wakeFlow(flow)
	}
}

// wakeFlow makes a flow due for its next round, unless it is in one, waits for a place or was cancelled with force.
func (d *decider) wakeFlow(flow nodeIndex) {
	if n := &d.nodes[flow]; !n.Flow || n.State != Released || n.Running || n.Queued || n.Cancelled {
		return
	}
	f := d.edit(flow)
	f.Parked = false
	f.Awaits = 0
	d.marks[flow] |= markWoken
}

// countEndOfCall counts the end of a call in its flow, and wakes the flow if it waits for that call.
func (d *decider) countEndOfCall(flow nodeIndex, call ID) {
	f := d.edit(flow)
	f.Total--
	switch {
	case f.Cancelled:
		d.enqueue(flow) // it ends with its last call
	case f.Parked && (f.Awaits == call || f.Awaits == AnyCall):
		d.wakeFlow(flow)
	}
}

// beginCancelOfFlow puts the calls of a flow that has begun on the stack of cancelTree. The flow then
// gets a round to undo its work. With force it gets none, and ends when its calls have.
func (d *decider) beginCancelOfFlow(flow nodeIndex, force bool) {
	if n := &d.nodes[flow]; n.Cancelled || n.Stopping && !force {
		return
	}
	f := d.edit(flow)
	switch {
	case !force:
		f.Stopping = true
		d.wakeFlow(flow)
	case f.Running:
		f.Cancelled = true
		d.marks[flow] |= markCancelRequest
	default:
		f.Cancelled = true
		f.Parked = true
		f.Awaits = 0
		d.marks[flow] &^= markWoken
		d.enqueue(flow)
	}
	d.stackMembersForCancel(flow, force)
}
