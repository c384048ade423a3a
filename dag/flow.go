package dag

// A flow is a job that holds nodes of its own: its calls. To the batch around it, it is one job.
// Its Total counts the calls that have not ended, and it never ends before they have.

// AnyCall, in Node.Awaits, is the end of whichever call comes first.
const AnyCall ID = -1

// call adds the nodes of a flow's calls, or more nodes to a batch that the flow is filling.
// If the flow has been cancelled, so are those that do not clean up.
func (d *decider) call(i int, e *Event) error {
	f, ok := d.find(e.Flow)
	b, found := d.find(e.Node)
	if !ok || !found {
		return nil
	}
	if err := d.runningFlow(f); err != nil {
		return err
	}
	if b != f {
		c, ok := d.callAround(b)
		switch n := &d.nodes[c]; {
		case !ok:
			return nil
		case !d.nodes[b].IsBatch || n.Batch != e.Flow || !n.Filling:
			return refused("%s is not a batch that %s is filling", noun(&d.nodes[b]), noun(&d.nodes[f]))
		case n.Cancelled || d.nodes[b].Cancelled:
			d.dropped = append(d.dropped, i)
			return nil
		}
	}
	first := len(d.nodes)
	if err := d.grow(b, e); err != nil || b != f {
		return err
	}
	for s := int32(first); int(s) < len(d.nodes); s++ {
		if flow, n := &d.nodes[f], &d.nodes[s]; n.Call && (flow.Cancelled || flow.Stopping && !n.Cleanup) {
			d.bringDown(s, flow.Cancelled)
		}
	}
	return nil
}

// runningFlow refuses what only a round of a flow can ask for.
func (d *decider) runningFlow(s int32) error {
	switch n := &d.nodes[s]; {
	case !n.Flow:
		return invalid("%s is not a flow", noun(n))
	case n.State != Released || n.Parked:
		return refused("%s is not running", noun(n))
	}
	return nil
}

// callAround returns the nearest call that is or holds a node, or else the root.
func (d *decider) callAround(s int32) (int32, bool) {
	for !d.nodes[s].Call && d.nodes[s].Batch != NoBatch {
		b, ok := d.find(d.nodes[s].Batch)
		if !ok {
			return s, false
		}
		s = b
	}
	return s, true
}

// filled lets a batch start that its flow has filled.
func (d *decider) filled(e *Event) {
	if s, ok := d.find(e.Node); ok && d.nodes[s].Filling && !d.nodes[s].Cancelled {
		d.touch(s).Filling = false
		d.push(s)
	}
}

// use marks calls on whose outcome their flow has acted.
func (d *decider) use(e *Event) error {
	for _, id := range e.Members {
		s, ok := d.find(id)
		switch {
		case !ok:
		case d.nodes[s].Batch != e.Node || !d.nodes[s].Call:
			return invalid("%s is not a call of flow %d", noun(&d.nodes[s]), e.Node)
		case !d.nodes[s].Used:
			d.touch(s).Used = true
		}
	}
	return nil
}

// park ends a round. The flow waits, unless what it would wait for has happened.
func (d *decider) park(e *Event) error {
	s, ok := d.find(e.Node)
	if !ok {
		return nil
	}
	if err := d.runningFlow(s); err != nil {
		return err
	}
	awaits, happened := ID(0), e.Force
	for _, id := range e.Members {
		if id == AnyCall {
			awaits, happened = AnyCall, happened || d.nodes[s].Total == 0
			continue
		}
		m, ok := d.find(id)
		if !ok {
			continue
		}
		if d.nodes[m].Batch != e.Node {
			return invalid("%s is not a call of flow %d", noun(&d.nodes[m]), e.Node)
		}
		happened = happened || d.nodes[m].State == Ended
		if awaits == 0 {
			awaits = id
		} else {
			awaits = AnyCall
		}
	}
	n := d.touch(s)
	n.Running, n.Parked, n.Awaits = false, true, awaits
	if n.Cancelled { // it only waits for all of its calls to end
		n.Awaits = 0
		d.push(s)
	} else if happened {
		d.wake(s)
	}
	return nil
}

