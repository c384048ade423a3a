package views

import (
	"context"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/advice"
	"github.com/heddle-io/heddle/internal/uid"
)

// explainChunks says that a run's ready jobs are waiting for the chunks of a large change, if they are. The leader holds
// a run only for the cascades that are stored as cancellations; see Store.Cancelling.
func (v *Views) explainChunks(ctx context.Context, run uid.Workflow) ([]*heddlev1.Reason, error) {
	held, err := v.mainDB.WorkflowsWithCascades(ctx, []int16{int16(dag.CascadeCancel), int16(dag.CascadeForceCancel)})
	if err != nil || !slices.Contains(held, run) {
		return nil, err
	}
	text := "the engine is applying a large change to the run in chunks, such as a cancellation; no job of the run starts until that has finished"
	return []*heddlev1.Reason{{Code: "updating", Text: text}}, nil
}

// explainParentsOnTrial names the finished parents of a node that are in the trial of a bulk retry.
func (v *Views) explainParentsOnTrial(ctx context.Context, id uid.Workflow, node int32, subject string) ([]*heddlev1.Reason, error) {
	parents, err := v.mainDB.ParentsOnTrial(ctx, db.ParentsOnTrialParams{WorkflowID: id, Node: node, MaxRows: maxNodesInReason})
	if err != nil || len(parents) == 0 {
		return nil, err
	}
	names, err := v.describeNodes(ctx, id, parents)
	code, text := advice.Wait{Waiter: subject, Blocker: names, Relation: advice.BlockerOnTrial}.Reason()
	return []*heddlev1.Reason{{Code: code, Text: text, Nodes: parents}}, err
}

// explainTrials names the bulk retries whose trials keep an unfinished run from finishing.
func (v *Views) explainTrials(ctx context.Context, run uid.Workflow) (reasons []*heddlev1.Reason, err error) {
	operations, err := v.mainDB.TrialsInRun(ctx, run)
	for _, id := range operations {
		text := fmt.Sprintf(`the run cannot finish until a bulk retry has tried its first jobs, which may be in other runs; to end that trial, use "heddle operation stop %s"`, id)
		reasons = append(reasons, &heddlev1.Reason{Code: "trial", Text: text})
	}
	return reasons, err
}
