package store

import (
	"context"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// This file finds the jobs that a repair would repeat although they have succeeded, and the work that it would not repeat.

// readRepeatedJobs counts the jobs that have succeeded and would run again. Besides those that the decisions reset, these are the
// members of large batches, those of the batches that flows would forget, and the jobs that would be added again.
func (d *planDescriber) readRepeatedJobs(ctx context.Context) error {
	batchesOf := map[uid.Workflow][]dag.Node{}
	if forget := &d.writer.flows.forgottenCalls; len(forget.Ids) > 0 {
		rows, err := d.tx.queries().BatchesOfCallsFrom(ctx, db.BatchesOfCallsFromParams{Ids: forget.Ids, Nodes: forget.Nodes, Places: forget.Places})
		if err != nil {
			return err
		}
		for _, r := range rows {
			batchesOf[r.WorkflowID] = append(batchesOf[r.WorkflowID], dag.Node{ID: dag.ID(r.Node), Lo: dag.ID(r.Lo), Hi: dag.ID(r.Hi)})
		}
	}
	for _, g := range d.graphs {
		plan := d.tx.plan
		ranges, batches := g.repeatedNodes(plan.Reached)
		plan.KeepsKeys = plan.KeepsKeys || g.retriesDownstream() && (len(ranges) > 0 || len(batches) > 0)
		plan.ReplacesAdditions = plan.ReplacesAdditions || g.isRerun() && len(g.replaced.ranges) > 0
		plan.AddsJobsAgain = plan.AddsJobsAgain || len(g.replaced.ranges) > 0
		plan.RestartsFlowBatches = plan.RestartsFlowBatches || len(batchesOf[g.id]) > 0
		batches = append(batches, batchesOf[g.id]...)
		countsAdditions := len(g.replaced.ranges) > 0 && plan.Reached == nil // the pages of an operation would each count them
		if len(batches) == 0 && !g.isRerun() && !countsAdditions {
			plan.RepeatedJobs += ranges.size()
			continue
		}
		if countsAdditions {
			ranges = append(ranges, g.replaced.ranges...)
		} else if g.isRerun() {
			ranges = append(ranges, g.replacedNodesNotReached(plan.Reached)...)
		}
		ranges.merge()
		var ids, los, his []int32
		for i := range batches {
			ids, los, his = append(ids, int32(batches[i].ID)), append(los, int32(batches[i].Lo)), append(his, int32(batches[i].Hi))
		}
		d.tx.allowLongPlan()
		queueQuery(d.tx, db.SucceededByKindQuery, ids, los, his, g.id, ranges.los(), ranges.his()).forEach(func(row db.SucceededByKindView) {
			plan.RepeatJobs(row.Kind(), row.Jobs())
		})
	}
	return d.tx.send(ctx)
}

// replacedNodesNotReached returns the replaced nodes that are not in reached, and adds them to it.
func (g *graph) replacedNodesNotReached(reached map[uid.Job]bool) (nodes nodeRanges) {
	for _, id := range g.replaced.ranges.ids() {
		if job := (uid.Job{Workflow: g.id, Node: int32(id)}); !reached[job] {
			reached[job] = true
			nodes.add(id, id)
		}
	}
	return nodes
}

// repeatedNodes returns the succeeded jobs that the decision resets, and the large batches whose members later steps restart.
// A flow is not among the jobs, since it repeats only the calls that it forgets. It omits the nodes that were already counted.
func (g *graph) repeatedNodes(counted map[uid.Job]bool) (jobs nodeRanges, batches []dag.Node) {
	for i := range g.decision.Changes {
		change := &g.decision.Changes[i]
		node := &change.Node
		if counted[uid.Job{Workflow: g.id, Node: int32(node.ID)}] {
			continue
		}
		isPlainJob := !node.IsBatch && !node.Wait && !node.Flow
		if change.RestartsLater {
			batches = append(batches, *node)
		} else if change.Reset && isPlainJob && !node.LeftOut && g.rows[node.ID].before.Outcome == dag.Succeeded {
			jobs.add(node.ID, node.ID)
		}
	}
	return jobs, batches
}

// describeKeptWork adds to the plan of a retry with other arguments what the job keeps of its work with the old ones.
func (cmd *lockedCommand) describeKeptWork(plan *model.Plan, fresh bool) error {
	id := cmd.graph.id
	const onlyReplaced = false
	queueQuery(cmd.tx, db.AdditionsQuery, id, onlyReplaced).forEach(func(row db.AdditionsView) {
		if dag.ID(row.ByNode()) == cmd.node && !row.Replaced() {
			plan.KeptAdditions += int64(row.Nodes())
		}
	})
	if err := cmd.tx.send(cmd.ctx); err != nil || fresh {
		return err
	}
	steps, err := cmd.tx.queries().CountStoredSteps(cmd.ctx, db.CountStoredStepsParams{Ids: []uid.Workflow{id}, Nodes: []int32{int32(cmd.node)}, MaxRows: cmd.tx.reads.PlanRows})
	plan.KeptSteps = steps
	return err
}
