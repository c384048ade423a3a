package views

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/advice"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxEdgesForSkip bounds the edges that are read to find the parent that caused a skip.
const maxEdgesForSkip = 10_000

// maxStepsToOrigin bounds the walk from a node to the start of its failure branch.
const maxStepsToOrigin = 1000

// The reasons of a run name up to maxWaitersExplained retried nodes among its first maxWaitersRead waiters.
const (
	maxWaitersRead      = 200
	maxWaitersExplained = 3
)

// ancestry has a node and the batches and flows around it, the innermost first. It is never empty.
type ancestry struct {
	v     *Views
	run   uid.Workflow
	nodes []db.OrderAncestryRow
	// name, if set, stands for the node in sentences, instead of "the job" or "the batch".
	name string
}

func (v *Views) readAncestry(ctx context.Context, id uid.Job) (*ancestry, error) {
	nodes, err := v.mainDB.OrderAncestry(ctx, db.OrderAncestryParams{WorkflowID: id.Workflow, Node: id.Node})
	if err != nil {
		return nil, err
	}
	if len(nodes) == 0 {
		return nil, notFoundJob(id)
	}
	return &ancestry{v: v, run: id.Workflow, nodes: nodes}, nil
}

// explainOrder says which work a job or batch is waiting for, why it was skipped, or what happens once it has stopped.
// It returns nil if none of these applies.
func (v *Views) explainOrder(ctx context.Context, id uid.Job) ([]*heddlev1.Reason, error) {
	a, err := v.readAncestry(ctx, id)
	if err != nil {
		return nil, err
	}
	self := &a.nodes[0]
	outcome := dag.Outcome(self.Outcome)
	isCancelled := self.Flags&tables.FlagCancelled != 0
	switch {
	case outcome == dag.Skipped, self.IsObsolete && isCancelled: // the skip of an obsolete node is stored as a cancel until it is complete
		return a.explainSkip(ctx)
	case outcome != dag.None:
		return nil, nil
	case self.IsRetryOwed && !self.IsBatch:
		return []*heddlev1.Reason{{Code: "stopping", Text: "the job is stopping, and will be retried once it has stopped, unless it succeeds"}}, nil
	case self.IsBatch && isCancelled:
		return []*heddlev1.Reason{{Code: "stopping", Text: "the batch was cancelled, and finishes when its running jobs and cleanup jobs have finished"}}, nil
	}
	return a.explainBlocker(ctx)
}

// explainCompensatedWaiters names the first few retried nodes of a run that are waiting for their failure branches.
func (v *Views) explainCompensatedWaiters(ctx context.Context, run uid.Workflow) (reasons []*heddlev1.Reason, err error) {
	waiters, err := v.mainDB.CompensatedWaiters(ctx, db.CompensatedWaitersParams{WorkflowID: run, MaxWaiters: maxWaitersRead, MaxRows: maxWaitersExplained})
	if err != nil {
		return nil, err
	}
	for _, node := range waiters {
		a, err := v.readAncestry(ctx, uid.Job{Workflow: run, Node: node})
		if err != nil {
			return nil, err
		}
		a.name, err = a.nameByPath(ctx, node)
		if err != nil {
			return nil, err
		}
		own, err := a.explainBlocker(ctx)
		if err != nil {
			return nil, err
		}
		reasons = append(reasons, own...)
	}
	return slices.DeleteFunc(reasons, func(r *heddlev1.Reason) bool { return r.GetCode() != "compensation" }), nil
}

// explainBlocker names the blocker of the outermost waiter.
func (a *ancestry) explainBlocker(ctx context.Context) ([]*heddlev1.Reason, error) {
	for i, waiter := range slices.Backward(a.nodes) {
		if waiter.Blocker == 0 {
			continue
		}
		subject, err := a.subject(ctx, i)
		if err != nil {
			return nil, err
		}
		blocker, err := a.v.readAncestry(ctx, uid.Job{Workflow: a.run, Node: waiter.Blocker})
		if err != nil {
			return nil, err
		}
		if b := &blocker.nodes[0]; b.Node != waiter.Node && b.IsBatch && isQueued(b.Flags) && b.Blocker == 0 && a.has(b.Node) {
			return nil, nil // a batch around it is waiting for a place, which has its own reason
		}
		wait, err := a.describeWait(ctx, &waiter, blocker)
		wait.Waiter = subject
		code, text := wait.Reason()
		return []*heddlev1.Reason{{Code: code, Text: text, Nodes: []int32{waiter.Blocker}}}, err
	}
	return nil, nil
}

