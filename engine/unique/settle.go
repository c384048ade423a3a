package unique

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxSettleTries bounds how often a submission looks for the holder of its key, with
// pauses that grow to a fifth of a second.
const maxSettleTries = 50

// Settle goes on with the submissions that Take has answered with Held, until each
// has its run. again submits some of them once more.
func (k *Keys) Settle(ctx context.Context, subs []model.Submission, results []model.Submitted, resubmit func([]model.Submission) []model.Submitted) {
	pause := pace.NewBackoff(time.Millisecond, 200*time.Millisecond)
	for try := 1; ; try++ {
		var toResubmit []model.Submission
		var indexes []int
		for i := range results {
			var taken *KeyTakenError
			if results[i].Err == nil || !errors.As(results[i].Err, &taken) {
				continue
			}
			result, err := k.settleOne(ctx, &subs[i], taken)
			switch {
			case err == nil:
				results[i] = result
			case !errors.Is(err, ErrMoved):
				results[i].Err = err
			case try == maxSettleTries:
				results[i].Err = model.ErrKeyBusy
			default:
				toResubmit, indexes = append(toResubmit, subs[i]), append(indexes, i)
			}
		}
		if len(toResubmit) == 0 {
			return
		}
		if try > 1 && !pause.Sleep(ctx.Done()) {
			for _, i := range indexes {
				results[i].Err = context.Cause(ctx)
			}
			return
		}
		for i, result := range resubmit(toResubmit) {
			results[indexes[i]] = result
		}
	}
}

// settleOne does what a submission asks for beside a holder. ErrMoved: it is to be
// submitted again.
func (k *Keys) settleOne(ctx context.Context, sub *model.Submission, taken *KeyTakenError) (model.Submitted, error) {
	noRun := model.Submitted{ID: sub.ID}
	switch {
	case taken.Over:
		if err := k.Free(ctx, taken.Holder); err != nil && !pg.Passing(err) {
			return noRun, err
		}
		return noRun, ErrMoved
	case taken.Holder == (uid.Workflow{}):
		return noRun, ErrMoved
	case sub.Unique.Conflict == heddlev1.OnConflict_ON_CONFLICT_REPLACE && sub.Unique.From != taken.Holder:
		if sub.Unique.Imported {
			if done, err := k.replaceInInbox(ctx, sub, taken.Holder); done || err != nil {
				return model.Submitted{ID: sub.ID, Run: taken.Holder, How: model.HowReplaced}, err
			}
		}
		run, err := k.Replace(ctx, taken.Holder, sub)
		if err != nil || run != taken.Holder {
			return model.Submitted{ID: sub.ID, Run: run, How: model.HowReplaced}, err
		}
	}
	return k.Join(ctx, sub, taken.Holder)
}

// replaceInInbox gives the content of a submission to a holder that has replaced another run, and still lies in the inbox.
// An import cannot wait until that one is created and can be cancelled, because it would be waiting for itself.
func (k *Keys) replaceInInbox(ctx context.Context, sub *model.Submission, holder uid.Workflow) (replaced bool, err error) {
	u := sub.Unique
	body, err := encodeForNextRun(u, holder, holder)
	if err != nil {
		return false, err
	}
	err = pgx.BeginFunc(ctx, k.pool, func(tx pgx.Tx) error {
		q := db.New(tx)
		locked, err := q.LockKey(ctx, db.LockKeyParams{Key: u.Key, Holder: holder})
		if err != nil || len(locked) == 0 {
			return cmp.Or(err, ErrMoved)
		}
		n, err := q.RewriteUnborn(ctx, db.RewriteUnbornParams{Holder: holder, Body: body})
		replaced = n > 0
		if !replaced || err != nil {
			return err
		}
		if next := locked[0].NextID; next != nil { // it is older than this submission
			if err := q.MergeNext(ctx, db.MergeNextParams{Key: u.Key, Holder: holder, NextID: *next}); err != nil {
				return err
			}
		}
		return q.NoteKeyed(ctx, db.NoteKeyedParams{Ids: []uid.Workflow{sub.ID}, Runs: []uid.Workflow{holder}, Keys: []string{u.Key}, Works: []string{u.Work}})
	})
	return replaced, movedIfRetryable(err)
}

// movedIfRetryable returns ErrMoved for an error after which a submission looks for its key again.
func movedIfRetryable(err error) error {
	switch {
	case err == nil, errors.Is(err, model.ErrRefused), errors.Is(err, model.ErrKeyTaken), errors.Is(err, model.ErrKeyBusy):
	case pg.Passing(err), pg.Code(err) == pg.CodeUnique, pg.LostConnection(err):
		err = ErrMoved // if it was written after all, the next look finds it
	}
	return err
}
