package unique

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxSettleTries limits how often Settle tries a submission whose key keeps changing hands.
const maxSettleTries = 50

// Settle resolves each result whose error is a *KeyTakenError, and overwrites it with the run of its submission or a
// final error. results has the order of subs. If a key has been freed or has changed hands meanwhile, Settle passes
// its submission to resubmit and looks at the new result.
func (k *Keys) Settle(ctx context.Context, subs []model.Submission, results []model.Submitted, resubmit func([]model.Submission) []model.Submitted) {
	pause := pace.NewBackoff(time.Millisecond, 200*time.Millisecond)
	for try := 1; ; try++ {
		var toResubmit []model.Submission
		var indexes []int
		for next := 0; next < len(results); {
			if keyTaken(&results[next]) == nil {
				next++
				continue
			}
			count, result, err := k.settleFirst(ctx, subs[next:], results[next:])
			for i := next; i < next+count; i++ {
				switch {
				case err == nil:
					results[i] = result
					results[i].ID = subs[i].ID
				case !errors.Is(err, ErrMoved):
					results[i].Err = err
				case try == maxSettleTries:
					results[i].Err = model.ErrKeyBusy
				default:
					toResubmit = append(toResubmit, subs[i])
					indexes = append(indexes, i)
				}
			}
			next += count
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

// keyTaken returns the error of a result that Settle has to resolve, and nil for any other result.
func keyTaken(result *model.Submitted) *KeyTakenError {
	taken, _ := errors.AsType[*KeyTakenError](result.Err)
	return taken
}

// settleFirst settles the first of subs, and those behind it that can share its transaction. It returns their count
// and their common result. A trigger on a large update may replace one key a thousand times, and the whole inbox
// would wait for as many commits.
func (k *Keys) settleFirst(ctx context.Context, subs []model.Submission, results []model.Submitted) (count int, result model.Submitted, err error) {
	taken := keyTaken(&results[0])
	count = countImportedReplacements(subs, results, taken.Holder)
	if count > 0 {
		replaced, err := k.replaceInInbox(ctx, subs[:count], taken.Holder)
		if replaced || err != nil {
			return count, model.Submitted{Run: taken.Holder, How: model.HowReplaced}, err
		}
	}
	result, err = k.settleOne(ctx, &subs[0], taken)
	return 1, result, err
}

// countImportedReplacements returns how many submissions at the start of subs come from the inbox and replace holder.
func countImportedReplacements(subs []model.Submission, results []model.Submitted, holder uid.Workflow) int {
	if holder == (uid.Workflow{}) {
		return 0
	}
	for i := range subs {
		taken := keyTaken(&results[i])
		metHolder := taken != nil && taken.Holder == holder && !taken.Expired
		if !metHolder || !subs[i].Unique.Imported || !subs[i].Unique.ConflictWith(holder).AsksToReplace() {
			return i
		}
	}
	return len(subs)
}

// settleOne lets a submission replace, join or wait for the holder of its key. It returns ErrMoved if the caller has
// to submit it again.
func (k *Keys) settleOne(ctx context.Context, sub *model.Submission, taken *KeyTakenError) (model.Submitted, error) {
	noRun := model.Submitted{ID: sub.ID}
	switch {
	case taken.Expired:
		if err := k.Free(ctx, taken.Holder); err != nil && !pg.Passing(err) {
			return noRun, err
		}
		return noRun, ErrMoved
	case taken.Holder == (uid.Workflow{}):
		return noRun, ErrMoved
	case sub.Unique.ConflictWith(taken.Holder).AsksToReplace():
		run, err := k.Replace(ctx, taken.Holder, sub)
		if err != nil || run != taken.Holder {
			return model.Submitted{ID: sub.ID, Run: run, How: model.HowReplaced}, err
		}
	}
	return k.Join(ctx, sub, taken.Holder)
}

// replaceInInbox gives the content of the last of subs to a holder that has not been created yet: it has replaced
// another run, and is still in the inbox. The import of the inbox cannot wait until that holder is created and can be
// cancelled, because it would be waiting for itself.
func (k *Keys) replaceInInbox(ctx context.Context, subs []model.Submission, holder uid.Workflow) (replaced bool, err error) {
	u := subs[len(subs)-1].Unique
	body, err := encodeForNextRun(u, holder, holder)
	if err != nil {
		return false, err
	}
	err = pg.InTx(ctx, k.pool, func(tx pgx.Tx) error {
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
		if next := locked[0].NextID; next != nil { // the waiting run is older than this submission, so the holder stands for it too
			if err := q.MergeNext(ctx, db.MergeNextParams{Key: u.Key, Holder: holder, NextID: *next}); err != nil {
				return err
			}
		}
		var keyed db.NoteKeyedParams
		for i := range subs {
			keyed.Ids = append(keyed.Ids, subs[i].ID)
			keyed.Runs = append(keyed.Runs, holder)
			keyed.Keys = append(keyed.Keys, u.Key)
			keyed.Works = append(keyed.Works, subs[i].Unique.Work)
		}
		return q.NoteKeyed(ctx, keyed)
	})
	return replaced, movedIfRetryable(err)
}

// movedIfRetryable returns ErrMoved in place of an error that may go away if the submission is repeated. It returns
// other errors unchanged.
func movedIfRetryable(err error) error {
	switch {
	case err == nil, errors.Is(err, model.ErrRefused), errors.Is(err, model.ErrDenied), errors.Is(err, model.ErrKeyTaken), errors.Is(err, model.ErrKeyBusy):
	case pg.Passing(err), pg.Code(err) == pg.CodeUnique, pg.LostConnection(err):
		err = ErrMoved // if the transaction did commit, the repeat finds its row in keyed
	}
	return err
}
