package store

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/protocol/typed"
	"github.com/heddle-io/heddle/internal/uid"
)

// Retry carries out a retry in one transaction. It is refused only if none of its nodes can be retried.
func (cs Commands) Retry(ctx context.Context, reign model.Reign, id uid.Workflow, request model.Retry, leases Leases) (repaired model.Repaired, effects model.Effects, err error) {
	if len(request.Nodes) == 0 {
		request.Nodes = []dag.ID{dag.Root}
	}
	if request.From != nil {
		ctx = access.WithNote(ctx, noteFromCall(request.From.Call, access.Note(ctx)))
	}
	var r *runRetry
	c := command{
		name: nameRetry, id: id, node: request.Nodes[0], leases: leases, fresh: request.Fresh && request.From == nil, skipAudit: true,
		requestID: request.RequestID,
		prepare: func(cmd *lockedCommand) error {
			r = newRunRetry(cmd, request)
			return r.prepareCommand()
		},
		queueExtraWrites: func(*pipelinedTx, dag.ID) { r.queueAudits() },
	}
	effects, repaired, err = cs.runCommand(ctx, reign, &c)
	if r == nil || r.conflict != nil {
		return repaired, effects, err
	}
	findings := &repaired.RetryFindings
	if plan := cs.plan; plan != nil {
		findings = &plan.Retry
		if err == nil && plan.More {
			err = r.completeLargePlan(db.New(cs.store.server.Read), plan)
		}
		if plan.Preview != nil && !plan.Preview.IsIdle && slices.ContainsFunc(r.request.Nodes, r.canGainFailures) {
			plan.Preview.MayGrow = true
		}
	}
	r.describeSelection(findings)
	if len(request.Nodes) > 1 {
		findings.Results = r.results(cs.store.queries, r.writer.revivedJobs)
	}
	return repaired, effects, err
}

// canGainFailures reports whether a node is an unfinished batch, in which more jobs can fail after the plan was made.
func (r *runRetry) canGainFailures(id dag.ID) bool {
	node := r.nodeOf(id)
	return node.IsBatch && node.State != dag.Ended
}

// prepareCommand checks the options that only a command has, and decides the retry.
func (r *runRetry) prepareCommand() error {
	if r.request.From != nil {
		if err := r.narrowToFlow(); err != nil {
			return err
		}
	}
	if !slices.Contains(r.request.Nodes, r.node) { // the run ID was resolved to its only job
		r.request.Nodes = append([]dag.ID{r.node}, r.request.Nodes[1:]...)
	}
	if err := r.checkJobsToCancel(); err != nil {
		return err
	}
	if len(r.request.Args) > 0 {
		if err := r.prepareOtherArgs(); err != nil {
			return err
		}
	}
	if err := newRetrySet(r.ctx, r.tx, r.graphs, r).selectAndDecide(); err != nil {
		return err
	}
	if len(r.graph.events) == 0 {
		return r.refusalOfCommand()
	}
	r.addRewindsTo(r.writer)
	return nil
}

// refusalOfCommand explains why nothing is retried.
func (r *runRetry) refusalOfCommand() error {
	refusal := r.whyRefused(r.request.Nodes[0])
	if errors.Is(refusal, errNothingToRepair) && len(r.refused) > 0 {
		refusal = r.refused[slices.Min(slices.Collect(maps.Keys(r.refused)))]
	}
	switch {
	case r.conflict != nil:
		return r.conflict
	case r.omitted.Total() > 0 && (isOmission(refusal) || errors.As(refusal, &dag.NothingToRetryError{})):
		err := fmt.Errorf("%w: nothing is left to retry after omitting %s", model.ErrRefused, &r.omitted)
		if !r.asksToOmit() {
			err = fmt.Errorf("%w; %s", err, model.AdviceForOmitted)
		}
		if r.hasBlockingDoubts {
			return fmt.Errorf("%w; to get past those emails, %s", err, model.AdviceForDoubts)
		}
		return err
	case isOmission(refusal):
		return errNothingToRepair
	}
	return r.correctAdvice(refusal)
}

func (r *runRetry) checkJobsToCancel() error {
	if err := r.loadNodes(r.request.Cancel...); err != nil {
		return err
	}
	for _, id := range r.request.Cancel {
		if job := r.nodeOf(id); job.IsBatch || job.Call || job.Outcome&(dag.Failed|dag.Cancelled) == 0 {
			return fmt.Errorf("%w: except: node %d is not a job that can be omitted from the retry; list only failed or cancelled jobs that are not calls of a flow", model.ErrRefused, id)
		}
	}
	return nil
}

