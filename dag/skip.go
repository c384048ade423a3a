package dag

import "slices"

// A skip gives up one item: its failed job counts as if the handler had skipped it. The item stays undone, so unlike
// another dismissal, a skip must not make the handlers of its failure obsolete.

// maxSkippedTogether bounds the jobs of SelectFailures, because each gets an event of its own.
const maxSkippedTogether = 500

// selectFailures applies a SelectFailures event.
func (d *decider) selectFailures(e *Event) error {
	top, loaded := d.require(e.Node)
	if !loaded {
		return nil
	}
	for batches := []nodeIndex{top}; len(batches) > 0; {
		batch := pop(&batches)
		if len(d.selected)+int(d.nodes[batch].NumFailed) > maxSkippedTogether {
			return refused("%s has more than %d failures; skip them with a search instead", label(&d.nodes[top]), maxSkippedTogether)
		}
		for id := range concat(d.retryCandidatesOf(batch)) {
			switch member, loaded := d.require(id); {
			case !loaded:
			case d.nodes[member].IsBatch:
				batches = append(batches, member)
			case d.nodes[member].Outcome == Failed:
				d.selected = append(d.selected, id)
			}
		}
	}
	if len(d.selected) == 0 {
		return refused("no job in %s has failed; to skip an unfinished job, pause the run, cancel the job, skip it by its own path, and resume the run", label(&d.nodes[top]))
	}
	slices.Sort(d.selected)
	return nil
}

// checkCanSkip returns a refusal unless a failed or cancelled job may be skipped.
func (d *decider) checkCanSkip(job nodeIndex, e *Event) error {
	n := &d.nodes[job]
	call, _ := d.enclosingCall(job)
	switch {
	case n.Producer:
		return refused("%s fills a batch, which would succeed without the missing jobs; retry it instead", label(n))
	case n.Call:
		return refused("%s is a call of a flow, which needs its result; skip the flow, or dismiss the call with a result", label(n))
	case !e.Recheck:
	case n.Stopped:
		return refused("%s was only stopped by its batch, and resumes once the batch's failures are repaired or skipped", label(n))
	case d.nodes[call].Call && d.nodes[call].State == Ended:
		return refused("%s is inside a flow, which would continue without it; to skip it anyway, name it by its own path", label(n))
	case n.Cleanup || d.isFailureBranch(job, Root) || d.handlesRepairedFailure(job):
		return refused("%s handles a failure or cleans up; retry it, or skip it by its own path", label(n))
	}
	switch handler := d.owedHandlerOf(job); {
	case handler == nil:
		return nil
	case handler.State == Ended:
		return refused("%s handles the failure of %s, and has failed too; retry or dismiss it by its own path first", label(handler), label(n))
	default:
		return refused("%s handles the failure of %s, and has not finished; wait until it has, or cancel it", label(handler), label(n))
	}
}

// handlesRepairedFailure covers what isFailureBranch does not: the handlers of failures that have been retried or dismissed.
func (d *decider) handlesRepairedFailure(job nodeIndex) bool {
	search := d.newBranchSearch(nil)
	search.ignoresAdders = true // or each skipped item would walk all pages of its producer
	return d.isDisordered() && search.fullState(job).isInBranch()
}

// owedHandlerOf returns a node that is unfinished or has failed, and that handles the failure of a job or of the batches
// around it. It returns nil if there is none.
func (d *decider) owedHandlerOf(job nodeIndex) *Node {
	var pending []Edge
	for node, loaded := job, true; loaded && d.nodes[node].ID != Root && d.nodes[node].failedOrCancelled(); node, loaded = d.require(d.nodes[node].Batch) {
		for edge := range concat(d.edgesOut(node)) {
			child, loaded := d.require(edge.Child)
			if loaded && d.hasFired(edge) && (edge.beginsBranch() || (d.nodes[child].Cleanup && node == job && edge.On&Skipped == 0)) {
				pending = append(pending, edge)
			}
		}
	}
	isVisited, leavesBranch := map[ID]bool{}, map[Edge]bool{}
	firstEdges := len(pending)
	for i := 0; i < len(pending); i++ {
		handler, loaded := d.require(pending[i].Child)
		if !loaded || isVisited[pending[i].Child] || (i >= firstEdges && !d.isOnlyAfterFailure(handler, leavesBranch)) {
			continue
		}
		isVisited[pending[i].Child] = true
		if h := &d.nodes[handler]; h.State != Ended || h.Outcome == Failed {
			return h
		}
		if added, _ := d.openAdditionsOf(handler); len(added) > 0 {
			return &d.nodes[slices.MinFunc(added, d.compareIDs)]
		}
		for edge := range concat(d.edgesOut(handler)) {
			if edge.continuesBranch() {
				leavesBranch[edge], pending = true, append(pending, edge)
			}
		}
	}
	return nil
}