// describeWait describes the blocker of a waiter. The caller names the waiter.
func (a *ancestry) describeWait(ctx context.Context, waiter *db.OrderAncestryRow, blocker *ancestry) (wait advice.Wait, err error) {
	wait.Relation, err = a.relationOf(ctx, waiter, blocker)
	if err != nil {
		return wait, err
	}
	wait.Blocker, err = a.nameByPath(ctx, waiter.Blocker)
	if err != nil {
		return wait, err
	}
	wait.CanTrigger, err = blocker.isDueLater(ctx)
	if err != nil || wait.Relation != advice.BlockerCompensation {
		return wait, err
	}
	for _, outer := range slices.Backward(blocker.nodes[1:]) {
		if !outer.IsBatch || a.has(outer.Node) {
			continue
		}
		isInBranch, err := a.isInBranchOf(ctx, outer.Node, waiter.Node)
		if err != nil {
			return wait, err
		}
		if isInBranch {
			wait.BranchBatch, err = a.nameByPath(ctx, outer.Node)
			return wait, err
		}
	}
	return wait, nil
}

// isDueLater reports whether the node is a job in backoff, or is scheduled for later. Sleeps and parked flows are not.
func (a *ancestry) isDueLater(ctx context.Context) (bool, error) {
	if a.nodes[0].IsBatch {
		return false, nil
	}
	rows, err := a.v.mainDB.ViewJob(ctx, db.ViewJobParams{WorkflowID: a.run, Node: a.nodes[0].Node})
	if err != nil || len(rows) == 0 {
		return false, err
	}
	now, err := a.v.clock.Now(ctx)
	job := &rows[0]
	return job.State == tables.StateReleased && job.Route >= 0 && job.RunAt.Time.After(now), err
}

// isInBranchOf reports whether a node lies in the failure branch of origin.
func (a *ancestry) isInBranchOf(ctx context.Context, node, origin int32) (bool, error) {
	origins, err := a.branchOrigins(ctx, node)
	return slices.ContainsFunc(origins, func(o db.BranchOriginsRow) bool { return o.Node == origin }), err
}

// isAboutBlocker reports whether a reason is one of explainBlocker.
func isAboutBlocker(reason *heddlev1.Reason) bool {
	return reason.GetCode() == "upstream" || reason.GetCode() == "compensation" || reason.GetCode() == "trial"
}

// relationOf finds out why a waiter has its blocker.
func (a *ancestry) relationOf(ctx context.Context, waiter *db.OrderAncestryRow, blocker *ancestry) (advice.Blocker, error) {
	switch {
	case waiter.Blocker == waiter.Node:
		return advice.BlockerSelf, nil
	case blocker.has(waiter.Node):
		return advice.BlockerMember, nil
	case blocker.nodes[0].IsOnTrial && dag.Outcome(blocker.nodes[0].Outcome) != dag.None:
		return advice.BlockerOnTrial, nil
	case dag.Outcome(blocker.nodes[0].Outcome) == dag.Failed:
		return advice.BlockerHeld, nil
	}
	if waiter.AwaitsCompensation {
		isInBranch, err := a.isInBranchOf(ctx, waiter.Blocker, waiter.Node)
		if err != nil || isInBranch {
			return advice.BlockerCompensation, err
		}
	}
	origins, err := a.branchOrigins(ctx, waiter.Node)
	followsBranch := waiter.IsBehindRepair && waiter.Flags&tables.FlagCleanup == 0
	for _, origin := range origins {
		if origin.Node == waiter.Blocker && origin.IsCertain && (origin.IsDirect || followsBranch) {
			return advice.BlockerRetried, nil
		}
	}
	return advice.BlockerUpstream, err
}

func (a *ancestry) has(node int32) bool {
	return slices.ContainsFunc(a.nodes, func(n db.OrderAncestryRow) bool { return n.Node == node })
}

// branchOrigins returns the nodes in whose failure branches a node lies.
func (a *ancestry) branchOrigins(ctx context.Context, node int32) ([]db.BranchOriginsRow, error) {
	return a.v.mainDB.BranchOrigins(ctx, db.BranchOriginsParams{WorkflowID: a.run, Node: node, MaxSteps: maxStepsToOrigin})
}

