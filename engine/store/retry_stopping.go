package store

import (
	"context"
	"errors"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/doubts"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// A bulk retry treats a cancelled job that is still stopping as it would treat that job afterwards. The rules restart
// the job when it reports.

var errStoppingUndoesWork = errors.New("the flow is still stopping, and is undoing its work, so a retry could not continue it")

// isStoppingWithoutRetry reports whether a job or flow was cancelled, has not ended, and is not being retried yet.
func isStoppingWithoutRetry(node *dag.Node) bool {
	return node.State != dag.Ended && (node.Cancelled || node.Stopping) && !node.RetryOwed
}

// passOverStopping refuses the stopping jobs that a bulk retry would not take once they have ended.
func (set *retrySet) passOverStopping() error {
	var flows nodeList
	for _, r := range set.runs {
		for i := 0; r.isBulkRetry() && i < len(r.request.Nodes); i++ {
			switch node := r.nodeOf(r.request.Nodes[i]); {
			case r.refused[node.ID] != nil || !isStoppingWithoutRetry(&node):
			case r.request.Recommended:
				r.refused[node.ID] = omittedError{model.OmittedCancelled}
				r.omitted[model.OmittedCancelled]++
			case node.Flow:
				flows.add(r.graph.id, node.ID)
			}
		}
	}
	if len(flows.ids) == 0 {
		return nil
	}
	undoing, err := set.tx.queries().FlowsWithUndos(set.ctx, db.FlowsWithUndosParams{Ids: flows.ids, Nodes: flows.nodes})
	for _, flow := range undoing {
		set.byID[flow.WorkflowID].refused[dag.ID(flow.Node)] = errStoppingUndoesWork
	}
	return err
}

// stoppingCandidates returns the requested, running and stopping jobs of the runs in which a person has cancelled a node.
func (set *retrySet) stoppingCandidates(decisions []db.NodesWithDecisionsRow) (map[*runRetry][]dag.ID, error) {
	candidates := map[*runRetry][]dag.ID{}
	var ranges db.ListStoppingParams // a stopping flow has no lease while it waits
	for i, row := range decisions {
		r := set.byID[row.ID]
		if len(row.Cancelled) == 0 {
			continue
		}
		candidates[r] = slices.DeleteFunc(slices.Clone(r.request.Nodes), func(id dag.ID) bool { return r.failure(id) != nil })
		for _, lease := range r.leases {
			candidates[r] = append(candidates[r], dag.ID(lease.Job.Node))
		}
		for _, id := range r.targets {
			if batch := r.nodeOf(id); batch.IsBatch && batch.State == dag.Released {
				ranges.Ords, ranges.Ids = append(ranges.Ords, int32(i)), append(ranges.Ids, row.ID)
				ranges.Los, ranges.His = append(ranges.Los, int32(batch.Lo)), append(ranges.His, int32(batch.Hi))
			}
		}
	}
	if len(ranges.Ids) == 0 {
		return candidates, nil
	}
	stopping, err := set.tx.queries().ListStopping(set.ctx, ranges)
	for _, job := range stopping {
		r := set.byID[decisions[job.Ord].ID]
		candidates[r] = append(candidates[r], dag.ID(job.Node))
	}
	return candidates, err
}

// omitResolvedStopping omits the stopping jobs that a person has cancelled individually. They are resolved once they have
// ended. It also loads the batches around all running and stopping jobs of runs with such cancellations.
func (set *retrySet) omitResolvedStopping(decisions []db.NodesWithDecisionsRow) error {
	candidates, err := set.stoppingCandidates(decisions)
	if err != nil {
		return err
	}
	if err := set.loadWithContainers(func(r *runRetry) []dag.ID { return candidates[r] }); err != nil {
		return err
	}
	var params db.CancelsOfJobsParams
	for r, nodes := range candidates {
		wanted := r.namedJobs()
		for _, id := range slices.Compact(slices.Sorted(slices.Values(nodes))) {
			node := r.nodeOf(id)
			if _, isWanted := r.innermostOf(wanted, id); (!isWanted || r.omitsAllResolved()) && !node.IsBatch && isStoppingWithoutRetry(&node) && r.refused[id] == nil {
				params.Ids, params.Nodes = append(params.Ids, r.graph.id), append(params.Nodes, int32(id))
				r.stopping = append(r.stopping, id)
			}
		}
	}
	if len(params.Ids) == 0 {
		return nil
	}
	cancels, err := set.tx.queries().CancelsOfJobs(set.ctx, params)
	for _, cancel := range cancels {
		if r, id := set.byID[cancel.ID], dag.ID(cancel.Node); (cancel.NamesJob || r.isStillCancelled[id]) && r.isInTarget(id) {
			r.omittedStopping, r.refused[id] = append(r.omittedStopping, id), omittedError{model.OmittedResolved}
			r.omitted[model.OmittedResolved]++
		}
	}
	return err
}

// countStoppingInOmittedBatches counts the stopping jobs that are omitted because their batches stay cancelled.
func (r *runRetry) countStoppingInOmittedBatches() {
	isOmitted := map[dag.ID]bool{}
	for _, batch := range r.omittedBatches {
		isOmitted[batch] = true
	}
	for _, id := range r.stopping {
		if _, isInside := r.innermostOf(isOmitted, id); isInside && r.refused[id] == nil && !r.nodeOf(id).Call && r.isInTarget(id) {
			r.omitted[model.OmittedResolved]++
		}
	}
}

// markOwedRetriesInDoubt keeps the emails that have just stopped from being retried if they may have been delivered. Nobody
// knew that when the retry was asked for. It reads only if such a retry is owed.
func (graphs *graphSet) markOwedRetriesInDoubt(ctx context.Context, tx *pipelinedTx) error {
	var search doubts.Search
	reports := map[uid.Job]*dag.Event{}
	for _, g := range graphs.byID {
		if err := g.findFlowsInDoubt(ctx, tx); err != nil {
			return err
		}
		for i := range g.events {
			event := &g.events[i]
			if event.Kind == dag.Report && event.Outcome != dag.Succeeded && g.rows[event.Node].before.RetryOwed {
				reports[uid.Job{Workflow: g.id, Node: int32(event.Node)}] = event
				search.AddRange(g.id, event.Node, event.Node)
			}
		}
	}
	if len(reports) == 0 {
		return nil
	}
	if err := tx.send(ctx); err != nil { // it may still have to move the jobs to the history
		return err
	}
	jobs, err := search.Find(ctx, tx.queries())
	for _, job := range jobs {
		reports[job].InDoubt = true
	}
	return err
}

// findFlowsInDoubt is the part of markOwedRetriesInDoubt for the flows that report a round. Their retry would repeat failed calls.
// The search also finds the calls that a flow has acted on; a later retry can tell the difference.
func (g *graph) findFlowsInDoubt(ctx context.Context, tx *pipelinedTx) error {
	for id := range g.flows {
		flow := g.rows[id].before
		if !flow.RetryOwed || flow.FreshOwed {
			continue
		}
		if err := tx.send(ctx); err != nil {
			return err
		}
		var search doubts.Search
		search.AddCalls(g.id, id, 0)
		emails, err := search.Find(ctx, tx.queries())
		if err != nil {
			return err
		}
		if g.flowsInDoubt == nil {
			g.flowsInDoubt = map[dag.ID]bool{}
		}
		g.flowsInDoubt[id] = len(emails) > 0
	}
	return nil
}

// queuePromotions turns the lone jobs that are owed a retry into graphs, because only the end of a job in a graph goes
// through the rules.
func (set *retrySet) queuePromotions() {
	var promoted promotions
	for _, r := range set.runs {
		if g := r.graph; g.lone != nil && g.owesRetry() {
			promoted.add(g.id, g.lone, dag.ID(g.nextNode))
		}
	}
	promoted.queue(set.tx)
}
