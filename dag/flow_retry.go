package dag

import (
	"cmp"
)

// withoutRepair is the argument mayRepair for an event that never repairs.
const withoutRepair = false

// checkFlowsOrRepair refuses to take back an outcome on which a flow may have acted: that of a call, or of a node in
// a call that has ended. It allows it if the flow has ended because of that failure. With mayRepair, it does not
// refuse if a batch of a flow is or holds the node, but detaches that batch.
//
// The refusal is about the outermost flow that objects, since that flow would also refuse what a
// refusal about an inner one advises.
func (d *decider) checkFlowsOrRepair(node nodeIndex, mayRepair bool) error {
	var refusal error
	var repairable *nodeIndex // the outermost batch so far inside which no flow objects
	for inner := node; ; {
		call, loaded := d.enclosingCall(inner)
		if !loaded || !d.nodes[call].Call {
			return refusal
		}
		c := &d.nodes[call]
		canRepair := mayRepair && c.IsBatch && !c.Filling
		if c.State != Ended && !c.isDetached() && (call != node || canRepair && !c.Cancelled) {
			return refusal // no flow has seen an outcome that depends on the node
		}
		flow, loaded := d.require(c.Batch)
		if !loaded {
			return refusal
		}
		if canRepair && refusal == nil && (c.State == Ended || c.isDetached()) {
			repairable = &call
		}
		if err := checkFlowHasNotActed(&d.nodes[flow], c, &d.nodes[node]); err != nil {
			if repairable != nil {
				return d.detach(*repairable)
			}
			refusal = err
			if slot := d.slotOf(flow); slot != nil && d.hasMark(flow, markReset) { // only this retry has made the flow run
				refusal = cmp.Or(checkFlowHasNotActed(&slot.node, c, &d.nodes[node]), err)
			}
		}
		inner = flow
	}
}

// checkFlowHasNotActed returns a refusal unless a flow has ended because of the failure or cancel
// of this call. retried is the node that the command names: the call, or a node inside it.
func checkFlowHasNotActed(flow, call, retried *Node) error {
	beforeAdvice := ";"
	if call.Outcome != Succeeded && (call.Flow || retried.Flow) {
		beforeAdvice = "; if the call has incomplete compensation, undo its work manually and then dismiss its compensation status with \"heddle dismiss-mark\"; otherwise"
	}
	if flow.State != Ended {
		return refused("%s is a call of %s, which is still running and may have acted on that call's outcome%s cancel the flow, or wait until it finishes",
			label(call), label(flow), beforeAdvice)
	}
	endedByThisCall := flow.failedOrCancelled() && flow.Released && !call.Used && call.Outcome != Succeeded && !call.isDetached()
	if !endedByThisCall {
		fact := label(call) + " is a call of " + label(flow) + ", which has already continued past that call" + beforeAdvice
		return &GoneOnError{Call: call.ID, Flow: flow.ID, Fact: fact}
	}
	return nil
}

// allStartOver is the argument of updateCallsOfResetFlows for a rerun.
const allStartOver = true

// updateCallsOfResetFlows completes the reset of flows. Those that start over, or wait for their parents again,
// are to forget their calls, so their repairs are cancelled. The others get their failed calls back.
func (d *decider) updateCallsOfResetFlows(startOver bool) {
	for _, flow := range d.resetFlows {
		if startOver || !d.nodes[flow].Released {
			d.cancelRepairsIn(flow, withoutForce)
		}
	}
	if !startOver {
		d.reopenCalls()
	}
}

// reopenCalls takes back the failed and cancelled calls of the flows that a retry has reset,
// except those on which they have acted.
func (d *decider) reopenCalls() {
	for len(d.resetFlows) > 0 {
		flow := pop(&d.resetFlows)
		if f := &d.nodes[flow]; f.State != Released || !f.Begun || f.Running {
			continue // it waits for its parents again, has no calls, or is being dismissed
		}
		calls, _ := d.retryCandidatesOf(flow)
		for id := range concat(calls, d.repairsIn(flow)) {
			call, loaded := d.require(id)
			if !loaded {
				continue
			}
			c := &d.nodes[call]
			if c.Used || c.Filling || c.Batch != d.nodes[flow].ID || d.isExcepted(c) {
				continue
			}
			hasFailed := c.failedOrCancelled()
			if c.isDetached() {
				if c.Answer&(Failed|Cancelled) == 0 {
					continue
				}
				hasFailed = c.Outcome != Succeeded
				d.attach(call)
			}
			switch {
			case !hasFailed:
			case c.IsBatch:
				d.resetFailuresIn(call, &Event{})
			default:
				d.reset(call)
			}
		}
		d.unskipPending()
		d.reopenDependents()
	}
}

// countReopenedCall makes a flow wait for a call again, and lets membersOf find that call.
func (d *decider) countReopenedCall(flow nodeIndex, call ID) {
	f := d.edit(flow)
	f.Total++
	if d.reopenedCalls == nil {
		d.reopenedCalls = map[ID][]ID{}
	}
	d.reopenedCalls[f.ID] = append(d.reopenedCalls[f.ID], call)
}
