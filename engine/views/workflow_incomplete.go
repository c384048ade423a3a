package views

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// maxIncomplete bounds Workflow.incomplete.
	maxIncomplete = 20
	// maxEdgesForIncomplete bounds the edges that are read to find skipped compensations.
	maxEdgesForIncomplete = 20_000
)

// showIncomplete lists the nodes that need their own retry. In a cancelled workflow, only cleanup can be retried alone.
// It reads nothing for a workflow that was neither cancelled nor repaired, and has no early skip.
func (v *Views) showIncomplete(ctx context.Context, row *db.Workflow, w *heddlev1.Workflow) error {
	isCancelled := row.Flags&tables.FlagCancelled != 0
	switch {
	case isCancelled && w.GetJobs().GetFailed() > 0 && !w.GetFlow():
		nodes, err := v.readDB.FailedCleanups(ctx, db.FailedCleanupsParams{WorkflowID: row.ID, MaxRows: maxIncomplete})
		if err != nil {
			return err
		}
		return v.addIncomplete(ctx, row.ID, w, nodes, "the cleanup %s failed, and can be retried without resuming the cancelled work")
	case !isCancelled && row.Flags&tables.FlagDisordered != 0:
		return v.addSkippedCompensations(ctx, row.ID, w)
	}
	return nil
}

// addSkippedCompensations adds the half-done nodes that a repair has skipped, and the first skipped nodes of half-done chains.
func (v *Views) addSkippedCompensations(ctx context.Context, id uid.Workflow, w *heddlev1.Workflow) error {
	obsolete, err := v.readDB.ObsoleteBranches(ctx, db.ObsoleteBranchesParams{WorkflowID: id, MaxEdges: maxEdgesForIncomplete})
	if err != nil {
		return err
	}
	inChains, err := v.readDB.SkippedInChains(ctx, db.SkippedInChainsParams{WorkflowID: id, MaxEdges: maxEdgesForIncomplete, MaxRows: maxIncomplete})
	if err != nil {
		return err
	}
	var rests, halfDone []int32
	for _, skipped := range inChains {
		var unmet []db.UnmetParentRow
		if skipped.IsWait { // its flags do not say whether it was skipped for its own edges
			unmet, err = v.readDB.UnmetParent(ctx, db.UnmetParentParams{WorkflowID: id, Node: skipped.Node, MaxEdges: maxEdgesForSkip})
		}
		switch {
		case err != nil:
			return err
		case !skipped.FollowsWork:
			obsolete = append(obsolete, skipped.Node)
		case len(unmet) == 0:
			rests = append(rests, skipped.Node)
		}
	}
	if len(obsolete) > 0 {
		halfDone, err = v.readDB.HalfDoneAmong(ctx, db.HalfDoneAmongParams{WorkflowID: id, Nodes: obsolete, MaxRows: maxIncomplete})
		if err != nil {
			return err
		}
	}
	rests = slices.DeleteFunc(rests, func(node int32) bool { return slices.Contains(halfDone, node) })
	rests = rests[:min(len(rests), maxIncomplete-len(halfDone))]
	return errors.Join(
		v.addIncomplete(ctx, id, w, halfDone, "the compensation %s is half done, and the rest was skipped after a repair"),
		v.addIncomplete(ctx, id, w, rests, "a compensation is half done, and the rest, starting with %s, was skipped after a repair"),
	)
}

// addIncomplete adds nodes to Workflow.incomplete. format has a placeholder for a node's name.
func (v *Views) addIncomplete(ctx context.Context, id uid.Workflow, w *heddlev1.Workflow, nodes []int32, format string) error {
	for _, node := range nodes {
		path, err := v.readDB.NodePath(ctx, db.NodePathParams{WorkflowID: id, Node: node})
		if err != nil {
			return err
		}
		w.Incomplete = append(w.Incomplete, &heddlev1.IncompleteNode{Node: node, Path: path, Text: fmt.Sprintf(format, nodeName(path, node))})
	}
	return nil
}
