package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// insertWorkflows inserts the rows of workflows for graphs. It fails with a unique violation if one exists.
func (s *Store) insertWorkflows(ctx context.Context, tx db.DBTX, graphs []*create.Plan) error {
	var workflows db.InsertWorkflowsParams
	for _, p := range graphs {
		create.AddWorkflow(&workflows, p)
	}
	return db.New(tx).InsertWorkflows(ctx, workflows)
}

// settleEffects is what the empty batches of one plan have caused by ending at once, such as jobs that are now ready.
type settleEffects struct {
	plan    *create.Plan
	effects model.Effects
}

// addSettleEffects adds the effects to the results of their plans. Call it after Plan.MarkCreated, which sets the results.
func addSettleEffects(all []settleEffects) {
	for _, e := range all {
		out := &e.plan.Result
		spaceLeft := model.ReadyLimit - len(out.Ready)
		for i, row := range e.effects.Ready {
			if i < spaceLeft {
				out.Ready = append(out.Ready, row)
				continue
			}
			out.Lanes = append(out.Lanes, create.LaneOf(&row))
		}
		out.Lanes = append(out.Lanes, e.effects.Lanes...)
		out.Cascades = out.Cascades || e.effects.Cascades
	}
}

// insertContents inserts lone jobs, and everything of graphs except their rows of workflows. It then settles the empty
// batches of the graphs.
func (s *Store) insertContents(ctx context.Context, tx pgx.Tx, graphs, lone []*create.Plan) ([]settleEffects, error) {
	queueCardsAndOwners := func(q *db.Queries) error {
		return errors.Join(create.QueueCards(ctx, q, graphs), addOwners(ctx, q, graphs, lone))
	}
	if err := create.RowsOf(graphs, lone).Write(ctx, tx, queueCardsAndOwners); err != nil {
		return nil, err
	}
	return s.settleEmptyBatches(ctx, tx, graphs)
}

// settleEmptyBatches lets the rules end the batches that were released without members, and release what waits for them.
// That has to happen in the transaction that inserts them, since no job will ever end in such a batch.
func (s *Store) settleEmptyBatches(ctx context.Context, tx pgx.Tx, graphs []*create.Plan) ([]settleEffects, error) {
	var all []settleEffects
	for _, p := range graphs {
		if len(p.SettleEvents) == 0 {
			continue
		}
		effects, err := s.Decide(ctx, tx, p.ID, p.SettleEvents...)
		if err != nil {
			return nil, fmt.Errorf("settle %s: %w", p.ID, err)
		}
		all = append(all, settleEffects{p, effects})
	}
	return all, nil
}
