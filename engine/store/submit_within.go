package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/unique"
	"github.com/heddle-io/heddle/internal/uid"
)

// Creation is what CreateWithin has written.
type Creation struct {
	plans   []*create.Plan    // of the submissions that are valid
	indexes []int             // for each of the plans, its index in results
	results []model.Submitted // for each submission, its id and the error of planning it
	created []*create.Plan    // the plans that were inserted; the others have joined a run, or have failed
	effects []settleEffects
}

// CreateWithin writes workflows in a transaction of the leader. Their ids must be new. An invalid submission gets an
// error in its result, and does not keep the others from being written.
func (s *Store) CreateWithin(ctx context.Context, tx pgx.Tx, subs []model.Submission) (*Creation, error) {
	now, err := s.clock.NowIn(ctx, tx)
	if err != nil {
		return nil, err
	}
	c := &Creation{results: make([]model.Submitted, len(subs))}
	for i := range subs {
		p, err := s.planSubmission(ctx, &subs[i], now, now)
		if err != nil && !Refused(err) {
			return nil, err
		}
		c.results[i] = model.Submitted{ID: subs[i].ID, Err: err}
		if err == nil {
			c.plans = append(c.plans, p)
			c.indexes = append(c.indexes, i)
		}
	}
	if err := s.routes.Current(c.plans); err != nil {
		return nil, err
	}
	keyed, plain := splitByUniqueKey(c.plans)
	graphs, lone := splitGraphsAndLone(plain)
	if len(graphs) > 0 {
		if err := s.insertWorkflows(ctx, tx, graphs); err != nil {
			return nil, fmt.Errorf("create workflows: %w", err)
		}
	}
	if len(plain) > 0 {
		c.effects, err = s.insertContents(ctx, tx, graphs, lone)
		if err != nil {
			return nil, fmt.Errorf("create workflows: %w", err)
		}
	}
	c.created = plain
	// Unique keys are taken last, because others may wait for their locks until the commit.
	if err := s.createKeyedWithin(ctx, tx, c, keyed); err != nil {
		return nil, err
	}
	return c, nil
}

// createKeyedWithin adds the runs with unique keys to a creation. If a key is taken, its holder may have ended without
// freeing it. So it frees such keys, and tries those submissions a second time.
func (s *Store) createKeyedWithin(ctx context.Context, tx pgx.Tx, c *Creation, keyed []*create.Plan) error {
	for try := 1; len(keyed) > 0 && try <= 2; try++ {
		created, effects, err := s.createKeyed(ctx, tx, keyed)
		if err != nil {
			return fmt.Errorf("create workflows with unique keys: %w", err)
		}
		c.created = append(slices.Clip(c.created), created...)
		c.effects = append(c.effects, effects...)
		var blocked []*create.Plan
		var holders []uid.Workflow
		for _, p := range keyed {
			if taken := keyTakenError(p); taken != nil {
				blocked = append(blocked, p)
				holders = append(holders, taken.Holder)
			}
		}
		if err := unique.Free(ctx, tx, holders...); err != nil {
			return fmt.Errorf("free unique keys: %w", err)
		}
		keyed = blocked
	}
	return nil
}

// keyTakenError returns the error of a plan whose key is held by a run that may end at any time. It returns nil if the
// result of the plan is final.
func keyTakenError(p *create.Plan) *unique.KeyTakenError {
	var taken *unique.KeyTakenError
	errors.As(p.Result.Err, &taken)
	return taken
}

// CreationResult says what becomes of a submission if the transaction of CreateWithin commits.
type CreationResult struct {
	Run                uid.Workflow // the run that does its work
	Joined             bool         // Run is an earlier run, which holds the unique key
	KeyIsChangingHands bool         // the unique key is changing hands, so the submission may succeed in a moment
	Err                error        // why there is no run
}

// Results returns what becomes of each submission, in their order.
func (c *Creation) Results() []CreationResult {
	all := make([]CreationResult, len(c.results))
	for i, result := range c.results {
		all[i] = CreationResult{Run: result.ID, Err: result.Err}
	}
	isCreated := make(map[*create.Plan]bool, len(c.created))
	for _, p := range c.created {
		isCreated[p] = true
	}
	for i, p := range c.plans {
		if !isCreated[p] {
			all[c.indexes[i]] = CreationResult{Run: p.Result.Run, Joined: p.Result.Err == nil, KeyIsChangingHands: keyTakenError(p) != nil, Err: p.Result.Err}
		}
	}
	return all
}

// Committed returns the results of the runs that were created, with their ready jobs for the dispatcher.
// Call it after the transaction has committed.
func (c *Creation) Committed() []model.Submitted {
	for _, p := range c.created {
		p.MarkCreated()
	}
	addSettleEffects(c.effects)
	results := make([]model.Submitted, len(c.created))
	for i, p := range c.created {
		results[i] = p.Result
	}
	return results
}
