package store

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/uid"
)

// skip is Dismiss with Skip.
func (cs Commands) skip(ctx context.Context, reign model.Reign, id uid.Workflow, request model.Dismissal, leases Leases) (repaired model.Repaired, effects model.Effects, err error) {
	var nodes []dag.ID
	var jobs []uid.Job
	c := command{name: nameSkip, id: id, node: request.Node, leases: leases, skipAudit: true}
	c.prepare = func(cmd *lockedCommand) error {
		if err := cmd.loadNodes(cmd.node); err != nil {
			return err
		}
		nodes = []dag.ID{cmd.node}
		isBatch := cmd.graph.rows[cmd.node].before.IsBatch
		if isBatch {
			failures, err := cmd.ask(dag.Event{Kind: dag.SelectFailures, Node: cmd.node})
			if err != nil {
				return err
			}
			nodes = failures.Selected
		}
		cmd.graph.events = nil
		for _, node := range nodes {
			jobs = append(jobs, uid.Job{Workflow: id, Node: int32(node)})
			cmd.graph.events = append(cmd.graph.events, dag.Event{Kind: dag.Dismiss, Node: node, Outcome: dag.Skipped, Recheck: isBatch})
		}
		cmd.checkDecision = func() error { return cmd.checkDismissals(request.Despite) }
		waived, err := waivedFlows(ctx, cmd.tx, jobs)
		if len(waived) > 0 {
			return fmt.Errorf("%w: %w", model.ErrRefused, flow.ErrWaived)
		}
		return err
	}
	c.queueExtraWrites = func(tx *pipelinedTx, _ dag.ID) {
		queueSkipReasons(tx, jobs)
		queueRepairAudits(ctx, tx, nameSkip, id, nodes, uid.Workflow{})
	}
	effects, repaired, err = cs.runCommand(ctx, reign, &c)
	return repaired, effects, err
}

// queueSkipReasons gives skipped jobs a reason, as their handlers would have. It must follow the statements of the decision.
func queueSkipReasons(tx *pipelinedTx, jobs []uid.Job) {
	params := db.SetSkipReasonsParams{Reason: errtext.SkippedManually}
	for _, job := range jobs {
		params.Ids, params.Nodes = append(params.Ids, job.Workflow), append(params.Nodes, job.Node)
	}
	queueGenerated(tx, func(ctx context.Context, q *db.Queries) error { return q.SetSkipReasons(ctx, params) })
}
