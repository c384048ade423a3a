package store

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/conflict"
	"github.com/heddle-io/heddle/internal/uid"
)

// This file reads the facts from which package conflict decides whether a retry or dismissal is refused.

// The values of the column progress in WorkInRanges.
const (
	progressNone = iota
	progressDone
	progressRunning
	progressOpenFlow
	progressBegunFlow
	progressResolved
	progressInResolvedBatch
)

// checkConflicts returns the refusal of a decided retry or dismissal, or another error. If there is none, it records the
// accepted work in the graph. It reads nothing unless a failure branch has started, or a flow is dismissed.
func (cmd *lockedCommand) checkConflicts(despite model.Despite) (err error) {
	g := cmd.graph
	repair := &conflict.Repair{
		Decision: &g.decision, Despite: despite.Names, Calls: g.callsAfterFailure, Run: g.id.String(), IsRerun: g.isRerun(),
		IsDismissal: slices.ContainsFunc(g.events, func(e dag.Event) bool { return e.Kind == dag.Dismiss }),
		PathOf: func(node dag.ID) (string, error) {
			return cmd.tx.queries().NodePath(cmd.ctx, db.NodePathParams{WorkflowID: g.id, Node: int32(node)})
		},
	}
	if len(g.decision.Started.Nodes) > 0 {
		repair.Callers, err = cmd.callersOf(despite.Caller)
		if err != nil {
			return err
		}
		if err := cmd.readStartedBranch(repair); err != nil {
			return err
		}
	}
	if repair.IsDismissal {
		repair.Undone, err = cmd.dismissedUndoneFlows(repair)
		if err != nil {
			return err
		}
	}
	g.acceptedWork, err = repair.Check()
	if _, isConflict := errors.AsType[*conflict.Error](err); isConflict {
		return fmt.Errorf("%w: %w", model.ErrRefused, err)
	}
	return err
}

// dismissedUndoneFlows returns conflict.Repair.Undone.
func (cmd *lockedCommand) dismissedUndoneFlows(repair *conflict.Repair) (undone []conflict.Job, err error) {
	g := cmd.graph
	var flows nodeList
	for _, event := range g.events {
		if was := g.rows[event.Node].before; event.Kind == dag.Dismiss && was.Begun {
			flows.add(g.id, was.ID)
		}
	}
	if len(flows.ids) == 0 || !repair.ContinuesWork() {
		return nil, nil
	}
	marks, err := readMarks(cmd.ctx, cmd.tx, flows)
	if err != nil {
		return nil, err
	}
	work, err := cmd.tx.queries().WorkInRanges(cmd.ctx, db.WorkInRangesParams{ID: g.id, Los: flows.nodes, His: flows.nodes, WithIdle: true})
	for i, node := range work.Nodes {
		if hasBegunToUndo(marks[uid.Job{Workflow: g.id, Node: node}]) {
			undone = append(undone, conflict.Job{ID: dag.ID(node), Name: work.Names[i], Kind: work.Kinds[i]})
		}
	}
	return undone, err
}

// callersOf returns a job and the flows around it, if the job is running in this run.
func (cmd *lockedCommand) callersOf(job uid.Job) (callers []dag.ID, err error) {
	g := cmd.graph
	if job.Workflow != g.id {
		return nil, nil
	}
	for id := dag.ID(job.Node); id > dag.Root; id = g.rows[id].before.Batch {
		if err := cmd.loadNodes(id); err != nil || !g.isRunning(cmd.leases, job.Node) {
			return nil, err
		}
		if !g.rows[id].before.IsBatch {
			callers = append(callers, id)
		}
	}
	return callers, nil
}

// readStartedBranch fills in the jobs and batches of a repair.
func (cmd *lockedCommand) readStartedBranch(repair *conflict.Repair) error {
	g := cmd.graph
	started := &g.decision.Started
	ranges := nodeRanges(slices.Clone(started.Added))
	for _, id := range slices.Concat(started.Nodes, started.Ahead) {
		ranges.add(id, id)
		if node := g.rows[id].before; node.IsBatch {
			ranges.add(node.Lo, node.Hi)
		}
	}
	ranges.merge()
	params := db.WorkInRangesParams{ID: g.id, Los: ranges.los(), His: ranges.his(), WithIdle: len(started.Ahead)+len(started.InnerAhead) > 0}
	for _, lease := range cmd.leases {
		params.Leased, params.Turns = append(params.Leased, lease.Job.Node), append(params.Turns, lease.Turn)
	}
	work, err := cmd.tx.queries().WorkInRanges(cmd.ctx, params)
	if err != nil {
		return err
	}
	repair.Batches = make(map[dag.ID]conflict.Batch, len(work.BatchNodes))
	for i, node := range work.BatchNodes {
		repair.Batches[dag.ID(node)] = conflict.Batch{Parent: dag.ID(work.BatchParents[i]), Name: work.BatchNames[i]}
	}
	isHalfDone, err := cmd.halfDoneFlows(&work)
	for i, node := range work.Nodes {
		progress := work.Progress[i]
		job := conflict.Job{
			ID: dag.ID(node), Batch: dag.ID(work.Batches[i]), Name: work.Names[i], Kind: work.Kinds[i],
			IsRunning: progress == progressRunning, IsOpenFlow: progress == progressOpenFlow,
		}
		isRetried := g.retriesJob(job.ID, job.Batch, dag.Outcome(work.Outcomes[i]))
		switch progress {
		case progressNone, progressBegunFlow:
			job.IsPending = !isHalfDone[job.ID]
		case progressResolved: // if it is retried, it was not done by hand after all
			job.IsPending = isRetried
		case progressInResolvedBatch:
			job.IsPending = isRetried || !repair.IsInBranch(job.Batch, repair.Batches[job.Batch].Parent)
		}
		if !job.IsPending || isRetried || dag.Outcome(work.Outcomes[i]) == dag.None {
			repair.Jobs = append(repair.Jobs, job)
		}
	}
	slices.SortFunc(repair.Jobs, func(a, b conflict.Job) int { return cmp.Compare(a.ID, b.ID) })
	return err
}

