package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/unique"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// Within runs one transaction of the leader behind the fence. model.ErrDoubt leaves
// open whether it is durable; after any other error nothing has happened.
func (s *Store) Within(ctx context.Context, reign model.Reign, do func(tx pgx.Tx) error) error {
	tx, err := s.flushPool.BeginTx(ctx, pgx.TxOptions{IsoLevel: pgx.ReadCommitted})
	if err != nil {
		return err
	}
	defer tx.Rollback(context.WithoutCancel(ctx))
	if _, err := tx.Exec(ctx, db.FenceSQL, int64(reign.Epoch), reign.Timeline); err != nil {
		return wrapIfFenced(err)
	}
	if err := do(tx); err != nil {
		return err
	}
	return pg.Commit(ctx, tx)
}

// Pipeline is Within for statements that do not depend on each other's answers: all of it
// takes one round trip.
func (s *Store) Pipeline(ctx context.Context, reign model.Reign, queue func(b *pgx.Batch)) error {
	tx, err := s.begin(ctx, &reign)
	if err != nil {
		return err
	}
	defer tx.close()
	queue(tx.batch)
	return tx.commit(ctx)
}

// Creation is what CreateWithin has written.
type Creation struct {
	plans   []*create.Plan
	created []*create.Plan // the others joined, or are at fault
	effects []settleEffects
	results []model.Submitted
	indexes []int // of each plan, its place in out
}

// CreateWithin writes new workflows in a transaction of the leader. Their ids must
// be new. What is at fault in one of them is told in its answer, and keeps no other
// from being written.
func (s *Store) CreateWithin(ctx context.Context, tx pgx.Tx, subs []model.Submission) (*Creation, error) {
	now, err := s.clock.Now(ctx)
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
			c.plans, c.indexes = append(c.plans, p), append(c.indexes, i)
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
	for try := 1; len(keyed) > 0 && try <= 2; try++ { // keys come last: others may wait for them
		made, effects, err := s.createKeyed(ctx, tx, keyed)
		if err != nil {
			return nil, fmt.Errorf("create workflows with unique keys: %w", err)
		}
		c.created, c.effects = append(slices.Clip(c.created), made...), append(c.effects, effects...)
		var holders []uid.Workflow // holders that have ended
		keyed = slices.DeleteFunc(keyed, func(p *create.Plan) bool {
			held := keyTakenError(p)
			if held != nil {
				holders = append(holders, held.Holder)
			}
			return held == nil
		})
		if err := unique.Free(ctx, tx, holders...); err != nil {
			return nil, fmt.Errorf("free unique keys: %w", err)
		}
	}
	return c, nil
}

// keyTakenError tells who holds the key of a plan, and may end at any time; nil: the plan is
// answered.
func keyTakenError(p *create.Plan) *unique.KeyTakenError {
	var held *unique.KeyTakenError
	errors.As(p.Out.Err, &held)
	return held
}

// Became is what became of a submission, before the commit: the run that does its
// work, or why there is none. joined says that this is an earlier run, and moving that
// the unique key is changing hands and the same may succeed in a moment.
type Became struct {
	Run            uid.Workflow
	Joined, Moving bool
	Err            error
}

// Each answers for all submissions, in their order.
func (c *Creation) Each() []Became {
	all := make([]Became, len(c.results))
	for i, o := range c.results {
		all[i] = Became{Run: o.ID, Err: o.Err}
	}
	made := make(map[*create.Plan]bool, len(c.created))
	for _, p := range c.created {
		made[p] = true
	}
	for j, p := range c.plans {
		if made[p] {
			continue
		}
		b := &all[c.indexes[j]]
		b.Run, b.Joined, b.Moving, b.Err = p.Out.Run, p.Out.Err == nil, keyTakenError(p) != nil, p.Out.Err
	}
	return all
}

// Committed gives the answers of what was made, for the dispatcher. The transaction
// has committed.
func (c *Creation) Committed() []model.Submitted {
	for _, p := range c.created {
		p.MarkCreated()
	}
	addSettleEffects(c.effects)
	done := make([]model.Submitted, len(c.created))
	for i, p := range c.created {
		done[i] = p.Out
	}
	return done
}
