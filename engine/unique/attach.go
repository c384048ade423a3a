package unique

import (
	"context"
	"fmt"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/header"
	"github.com/heddle-io/heddle/internal/uid"
)

// Join is Wait in a transaction of its own.
func (k *Keys) Join(ctx context.Context, sub *model.Submission, holder uid.Workflow) (result model.Submitted, err error) {
	err = pgx.BeginFunc(ctx, k.pool, func(tx pgx.Tx) (err error) {
		result, err = Wait(ctx, tx, sub, holder)
		return err
	})
	return result, movedIfRetryable(err)
}

// Wait has a submission run when the holder of its key has ended, or joins the
// holder: as it asks, but it follows a holder that is leaving or has submitted it.
// ErrMoved if another run holds the key now.
func Wait(ctx context.Context, tx pgx.Tx, sub *model.Submission, holder uid.Workflow) (model.Submitted, error) {
	u := sub.Unique
	result, err := attach(ctx, db.New(tx), sub, holder, func(key *db.LockKeyRow) bool {
		switch {
		case u.From == holder:
			return true
		case u.Conflict == heddlev1.OnConflict_ON_CONFLICT_RUN_AGAIN && !key.Kept:
			return true
		}
		return key.Leaving
	})
	if err == nil && u.From == holder { // it may have ended, and only keep the key for its time
		err = Free(ctx, tx, holder)
	}
	return result, err
}

// Succeed has a submission run when a holder has ended that its caller has locked,
// and is about to end in the same transaction.
func Succeed(ctx context.Context, tx db.DBTX, sub *model.Submission, holder uid.Workflow) (run uid.Workflow, err error) {
	result, err := attach(ctx, db.New(tx), sub, holder, func(*db.LockKeyRow) bool { return true })
	return result.Run, err
}

// attach notes which run answers for a submission: the holder of its key, or the one
// that waits for the holder's end. follows decides.
func attach(ctx context.Context, q *db.Queries, sub *model.Submission, holder uid.Workflow, mustWait func(*db.LockKeyRow) bool) (model.Submitted, error) {
	u, result := sub.Unique, model.Submitted{ID: sub.ID, Run: holder, How: model.HowJoined}
	locked, err := q.LockKey(ctx, db.LockKeyParams{Key: u.Key, Holder: holder})
	if err != nil {
		return result, err
	}
	if len(locked) == 0 {
		return result, ErrMoved
	}
	var keyed db.NoteKeyedParams
	addKeyed := func(id, run uid.Workflow) {
		keyed.Ids, keyed.Runs = append(keyed.Ids, id), append(keyed.Runs, run)
		keyed.Keys, keyed.Works = append(keyed.Keys, u.Key), append(keyed.Works, u.Work)
	}
	if next := locked[0].NextID; mustWait(&locked[0]) {
		if next != nil {
			result.Run, err = *next, checkSameWork(ctx, q, u, *next)
		} else {
			// Not the submission's own id: under that, it may lie in the inbox.
			var id uuid.UUID
			id, err = uuid.NewV7()
			result.Run = uid.Workflow(id)
			addKeyed(result.Run, result.Run)
		}
		// Who only wants to join leaves the content of a run that waits as it is.
		// So does a successor, unless that content is an earlier successor's.
		replacesContent := u.Body != nil
		if u.From == holder {
			replacesContent = isSuccessor(locked[0].NextBody)
		}
		if err == nil && (next == nil || replacesContent) {
			result.How, err = model.HowWaits, setNext(ctx, q, u, holder, result.Run)
		}
		if err != nil {
			return result, err
		}
	}
	addKeyed(sub.ID, result.Run)
	// It fails if the submission was counted before, and is only repeated.
	return result, q.NoteKeyed(ctx, keyed)
}

// isSuccessor reports whether the submission that waits for a key has come from the key's holder.
func isSuccessor(body []byte) bool {
	var s heddlev1.Submission
	return proto.Unmarshal(body, &s) == nil && header.TakeOrigin(&s) != ""
}

// checkSameWork refuses a submission if the run that waits for its key is of another name or kind.
func checkSameWork(ctx context.Context, q *db.Queries, u *model.Unique, next uid.Workflow) error {
	work, err := q.WorkOf(ctx, next)
	if err == nil && work != u.Work {
		err = fmt.Errorf("%w: %s (%s) is waiting for the unique key %q", model.ErrKeyTaken, next, work, u.Key)
	}
	return err
}

// setNext lets a run wait. Newer submissions give it their content, and lead to it.
func setNext(ctx context.Context, q *db.Queries, u *model.Unique, holder, run uid.Workflow) error {
	body, err := encodeForNextRun(u, holder, run)
	if err != nil {
		return err
	}
	return q.SetNext(ctx, db.SetNextParams{Key: u.Key, NextID: run, NextBody: body})
}

// encodeForNextRun encodes a submission as that of a run which gets the key from a holder.
func encodeForNextRun(u *model.Unique, holder, run uid.Workflow) ([]byte, error) {
	s := &heddlev1.Submission{}
	switch {
	case u.Body != nil:
		if err := proto.Unmarshal(u.Body, s); err != nil {
			return nil, fmt.Errorf("%w: the submission cannot be decoded: %w", model.ErrInvalid, err)
		}
	case u.Message != nil:
		s = proto.CloneOf(u.Message)
	case u.From == holder:
		return nil, fmt.Errorf("%w: the successor of run %s has to wait for its end, which a stream cannot; send it with Submit", model.ErrRefused, holder)
	default: // its sender repeats it
		return nil, model.ErrKeyBusy
	}
	// When its turn comes, the key is its own.
	s.Id, s.OnConflict = run.String(), heddlev1.OnConflict_ON_CONFLICT_JOIN
	header.TakeOrigin(s)
	if u.From == holder {
		header.PutOrigin(s, holder.String())
	}
	return proto.Marshal(s)
}
