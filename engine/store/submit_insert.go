package store

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
)

func (s *Store) insertWorkflows(ctx context.Context, tx pgx.Tx, graphs []*create.Plan) error {
	var workflows db.InsertWorkflowsParams
	for _, p := range graphs {
		create.AddWorkflow(&workflows, p)
	}
	return db.New(tx).InsertWorkflows(ctx, workflows)
}

// settleEffects is what settling one plan has set free.
type settleEffects struct {
	plan    *create.Plan
	effects model.Effects
}

// addSettleEffects puts what was set free into the answers.
func addSettleEffects(all []settleEffects) {
	for _, e := range all {
		out := &e.plan.Out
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

// insertContents writes everything but the rows of workflows: all of new graphs
// and lone jobs, then settles the graphs that need it.
func (s *Store) insertContents(ctx context.Context, tx pgx.Tx, graphs, lone []*create.Plan) ([]settleEffects, error) {
	if err := create.RowsOf(graphs, lone).Write(ctx, tx, func(q *db.Queries) error { return create.QueueCards(ctx, q, graphs) }); err != nil {
		return nil, err
	}
	return s.settleEmptyBatches(ctx, tx, graphs)
}

// settleEmptyBatches lets the rules look at batches that were released without members: in
// the transaction that writes them, they end and set free what waits for them.
func (s *Store) settleEmptyBatches(ctx context.Context, tx pgx.Tx, graphs []*create.Plan) ([]settleEffects, error) {
	var all []settleEffects
	for _, p := range graphs {
		if len(p.Settle) == 0 {
			continue
		}
		effects, err := s.Decide(ctx, tx, p.ID, p.Settle...)
		if err != nil {
			return nil, fmt.Errorf("settle %s: %w", p.ID, err)
		}
		all = append(all, settleEffects{p, effects})
	}
	return all, nil
}