// retriesJob reports whether the decision resets a job that has finished, now or in later steps.
func (g *graph) retriesJob(id, batch dag.ID, outcome dag.Outcome) bool {
	if change := g.changeOf(batch); change != nil && change.RetriesLater && outcome&(dag.Failed|dag.Cancelled) != 0 {
		_, isExcepted := slices.BinarySearch(g.events[0].Except[batch], id)
		return !isExcepted
	}
	return g.resetsNode(id)
}

func (g *graph) resetsNode(id dag.ID) bool {
	change := g.changeOf(id)
	return change != nil && change.Reset
}

// halfDoneFlows returns the idle or finished flows that have done part of their work, and have not undone it.
func (cmd *lockedCommand) halfDoneFlows(work *db.WorkInRangesRow) (map[dag.ID]bool, error) {
	var flows []dag.ID
	for i, node := range work.Nodes {
		if work.Progress[i] == progressBegunFlow {
			flows = append(flows, dag.ID(node))
		}
	}
	isHalfDone := map[dag.ID]bool{}
	return isHalfDone, cmd.graph.readHalfDone(cmd.ctx, cmd.tx, flows, int32(len(flows)), isHalfDone)
}

// refuseConflicts drops the retries that conflict with the work of their runs.
func (set *retrySet) refuseConflicts() error {
	for _, r := range set.runs {
		g := r.graph
		if len(g.decision.Started.Nodes)+len(g.decision.TooManyAdded)+len(g.callsAfterFailure) == 0 {
			continue
		}
		isExempt, err := r.onlyContinuesUndo()
		if err == nil && (!isExempt || len(g.decision.TooManyAdded) > 0) {
			err = r.checkConflicts(r.request.Despite)
		}
		if errors.Is(err, model.ErrRefused) {
			r.refuseRun(err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// onlyContinuesUndo reports whether a retry only lets flows continue their compensation.
func (r *runRetry) onlyContinuesUndo() (bool, error) {
	g := r.graph
	if r.request.Fresh || r.request.From != nil || r.request.Downstream {
		return false, nil
	}
	var flows nodeList
	for i := range g.decision.Changes {
		if change := &g.decision.Changes[i]; change.Reset && change.Node.Begun {
			flows.add(g.id, change.Node.ID)
		}
	}
	marks, err := readMarks(r.ctx, r.tx, flows)
	onlyUndoes := func(id dag.ID) bool { return hasBegunToUndo(marks[uid.Job{Workflow: g.id, Node: int32(id)}]) }
	return conflict.OnlyContinuesUndo(&g.decision, r.nodeOf, onlyUndoes), err
}

// hasBegunToUndo reports whether a flow with this mark can only continue its compensation, unless it starts over.
func hasBegunToUndo(mark heddlev1.Mark) bool {
	return mark == heddlev1.Mark_MARK_UNDONE || mark == heddlev1.Mark_MARK_UNDO_FAILED
}

// checkDismissals completes the decided dismissals of a run, and returns their refusal or another error.
func (cmd *lockedCommand) checkDismissals(despite model.Despite) error {
	g := cmd.graph
	continuesOtherJobs := slices.ContainsFunc(g.decision.Changes, func(c dag.Change) bool {
		return restartsFlow(&c) || (g.rows[c.Node.ID].before.FailedFast && !c.Node.FailedFast)
	})
	if continuesOtherJobs {
		if err := cmd.omitDangerousJobs(); err != nil {
			return err
		}
	}
	return cmd.checkConflicts(despite)
}

func restartsFlow(c *dag.Change) bool { return c.Reset && c.Node.Flow && c.Node.State != dag.Ended }

// omitDangerousJobs decides dismissals again, so that the flows that restart and the batches that resume repeat no email in
// doubt and no resolved job.
func (cmd *lockedCommand) omitDangerousJobs() error {
	g := cmd.graph
	request := model.Retry{SkipInDoubt: true}
	for _, event := range g.events {
		request.Nodes = append(request.Nodes, event.Node)
	}
	r := newRunRetry(cmd, request)
	set := newRetrySet(cmd.ctx, cmd.tx, cmd.graphs, r)
	if err := cmd.tx.withSelectionRowLimit(set.findDangerousJobs); err != nil {
		return err
	}
	except, atOnce := r.exceptions(nil)
	noResume := r.omittedStoppedJobs()
	for i := range g.events {
		g.events[i].Except, g.events[i].NoResume, g.events[i].Members = except, noResume, atOnce
	}
	g.forgetDecision()
	refused, err := cmd.graphs.decide(cmd.ctx, cmd.tx, set.leasesOf)
	if err := cmp.Or(err, refused[g.id]); err != nil {
		return err
	}
	for i := range g.decision.Changes {
		change := &g.decision.Changes[i]
		if flow := r.failure(change.Node.ID); restartsFlow(change) && flow != nil && flow.omission == model.OmittedInDoubt && !flow.isImplied {
			return fmt.Errorf("%w: %w", model.ErrRefused, &conflict.Error{Cause: conflict.RestartsStepInDoubt})
		}
	}
	return nil
}