// explainSkip names the parent whose outcome caused the skip of the node, or of the outermost batch that was skipped with it.
func (a *ancestry) explainSkip(ctx context.Context) ([]*heddlev1.Reason, error) {
	if a.isSkippedRegardlessOfEdges() {
		return nil, nil
	}
	for i, node := range slices.Backward(a.nodes) {
		if dag.Outcome(node.Outcome) != dag.Skipped && !node.IsObsolete {
			continue
		}
		unmet, err := a.v.mainDB.UnmetParent(ctx, db.UnmetParentParams{WorkflowID: a.run, Node: node.Node, MaxEdges: maxEdgesForSkip})
		if err != nil {
			return nil, err
		}
		if len(unmet) > 0 {
			return a.explainUnmetEdge(ctx, i, &unmet[0])
		}
		if !node.IsBehindRepair {
			continue
		}
		if reasons, err := a.explainRepairedBranch(ctx, i); err != nil || len(reasons) > 0 {
			return reasons, err
		}
	}
	if !a.isObsolete() {
		return nil, nil
	}
	return []*heddlev1.Reason{{Code: "obsolete", Text: a.noun() + " was skipped because its start condition no longer held after a repair"}}, nil
}

// explainRepairedBranch names the repaired node whose failure branch contains a.nodes[i]. It returns nil if there is none.
func (a *ancestry) explainRepairedBranch(ctx context.Context, i int) ([]*heddlev1.Reason, error) {
	origins, err := a.branchOrigins(ctx, a.nodes[i].Node)
	repaired := slices.IndexFunc(origins, func(o db.BranchOriginsRow) bool { return o.HasSucceeded })
	if err != nil || repaired < 0 {
		return nil, err
	}
	subject, err := a.subject(ctx, i)
	if err != nil {
		return nil, err
	}
	name, err := a.nameByPath(ctx, origins[repaired].Node)
	reasons := a.skipReason(advice.SkippedWithBranch(subject, a.skipVerb(), name), origins[repaired].Node)
	if i == 0 { // a retry can also name a wait, which is not stored as obsolete
		reasons[0].Code = "obsolete"
	}
	return reasons, err
}

// explainUnmetEdge describes the edge that caused the skip of a.nodes[i].
func (a *ancestry) explainUnmetEdge(ctx context.Context, i int, edge *db.UnmetParentRow) ([]*heddlev1.Reason, error) {
	subject, err := a.subject(ctx, i)
	if err != nil {
		return nil, err
	}
	parent, err := a.nameByPath(ctx, edge.Parent)
	verb := a.skipVerb()
	if a.nodes[i].IsObsolete {
		verb += " after a repair"
	}
	text := fmt.Sprintf("%[1]s %[2]s: it runs only if %[3]s %[4]s, but %[3]s %[5]s", subject, verb, parent, outcomesText(edge.OnSet), outcomesText(edge.Outcome))
	return a.skipReason(text, edge.Parent), err
}

func (a *ancestry) skipVerb() string {
	if dag.Outcome(a.nodes[0].Outcome) == dag.None {
		return "is being skipped"
	}
	return "was skipped"
}

func (a *ancestry) skipReason(text string, cause int32) []*heddlev1.Reason {
	reason := &heddlev1.Reason{Code: "condition", Text: text, Nodes: []int32{cause}}
	if a.isObsolete() {
		reason.Code = "obsolete"
	}
	return []*heddlev1.Reason{reason}
}

// isObsolete reports whether the node was skipped after a repair, and runs if a retry names it.
func (a *ancestry) isObsolete() bool { return a.nodes[0].IsObsolete && !a.isSkippedRegardlessOfEdges() }

func (a *ancestry) isSkippedRegardlessOfEdges() bool {
	self := &a.nodes[0]
	if self.IsBatch {
		return self.Flags&tables.FlagBatchReplaced != 0
	}
	return self.Flags&(tables.FlagSelfSkipped|tables.FlagReplaced|tables.FlagLeftOut|tables.FlagWithdrawn) != 0
}

func (a *ancestry) noun() string {
	if a.name != "" {
		return a.name
	}
	if a.nodes[0].IsBatch {
		return "the batch"
	}
	return "the job"
}

// subject returns a.nodes[i] as the subject of a sentence that explains the innermost node.
func (a *ancestry) subject(ctx context.Context, i int) (string, error) {
	if i == 0 {
		return a.noun(), nil
	}
	name, err := a.nameByPath(ctx, a.nodes[i].Node)
	return fmt.Sprintf("%s, which contains %s,", name, a.noun()), err
}

func (a *ancestry) nameByPath(ctx context.Context, node int32) (string, error) {
	return a.v.nameByPath(ctx, a.run, node)
}

// outcomesText returns a set of outcomes as a predicate, such as "failed or was cancelled".
func outcomesText(set int16) string {
	var verbs []string
	for _, outcome := range []dag.Outcome{dag.Succeeded, dag.Failed, dag.Cancelled, dag.Skipped} {
		switch dag.Outcome(set) & outcome {
		case dag.None:
		case dag.Succeeded, dag.Failed:
			verbs = append(verbs, outcome.String())
		default:
			verbs = append(verbs, "was "+outcome.String())
		}
	}
	return strings.Join(verbs, " or ")
}
