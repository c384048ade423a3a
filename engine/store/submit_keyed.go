package store

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/unique"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// writeKeyed writes those submissions of a group whose unique keys are free.
func (s *Store) writeKeyed(ctx context.Context, group []*create.Plan) error {
	return s.writeInTx(ctx, group, s.createKeyed)
}

// createKeyed takes the unique keys of a group, and inserts the runs of the submissions that get theirs. It returns those
// plans, which the caller must mark as created after the commit. All other plans get their results here.
func (s *Store) createKeyed(ctx context.Context, tx pgx.Tx, group []*create.Plan) (created []*create.Plan, effects []settleEffects, err error) {
	won, repeated, err := unique.Take(ctx, tx, group)
	if err != nil || len(won)+len(repeated) == 0 {
		return nil, nil, err
	}
	created, effects, err = s.writeMissing(ctx, tx, append(won, repeated...))
	if err != nil {
		return nil, nil, err
	}
	isNew := make(map[uid.Workflow]bool, len(created))
	for _, p := range created {
		isNew[p.ID] = true
	}
	var createdOnRepeat []*create.Plan
	for _, p := range repeated {
		switch {
		case isNew[p.ID]:
			createdOnRepeat = append(createdOnRepeat, p)
		case p.Result.Err == nil: // the first submission with this id has created the run
			p.Result.How = model.HowCreated
			p.Result.Run = p.ID
		}
	}
	var conflicting []uid.Workflow // these ids belong to runs that were submitted without a key
	for _, p := range won {
		if !isNew[p.ID] {
			p.Result = model.Submitted{ID: p.ID, Err: alreadyExists(p.ID)}
			conflicting = append(conflicting, p.ID)
		}
	}
	if len(conflicting) > 0 {
		if _, err := unique.Forget(ctx, tx, conflicting); err != nil {
			return nil, nil, err
		}
	}
	return created, effects, unique.StartHoldTimes(ctx, tx, createdOnRepeat)
}

// takeKeyOfStream takes the unique key of a streamed submission. That is the last step of its transaction, so that nobody
// waits for the key while the sender is slow. If it gets the key, the Run of the result is the submission's own id.
// If another run holds the key, it rolls the transaction back, and the submission joins that run or fails.
func (s *Store) takeKeyOfStream(ctx context.Context, tx pgx.Tx, plan *create.Plan, header *model.Submission) (result model.Submitted, err error) {
	won, repeated, err := unique.Take(ctx, tx, []*create.Plan{plan})
	if err == nil && len(won)+len(repeated) > 0 {
		var ends unique.Ends
		if len(plan.SettleEvents) > 0 { // a graph with empty batches may have ended at once
			ends.Ended(plan.ID, tables.FlagUnique)
		}
		batch := &pgx.Batch{}
		ends.Queue(batch)
		return model.Submitted{Run: plan.ID}, tx.SendBatch(ctx, batch).Close()
	}
	err = errors.Join(err, tx.Rollback(ctx))
	if err != nil {
		return result, err
	}
	results := []model.Submitted{plan.Result}
	// A stream cannot be submitted a second time from here. If the key has become free, the sender has to repeat it.
	s.Keys.Settle(ctx, []model.Submission{*header}, results, func([]model.Submission) []model.Submitted {
		return []model.Submitted{{ID: plan.ID, Err: model.ErrKeyBusy}}
	})
	if results[0].Err != nil {
		return results[0], results[0].Err
	}
	var joinedEarlier *model.JoinedError
	if results[0].How != model.HowJoined || errors.As(s.Keys.ExplainMissingRun(ctx, plan.ID), &joinedEarlier) {
		// This may repeat a join that no standby has confirmed yet. A later COMMIT settles that (C11).
		return results[0], pg.InTx(ctx, s.mainPool, func(tx pgx.Tx) error { return db.New(tx).WriteCommitRecord(ctx) })
	}
	result, err = s.Keys.Join(ctx, header, results[0].Run)
	if errors.Is(err, unique.ErrMoved) {
		err = model.ErrKeyBusy
	}
	return result, err
}

// errRunStarted says that it is too late to replace or drop a run.
var errRunStarted = errors.New("the run has started")

// Replace cancels the holder of a unique key if it has not started, and lets a submission with that key follow it.
// It returns the run that does the work, which is the holder itself if that has started.
func (s *Store) Replace(ctx context.Context, reign model.Reign, holder uid.Workflow, sub *model.Submission, leases Leases) (run uid.Workflow, effects model.Effects, err error) {
	if len(leases) > 0 {
		return holder, effects, nil
	}
	sub.Owner = s.ownerOf(sub.By, access.From(ctx).Name)
	c := command{
		name: nameCancel, id: holder, isImmediate: true,
		events: func(node dag.ID) []dag.Event { return []dag.Event{{Kind: dag.Cancel, Node: node, Force: true}} },
		precheck: func(tx *pipelinedTx) error {
			q := db.New(tx.conn)
			started, err := q.HasStarted(ctx, holder)
			if err == nil && !started {
				// A flow with messages counts as started, because their senders were told that it has them.
				started, err = q.HasMessages(ctx, holder)
			}
			if err != nil {
				return err
			}
			if started {
				return errRunStarted
			}
			run, err = unique.AttachSuccessor(ctx, tx.conn, sub, holder)
			return err
		},
	}
	effects, _, err = s.runCommand(ctx, reign, &c)
	switch {
	case errors.Is(err, errRunStarted):
		return holder, effects, nil
	case pg.Code(err) == pg.CodeUnique: // the submission is a repeat, and is already recorded under the key
		return run, effects, unique.ErrMoved
	}
	return run, effects, err
}

// splitByUniqueKey divides plans into those with a unique key and the others.
func splitByUniqueKey(plans []*create.Plan) (keyed, others []*create.Plan) {
	for _, p := range plans {
		if p.Unique != nil {
			keyed = append(keyed, p)
		} else {
			others = append(others, p)
		}
	}
	return keyed, others
}
