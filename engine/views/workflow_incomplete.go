package views

import (
	"context"
	"fmt"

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
		nodes, err := v.readDB.ObsoleteBranches(ctx, db.ObsoleteBranchesParams{WorkflowID: row.ID, MaxEdges: maxEdgesForIncomplete})
		if err != nil || len(nodes) == 0 {
			return err
		}
		nodes, err = v.readDB.HalfDoneAmong(ctx, db.HalfDoneAmongParams{WorkflowID: row.ID, Nodes: nodes, MaxRows: maxIncomplete})
		if err != nil {
			return err
		}
		return v.addIncomplete(ctx, row.ID, w, nodes, "the compensation %s is half done, and the rest was skipped after a repair")
	}
	return nil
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
