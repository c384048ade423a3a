package store

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/unique"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// writeKeyed writes those of a group whose unique keys are free.
func (s *Store) writeKeyed(ctx context.Context, group []*create.Plan) error {
	return s.writeInTx(ctx, group, s.createKeyed)
}

// createKeyed creates, in a transaction, the runs of submissions that get their keys,
// and answers all others. What it has made is complete once that has committed.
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
		case p.Out.Err == nil:
			p.Out.How, p.Out.Run = model.HowCreated, p.ID
		}
	}
	var conflicting []uid.Workflow // ids of work that was submitted without a key
	for _, p := range won {
		if !isNew[p.ID] {
			p.Out = model.Submitted{ID: p.ID, Err: alreadyExists(p.ID)}
			conflicting = append(conflicting, p.ID)
		}
	}
	if len(conflicting) > 0 {
		if _, err := unique.Forget(ctx, tx, conflicting); err != nil {
			return nil, nil, err
		}
	}
	return created, effects, unique.Created(ctx, tx, createdOnRepeat)
}

// takeKeyOfStream takes the key of a streamed submission, last in its transaction, so that
// nobody waits for its sender. If another run holds it, the transaction is undone, and
// the answer names that run.
func (s *Store) takeKeyOfStream(ctx context.Context, tx pgx.Tx, plan *create.Plan, header *model.Submission) (done model.Submitted, err error) {
	won, repeated, err := unique.Take(ctx, tx, []*create.Plan{plan})
	if err == nil && len(won)+len(repeated) > 0 {
		var ends unique.Ends
		if len(plan.Settle) > 0 { // it may have ended at once
			ends.Ended(plan.ID, tables.FlagUnique)
		}
		batch := &pgx.Batch{}
		ends.Queue(batch)
		return model.Submitted{Run: plan.ID}, tx.SendBatch(ctx, batch).Close()
	}
	err = errors.Join(err, tx.Rollback(ctx))
	if err != nil {
		return done, err
	}
	out := []model.Submitted{plan.Out}
	s.Keys.Settle(ctx, []model.Submission{*header}, out, func([]model.Submission) []model.Submitted {
		return []model.Submitted{{ID: plan.ID, Err: model.ErrKeyBusy}}
	})
	if out[0].Err != nil || out[0].How != model.HowJoined {
		return out[0], out[0].Err
	}
	var joinedEarlier *model.JoinedError
	if errors.As(s.Keys.RunOf(ctx, plan.ID), &joinedEarlier) {
		return out[0], nil
	}
	done, err = s.Keys.Join(ctx, header, out[0].Run)
	if errors.Is(err, unique.ErrMoved) {
		err = model.ErrKeyBusy
	}
	return done, err
}

// errRunStarted: it is too late to replace a run.
var errRunStarted = errors.New("the run has started")

// Replace cancels a run that has not started, and lets a submission follow it that
// wants its unique key. It answers with the run that does the work: the holder itself
// if that has started.
func (s *Store) Replace(ctx context.Context, reign model.Reign, holder uid.Workflow, sub *model.Submission, leased Leases) (run uid.Workflow, effects model.Effects, err error) {
	if len(leased) > 0 {
		return holder, effects, nil
	}
	c := command{
		name: "cancel", id: holder,
		events: func(node dag.ID) []dag.Event { return []dag.Event{{Kind: dag.Cancel, Node: node, Force: true}} },
		precheck: func(tx *pipelinedTx) error {
			started, err := db.New(tx.conn).HasStarted(ctx, holder)
			if err == nil && !started { // their senders were told that the flow has them
				started, err = db.New(tx.conn).HasMessages(ctx, holder)
			}
			if err == nil && started {
				err = errRunStarted
			}
			if err == nil {
				run, err = unique.Succeed(ctx, tx.conn, sub, holder)
			}
			return err
		},
	}
	effects, _, err = s.runCommand(ctx, reign, &c)
	switch {
	case errors.Is(err, errRunStarted):
		return holder, effects, nil
	case pg.Code(err) == pg.CodeUnique: // the submission was counted before, and is only repeated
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
