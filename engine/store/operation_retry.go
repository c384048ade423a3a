package store

import (
	"context"
	"errors"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/uid"
)

// byRun returns the jobs of a step by run: its turns, or else its jobs in the form of turns that are not stored.
func (step *OperationStep) byRun() []model.Turn {
	runs := slices.Clone(step.Turns)
	indexOf := map[uid.Workflow]int{}
	for _, job := range step.Jobs {
		i, isListed := indexOf[job.Workflow]
		if !isListed {
			i = len(runs)
			indexOf[job.Workflow] = i
			runs = append(runs, model.Turn{Run: job.Workflow})
		}
		runs[i].Nodes = append(runs[i].Nodes, dag.ID(job.Node))
	}
	return runs
}

// jobsToLock returns the jobs that a step loads while it locks their runs. A retry or rerun loads its jobs itself.
func (step *OperationStep) jobsToLock(op *model.Operation) (jobs []uid.Job) {
	if !op.IsRetry() && !model.TakesRunsWhole(op.Request.GetAction()) {
		return step.Jobs
	}
	for _, turn := range step.byRun() {
		jobs = append(jobs, uid.Job{Workflow: turn.Run})
	}
	return jobs
}

// retrySelected carries out a step of a bulk retry.
func (s *Store) retrySelected(ctx context.Context, tx *pipelinedTx, graphs *graphSet, op *model.Operation, step *OperationStep, result *stepResult) (model.Effects, error) {
	turns := step.byRun()
	set := s.newBulkRetry(ctx, tx, graphs, op, step, turns)
	err := set.selectAndDecide()
	if tx.plan != nil {
		set.describeSelection(tx.plan)
	}
	if err != nil {
		return model.Effects{}, err
	}
	result.isTrial = step.Trying
	var postponed map[uid.Workflow][]dag.ID
	if step.Trying && len(step.Turns) > 0 {
		postponed, result.isTrial, err = set.narrowToTrial(op)
		if err != nil {
			return model.Effects{}, err
		}
	}
	refused, err := graphs.completeRetries(ctx, tx, s.turnPolicyOf(step), set.leasesOf)
	if err != nil {
		return model.Effects{}, err
	}
	for _, turn := range turns {
		refusal := refused[turn.Run]
		if r := set.byID[turn.Run]; r != nil && r.conflict != nil {
			refusal = r.conflict
		}
		if refusal != nil {
			delete(postponed, turn.Run)
		}
		turn.Nodes = withoutNodes(turn.Nodes, postponed[turn.Run])
		if len(step.Turns) > 0 {
			result.usedTurns = append(result.usedTurns, turn)
		}
		result.passedOver += int64(len(turn.Stale))
		if step.Failed == 0 {
			result.addRun(set.byID[turn.Run], turn, refusal)
		}
	}
	tried := slices.DeleteFunc(slices.Clone(op.Tried), func(job uid.Job) bool { return len(postponed[job.Workflow]) > 0 })
	if err := graphs.endTrial(ctx, tx, tried, set.leasesOf); err != nil {
		return model.Effects{}, err
	}
	effects, err := set.write()
	if err == nil && tx.plan != nil {
		err = set.countDependents(s.thresholds.Reads.SimulatedNodes)
	}
	return effects, err
}

func (s *Store) newBulkRetry(ctx context.Context, tx *pipelinedTx, graphs *graphSet, op *model.Operation, step *OperationStep, turns []model.Turn) *retrySet {
	var runs []*runRetry
	for _, turn := range turns {
		g := graphs.byID[turn.Run]
		if g == nil { // the run was deleted
			continue
		}
		if step.Failed > 0 {
			turn.Nodes = nil
		}
		cmd := &lockedCommand{ctx: ctx, tx: tx, graphs: graphs, graph: g, leases: step.Leased[g.id]}
		r := newRunRetry(cmd, op.RetryOf(turn.Nodes))
		r.continuesTrial = slices.ContainsFunc(op.Tried, func(job uid.Job) bool { return job.Workflow == g.id })
		runs = append(runs, r)
	}
	return newRetrySet(ctx, tx, graphs, runs...)
}

// describeSelection adds the selection to a plan, so that it is known even if the decisions are too large to plan.
func (set *retrySet) describeSelection(plan *model.Plan) {
	for _, r := range set.runs {
		if !r.isSelected {
			return
		}
		r.describeSelection(&plan.Retry)
		for _, node := range r.acceptedNodes() {
			plan.Changed = append(plan.Changed, uid.Job{Workflow: r.graph.id, Node: int32(node)})
		}
	}
}

// addRun records what becomes of the jobs of one run. run is nil if the run no longer exists. refusal is why it is not
// revived, or nil. A dry run treats a run that waits for its turn like one that is retried now.
func (r *stepResult) addRun(run *runRetry, turn model.Turn, refusal error) {
	switch later, waits := errors.AsType[*notItsTurnError](refusal); {
	case run == nil:
		r.passedOver += int64(len(turn.Nodes))
		return
	case waits && run.tx.plan != nil:
		run.tx.plan.AddTurn(later.schedule, turn.Run)
	case waits:
		run.refuseAll(refusal)
		r.newTurns = append(r.newTurns, model.Turn{Run: turn.Run, Schedule: later.schedule, FireAt: later.fireAt, Nodes: turn.Nodes})
		return
	case refusal != nil:
		run.refuseAll(refusal)
		r.noteConflict(turn.Run, refusal)
	}
	accepted := run.acceptedNodes()
	for _, node := range accepted {
		r.addChanged(turn.Run, int32(node))
	}
	audited := run.auditedNodes(accepted)
	r.audited = nodeList{append(r.audited.ids, audited.ids...), append(r.audited.nodes, audited.nodes...)}
	for _, node := range withoutNodes(turn.Nodes, accepted) {
		job, why := uid.Job{Workflow: turn.Run, Node: int32(node)}, run.whyRefused(node)
		if isOmission(why) || errors.Is(why, errNoLongerApplies) { // these need no note of their own
			r.passedOver++
			continue
		}
		r.passOver(job, why)
		if run.request.From != nil && errors.Is(why, model.ErrRefused) && run.conflict == nil {
			r.skipped = append(r.skipped, job.String())
		}
	}
}

// withoutNodes returns the nodes that are not among some others.
func withoutNodes(nodes, others []dag.ID) []dag.ID {
	sorted := slices.Sorted(slices.Values(others))
	return slices.DeleteFunc(slices.Clone(nodes), func(id dag.ID) bool {
		_, found := slices.BinarySearch(sorted, id)
		return found
	})
}

// write writes the decisions of a bulk retry. A dry run describes them instead.
func (set *retrySet) write() (model.Effects, error) {
	if set.tx.plan == nil {
		set.queuePromotions()
	}
	writer := &decisionWriter{}
	for _, r := range set.runs {
		r.addRewindsTo(writer)
		if set.tx.plan != nil {
			continue
		}
		if err := r.storeAnswers(); err != nil {
			return model.Effects{}, err
		}
	}
	return set.graphs.writeStep(set.ctx, set.tx, writer)
}