// wake makes a flow due for its next round, if it is not in one.
func (d *decider) wake(s int32) {
	if n := &d.nodes[s]; !n.Flow || n.State != Released || n.Running || n.Cancelled {
		return
	}
	n := d.touch(s)
	n.Parked, n.Awaits = false, 0
	d.marks[s] |= markWoken
}

// callEnded counts the end of a call in its flow.
func (d *decider) callEnded(f int32, call ID) {
	n := d.touch(f)
	n.Total--
	switch {
	case n.Cancelled:
		d.push(f)
	case n.Parked && (n.Awaits == call || n.Awaits == AnyCall):
		d.wake(f)
	}
}

// stopFlow cancels the calls of a flow that has begun. The flow then gets a round to undo its
// work. With force it gets none, and ends when its calls have.
func (d *decider) stopFlow(s int32, force bool) {
	if n := &d.nodes[s]; n.Cancelled || n.Stopping && !force {
		return
	}
	n := d.touch(s)
	switch {
	case !force:
		n.Stopping = true
		d.wake(s)
	case n.Running:
		n.Cancelled = true
		d.marks[s] |= markTold
	default:
		n.Cancelled, n.Parked, n.Awaits = true, true, 0
		d.marks[s] &^= markWoken
		d.push(s)
	}
	stored, appended := d.membersOf(s)
	for _, list := range [...][]ID{stored, appended} {
		for _, id := range list {
			if m, ok := d.find(id); ok {
				d.bringDownMember(m, force)
			}
		}
	}
}

// settled refuses to take back an outcome on which a flow may have acted: that of a call, or of a
// node in a call that has ended. It is allowed if the flow has ended because of that failure.
// The refusal is about the outermost such flow, since that one would refuse any advice about the others.
func (d *decider) settled(s int32) (refusal error) {
	for at := s; ; {
		c, ok := d.callAround(at)
		if !ok || !d.nodes[c].Call || c != s && d.nodes[c].State != Ended {
			return refusal
		}
		at, ok = d.find(d.nodes[c].Batch)
		if !ok {
			return refusal
		}
		call, flow := &d.nodes[c], &d.nodes[at]
		beforeAdvice := ";"
		if call.Outcome != Succeeded && (call.Flow || d.nodes[s].Flow) {
			beforeAdvice = "; if it has a mark, undo its work by hand and then dismiss the mark; otherwise"
		}
		switch {
		case flow.State != Ended:
			refusal = refused("%s is a call of %s, which is still running and may have acted on its outcome%s cancel the flow, or wait until it ends",
				noun(call), noun(flow), beforeAdvice)
		case call.Used || flow.Outcome&(Failed|Cancelled) == 0 || !flow.Released || call.Outcome == Succeeded:
			refusal = &GoneOnError{Call: call.ID, Flow: flow.ID, Fact: noun(call) + " is a call of " + noun(flow) + ", which has gone on after it" + beforeAdvice}
		}
	}
}

// reopenCalls takes back the failed and cancelled calls of the flows that a retry has reset,
// except those on which they have acted.
func (d *decider) reopenCalls() {
	for len(d.flows) > 0 {
		f := d.flows[len(d.flows)-1]
		d.flows = d.flows[:len(d.flows)-1]
		if n := &d.nodes[f]; n.State != Released || !n.Begun || n.Running {
			continue
		}
		stored, _ := d.troubledOf(f)
		for _, id := range stored {
			m, ok := d.find(id)
			if !ok {
				continue
			}
			switch n := &d.nodes[m]; {
			case n.Used || n.Filling || n.State != Ended || n.Outcome&(Failed|Cancelled) == 0:
			case n.IsBatch:
				d.resetTroubled(m)
			default:
				d.reset(m, false)
			}
		}
		d.unskipPassed()
		d.closeOver()
	}
}
