package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxRunsPerDelete bounds the runs of a chain that one transaction removes, besides the named run and the last one.
const maxRunsPerDelete = 100

// DeleteRuns removes some runs of the chain that a run is in, and reports whether none is left. The named run and the last
// one go at the end, so a delete that was interrupted can be repeated by the same id or key. Errors are those of Delete.
func (s *Store) DeleteRuns(ctx context.Context, id uid.Workflow) (removed []uid.Workflow, done bool, err error) {
	err = pgx.BeginFunc(ctx, s.mainPool, func(tx pgx.Tx) error {
		q := db.New(tx)
		runs, isAll, err := nextRunsToDelete(ctx, q, id)
		if err != nil {
			return err
		}
		keys, err := q.KeysOfRuns(ctx, runs)
		if err != nil {
			return err
		}
		removed, err = deleteExistingRuns(ctx, tx, runs)
		if err != nil {
			return err
		}
		otherRuns := slices.DeleteFunc(slices.Clone(removed), func(run uid.Workflow) bool { return run == id })
		err = addDeleter(ctx, q, access.From(ctx).Name, otherRuns)
		if err != nil || !isAll {
			return err
		}
		if len(removed) == 0 {
			return model.ErrNotFound
		}
		if len(keys) > 0 {
			caller := access.From(ctx)
			if err := eraseSearchWords(ctx, q, &heddlev1.JobFilter{Unique: &keys[0].Key}, caller.Name, !caller.Scope.IsZero()); err != nil {
				return err
			}
		}
		done = true
		return addGlobalAudit(ctx, q, "delete", id.String()) // the run's own audit has just moved to the trail
	})
	if err != nil {
		return nil, false, fmt.Errorf("delete workflow %s: %w", id, err)
	}
	return removed, done, nil
}

// nextRunsToDelete returns the runs of a chain that the next transaction removes, and reports whether those are all.
func nextRunsToDelete(ctx context.Context, q *db.Queries, id uid.Workflow) (runs []uid.Workflow, isAll bool, err error) {
	// The order of the two reads matters. Once a chain has ended, it gets no further run, so the second read finds its last.
	// If somebody retries the chain meanwhile, the delete is refused when it locks that run.
	open, err := q.InOpenChains(ctx, []uid.Workflow{id})
	if err != nil {
		return nil, false, err
	}
	chain, err := flows.Resolve(ctx, q, id)
	switch {
	case err != nil:
		return nil, false, err
	case len(open) > 0 && chain.Live != id:
		return nil, false, fmt.Errorf("%w: the flow continues in run %s; cancel it, or wait until it finishes", model.ErrRefused, chain.Live)
	case len(open) > 0:
		return nil, false, errNotEnded
	}
	others, err := q.OtherRunsOfEndedChains(ctx, db.OtherRunsOfEndedChainsParams{Ids: []uid.Workflow{id}, MaxRows: maxRunsPerDelete + 1})
	for _, r := range others[:min(len(others), maxRunsPerDelete)] {
		if r.Other != chain.Live {
			runs = append(runs, r.Other)
		}
	}
	if len(others) > maxRunsPerDelete {
		return runs, false, err
	}
	return slices.Compact(append(runs, id, chain.Live)), true, err
}

// deleteExistingRuns deletes runs, and returns those that still existed.
func deleteExistingRuns(ctx context.Context, tx pgx.Tx, runs []uid.Workflow) (removed []uid.Workflow, err error) {
	for _, run := range runs {
		_, err := deleteRun(ctx, tx, run, access.From(ctx).Name)
		if err == nil {
			removed = append(removed, run)
		} else if !errors.Is(err, model.ErrNotFound) {
			return nil, err
		}
	}
	return removed, nil
}