func (r *runRetry) prepareOtherArgs() error {
	if err := r.loadNodes(r.node); err != nil {
		return err
	}
	row, known := r.graph.rows[r.node]
	if !known {
		return model.ErrNotFound
	}
	if why := whyArgsCannotChange(&row, r.request.Fresh); why != "" {
		return fmt.Errorf("%w: %s", model.ErrRefused, why)
	}
	r.changeArgs(r.request.Args)
	r.checkDecision = r.checkArgsAreNotInAnswer
	if r.tx.plan == nil {
		return nil
	}
	return r.describeKeptWork(r.tx.plan, r.request.Fresh)
}

// queueAudits records the retry. The jobs that it cancels count as cancelled individually, and so stay resolved.
func (r *runRetry) queueAudits() {
	record := func(action string, nodes nodeList) {
		if len(nodes.ids) > 0 {
			queueRepairAudits(r.ctx, r.tx, action, r.graph.id, nodes.nodes, r.request.RequestID)
		}
	}
	accepted := r.acceptedNodes()
	for i, node := range accepted {
		accepted[i] = r.targetOf(node)
	}
	record(nameCancel, r.auditedNodes(r.request.Cancel))
	record(nameRetry, r.auditedNodes(accepted))
}

// changeArgs gives the command's job, which has ended, other arguments. The audit keeps the old ones.
func (cmd *lockedCommand) changeArgs(args []byte) {
	id, node := cmd.graph.id, int32(cmd.node)
	row := cmd.graph.rows[cmd.node]
	argsInRow := args
	row.opts = typed.UnmarkedOptions(row.opts) // no SDK has encoded these arguments
	row.flags = tables.WithoutArgsFlags(row.flags)
	if len(args) > tables.PayloadThreshold {
		argsInRow = nil
		row.flags |= tables.ArgsFlags(len(args))
	}
	cmd.graph.rows[cmd.node] = row
	cmd.tx.queue(db.ChangeArgsSQL, argsInRow, row.flags, row.opts, id, node, access.Note(cmd.ctx), access.From(cmd.ctx).Name)
	if len(args) > tables.PayloadThreshold {
		cmd.tx.queue(db.PutPayloadsSQL, tables.SlotArgs, []uid.Workflow{id}, []int32{node}, [][]byte{args})
	}
}

// whyArgsCannotChange returns why a node cannot be retried with other arguments, or "" if it can.
func whyArgsCannotChange(row *nodeRow, fresh bool) string {
	switch n := &row.before; {
	case n.IsBatch:
		return "a batch has no arguments; name one of its jobs"
	case row.flags&tables.FlagRefused != 0:
		return "the submission was refused, so there is no job to change; submit the work again"
	case n.LeftOut:
		return "the job was left out (excluded permanently), so it cannot run again"
	case n.Call:
		return "the job is a call of a flow, whose code decides its arguments; if the flow has failed, retry the flow with new arguments and the fresh option (--fresh) instead"
	case n.State != dag.Ended:
		return "the job has not finished; cancel it first"
	case n.Outcome&(dag.Failed|dag.Cancelled) == 0:
		return fmt.Sprintf("the job's outcome is %s, but only one that has failed or was cancelled can be retried; rerun it with the new arguments instead", n.Outcome)
	case n.Flow && !fresh:
		return "the flow's stored calls depend on its old arguments; retry it with the fresh option (--fresh), which discards the stored calls"
	}
	return ""
}

// completeRetries does what remains after the rules have decided retries: it drops the nodes that retried jobs will
// add again, and returns revived runs to their schedules. It returns the runs that must not be revived, with the reasons.
func (graphs *graphSet) completeRetries(ctx context.Context, tx *pipelinedTx, turns turnPolicy, leasesOf func(uid.Workflow) (Leases, error)) (refused map[uid.Workflow]error, err error) {
	refused, err = graphs.dropReplacedNodes(ctx, tx, leasesOf)
	if err != nil {
		return nil, err
	}
	overlapping, err := rejoinSchedules(ctx, tx, turns, graphs.sorted()...)
	maps.Copy(refused, overlapping)
	if err != nil || tx.plan == nil {
		return refused, err
	}
	// A dry run does not try to take the unique keys, so it has to ask whether they are free.
	taken, err := runsWithTakenKeys(ctx, tx, graphs.sorted()...)
	maps.Copy(taken, refused)
	return taken, err
}
