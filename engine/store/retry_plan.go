package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/doubts"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// This file reports what a retry has selected. A dry run and the retry itself report the same.

// errNothingToRepair is why the recommended repair passes over a node that has none of its jobs.
var errNothingToRepair = fmt.Errorf("%w: nothing in it needs a repair", model.ErrRefused)

// acceptedNodes returns the requested nodes that are retried, in the order of the request.
func (r *runRetry) acceptedNodes() []dag.ID {
	hasTargetInside := map[dag.ID]bool{}
	for i := 0; r.request.Recommended && i < len(r.targets); i++ {
		for id := range r.outwardsFrom(r.nodeOf(r.targets[i]).Batch) {
			hasTargetInside[id] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(r.request.Nodes), func(node dag.ID) bool {
		id := r.targetOf(node)
		return !hasTargetInside[id] && (r.refused[id] != nil || r.request.Recommended && !r.hasTarget(id))
	})
}

// whyRefused returns the reason for a requested node that is not among acceptedNodes.
func (r *runRetry) whyRefused(node dag.ID) error {
	return cmp.Or(r.refused[r.targetOf(node)], r.conflict, errNothingToRepair)
}

// isOmission reports whether a node was refused only because the retry omits it.
func isOmission(refusal error) bool {
	return errors.As(refusal, &omittedError{}) || errors.Is(refusal, errNothingToRepair)
}

// auditedNodes returns the nodes that get an entry in the audit. If very many jobs are retried, their batches stand for them.
func (r *runRetry) auditedNodes(accepted []dag.ID) (nodes nodeList) {
	isListed := map[dag.ID]bool{}
	for _, id := range accepted {
		if _, isLoaded := r.graph.rows[id]; !isLoaded && len(accepted) > dag.ResetLimit {
			id = r.nodeOf(id).Batch
		}
		if !isListed[id] {
			isListed[id] = true
			nodes.add(r.graph.id, id)
		}
	}
	return nodes
}

// describeSelection adds what the retry omits, and the calls from which it restarts flows.
func (r *runRetry) describeSelection(findings *model.RetryFindings) {
	for reason, jobs := range r.omitted {
		findings.Omitted[reason] += jobs
	}
	findings.OmitsByDefault = !r.asksToOmit()
	findings.HasBlockingDoubts = findings.HasBlockingDoubts || r.hasBlockingDoubts
	for _, rewind := range r.rewinds {
		findings.FromCalls.Add(rewind.description)
	}
}

// results returns what has become of each requested node. The first accepted one also counts the jobs that run again
// outside all of them, or in later steps.
func (r *runRetry) results(q *db.Queries, allJobs int) (results []*heddlev1.RetryResult) {
	accepted := r.acceptedNodes()
	isAccepted, jobsIn := map[dag.ID]bool{}, map[dag.ID]int32{}
	for _, id := range accepted {
		isAccepted[id] = true
		if _, isLoaded := r.graph.rows[id]; !isLoaded {
			jobsIn[id]++
			allJobs--
		}
	}
	for i := range r.graph.decision.Changes {
		node := &r.graph.decision.Changes[i].Node
		was := r.nodeOf(node.ID)
		runsAgain := node.State != dag.Ended && (node.RetryOwed || was.State == dag.Ended && !was.SkippedWithoutRunning())
		if id, found := r.innermostOf(isAccepted, node.ID); found && runsAgain && !node.IsBatch {
			jobsIn[id]++
			allJobs--
		}
	}
	if len(accepted) > 0 {
		jobsIn[accepted[0]] += int32(max(allJobs, 0))
	}
	refusals := 0
	for _, id := range r.request.Nodes {
		result := &heddlev1.RetryResult{Node: int32(id), Jobs: jobsIn[id]}
		if why := r.whyRefused(id); !isAccepted[id] {
			refusals++
			if refusals <= maxRefusalsWithPaths {
				why = withPaths(r.ctx, q, r.graph.id, why)
			}
			result.Refused, result.Omitted = model.Reason(why), isOmission(why)
		}
		results = append(results, result)
	}
	return results
}

// addEmailsInDoubt counts the emails that the decisions send again, although they may have been delivered. A dry run also
// counts the other work that is risky to repeat.
func addEmailsInDoubt(ctx context.Context, tx *pipelinedTx, writer *decisionWriter, findings *model.RetryFindings, graphs []*graph) error {
	var search doubts.Search
	forgotten := &writer.flows.forgottenCalls
	for i, run := range forgotten.Ids {
		search.AddCalls(run, dag.ID(forgotten.Nodes[i]), forgotten.Places[i])
	}
	for _, g := range graphs {
		search.SetReplaced(g.id, g.replaced.ranges)
		for i := range g.decision.Changes {
			change := &g.decision.Changes[i]
			switch node := &change.Node; {
			case change.RestartsLater:
				search.AddNode(g.id, node, doubts.Everything)
			case change.RetriesLater:
				search.AddNode(g.id, node, repeatOfRetry(node.PendingReset.Fresh))
			case g.retriesFailedJob(change):
				search.AddRange(g.id, node.ID, node.ID)
			}
		}
		for _, job := range g.excepted {
			search.Except(g.id, job.id)
		}
	}
	jobs, err := search.Find(ctx, tx.queries())
	findings.AddInDoubt(jobs...)
	if err != nil || tx.plan == nil {
		return err
	}
	rejected, mayHaveRun, err := search.FindRisks(ctx, tx.queries())
	findings.Rejections += int64(len(rejected))
	isEmail := make(map[uid.Job]bool, len(jobs))
	for _, job := range jobs {
		isEmail[job] = true
	}
	findings.MayHaveRun += int64(len(slices.DeleteFunc(mayHaveRun, func(job uid.Job) bool { return isEmail[job] })))
	return err
}

func repeatOfRetry(fresh bool) doubts.Repeat {
	if fresh {
		return doubts.FreshFailures
	}
	return doubts.Failures
}

// completeLargePlan adds what is known without a decision to a plan that was too large. It must not hide emails in doubt.
func (r *runRetry) completeLargePlan(q *db.Queries, plan *model.Plan) error {
	if r.request.Recommended { // the loaded jobs may be among those that it omits
		plan.Jobs = 0
	}
	plan.Jobs = max(plan.Jobs, int64(r.selectedJobs))
	switch {
	case plan.Retry.InDoubt > 0:
		return nil
	case r.request.Downstream:
		return addAllEmailsInDoubt(r.ctx, q, plan, r.graph.id)
	case r.omitsAllDoubts():
		return nil
	}
	repeat := repeatOfRetry(r.request.Fresh)
	if r.request.From != nil {
		repeat = doubts.Everything
	}
	var search doubts.Search
	for _, id := range r.request.Nodes {
		node := r.nodeOf(id)
		if r.omitsByDefault() {
			if !node.IsBatch && !node.Flow {
				search.AddNode(r.graph.id, &node, repeat)
			}
			continue
		}
		search.AddNode(r.graph.id, &node, repeat)
		for outer := range r.outwardsFrom(id) { // the retry of a call restarts the flows that have failed because of it
			if flow := r.nodeOf(outer); flow.Flow {
				search.AddNode(r.graph.id, &flow, repeatOfRetry(r.request.Fresh))
			}
		}
	}
	jobs, err := search.Find(r.ctx, q)
	plan.Retry.AddInDoubt(jobs...)
	return err
}

// addAllEmailsInDoubt is for a plan that was too large to tell which work of a run lies downstream.
func addAllEmailsInDoubt(ctx context.Context, q *db.Queries, plan *model.Plan, run uid.Workflow) error {
	var search doubts.Search
	search.AddRun(run)
	jobs, err := search.Find(ctx, q)
	plan.Retry.AddInDoubt(jobs...)
	return err
}
