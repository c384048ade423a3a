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

// settleTries bounds how often a submission looks for the holder of its key, with
// pauses that grow to a fifth of a second.
const settleTries = 50

// Settle goes on with the submissions that Take has answered with Held, until each
// has its run. again submits some of them once more.
func (k *Keys) Settle(ctx context.Context, subs []model.Submission, out []model.Submitted, again func([]model.Submission) []model.Submitted) {
	pause := pace.NewBackoff(time.Millisecond, 200*time.Millisecond)
	for try := 1; ; try++ {
		var left []model.Submission
		var at []int
		for i := range out {
			var held *KeyTakenError
			if out[i].Err == nil || !errors.As(out[i].Err, &held) {
				continue
			}
			done, err := k.settle(ctx, &subs[i], held)
			switch {
			case err == nil:
				out[i] = done
			case !errors.Is(err, ErrMoved):
				out[i].Err = err
			case try == settleTries:
				out[i].Err = model.ErrKeyBusy
			default:
				left, at = append(left, subs[i]), append(at, i)
			}
		}
		if len(left) == 0 {
			return
		}
		if try > 1 && !pause.Sleep(ctx.Done()) {
			for _, i := range at {
				out[i].Err = context.Cause(ctx)
			}
			return
		}
		for i, done := range again(left) {
			out[at[i]] = done
		}
	}
}

// settle does what a submission asks for beside a holder. ErrMoved: it is to be
// submitted again.
func (k *Keys) settle(ctx context.Context, sub *model.Submission, held *KeyTakenError) (model.Submitted, error) {
	none := model.Submitted{ID: sub.ID}
	switch {
	case held.Over:
		if err := k.Free(ctx, held.Holder); err != nil && !pg.Passing(err) {
			return none, err
		}
		return none, ErrMoved
	case held.Holder == (uid.Workflow{}):
		return none, ErrMoved
	case sub.Unique.Conflict == heddlev1.OnConflict_ON_CONFLICT_REPLACE && sub.Unique.From != held.Holder:
		if sub.Unique.Imported {
			if done, err := k.replaceUnborn(ctx, sub, held.Holder); done || err != nil {
				return model.Submitted{ID: sub.ID, Run: held.Holder, How: model.HowReplaced}, err
			}
		}
		run, err := k.Replace(ctx, held.Holder, sub)
		if err != nil || run != held.Holder {
			return model.Submitted{ID: sub.ID, Run: run, How: model.HowReplaced}, err
		}
	}
	return k.Join(ctx, sub, held.Holder)
}

// replaceUnborn gives the content of a submission to a holder that has replaced another run, and still lies in the inbox.
// An import cannot wait until that one is created and can be cancelled, because it would be waiting for itself.
func (k *Keys) replaceUnborn(ctx context.Context, sub *model.Submission, holder uid.Workflow) (done bool, err error) {
	u := sub.Unique
	body, err := bodyOfNext(u, holder, holder)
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
		done = n > 0
		if !done || err != nil {
			return err
		}
		if next := locked[0].NextID; next != nil { // it is older than this submission
			if err := q.MergeNext(ctx, db.MergeNextParams{Key: u.Key, Holder: holder, NextID: *next}); err != nil {
				return err
			}
		}
		return q.NoteKeyed(ctx, db.NoteKeyedParams{Ids: []uid.Workflow{sub.ID}, Runs: []uid.Workflow{holder}, Keys: []string{u.Key}, Works: []string{u.Work}})
	})
	return done, movedIfPassing(err)
}

// movedIfPassing returns ErrMoved for an error after which a submission looks for its key again.
func movedIfPassing(err error) error {
	switch {
	case err == nil, errors.Is(err, model.ErrRefused), errors.Is(err, model.ErrKeyTaken), errors.Is(err, model.ErrKeyBusy):
	case pg.Passing(err), pg.Code(err) == pg.CodeUnique, pg.LostConnection(err):
		err = ErrMoved // if it was written after all, the next look finds it
	}
	return err
}
