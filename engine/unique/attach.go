package unique

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/header"
	"github.com/heddle-io/heddle/internal/rules/uniquekey"
	"github.com/heddle-io/heddle/internal/uid"
)

// Join calls Wait in a transaction of its own.
func (k *Keys) Join(ctx context.Context, sub *model.Submission, holder uid.Workflow) (result model.Submitted, err error) {
	err = pg.InTx(ctx, k.pool, func(tx pgx.Tx) (err error) {
		result, err = Wait(ctx, tx, sub, holder)
		return err
	})
	return result, movedIfRetryable(err)
}

// Wait makes a submission join the holder of its key, or wait to run after the holder's end.
//
// Wait returns ErrMoved if holder no longer has the key.
func Wait(ctx context.Context, tx pgx.Tx, sub *model.Submission, holder uid.Workflow) (model.Submitted, error) {
	u := sub.Unique
	result, err := attach(ctx, db.New(tx), sub, holder, func(key *db.LockKeyRow) bool {
		return u.ConflictWith(holder).MustWait(key.Kept, key.Leaving)
	})
	if err == nil && u.SubmittingRun == holder { // the holder may have ended already; then its successor gets the key now
		err = Free(ctx, tx, holder)
	}
	return result, err
}

// AttachSuccessor makes a submission run after the end of holder, and returns the id of that run. The caller has locked
// holder, and ends it in the same transaction.
func AttachSuccessor(ctx context.Context, tx db.DBTX, sub *model.Submission, holder uid.Workflow) (run uid.Workflow, err error) {
	result, err := attach(ctx, db.New(tx), sub, holder, func(*db.LockKeyRow) bool { return true })
	return result.Run, err
}

// attach locks a key, and records in the table keyed which run does the work of a submission. If mustWait returns
// true, that is the run that waits for the holder's end; a key has at most one. Otherwise it is the holder.
func attach(ctx context.Context, q *db.Queries, sub *model.Submission, holder uid.Workflow, mustWait func(*db.LockKeyRow) bool) (model.Submitted, error) {
	u := sub.Unique
	result := model.Submitted{ID: sub.ID, Run: holder, How: model.HowJoined}
	locked, err := q.LockKey(ctx, db.LockKeyParams{Key: u.Key, Holder: holder})
	if err != nil {
		return result, err
	}
	if len(locked) == 0 {
		return result, ErrMoved
	}
	var keyed db.NoteKeyedParams
	addKeyed := func(id, run uid.Workflow) {
		keyed.Ids = append(keyed.Ids, id)
		keyed.Runs = append(keyed.Runs, run)
		keyed.Keys = append(keyed.Keys, u.Key)
		keyed.Works = append(keyed.Works, u.Work)
	}
	if mustWait(&locked[0]) {
		next := locked[0].NextID
		if next != nil {
			if err := checkOwnsWaitingRun(ctx, q, sub, holder, *next); err != nil {
				return result, err
			}
			result.Run = *next
			err = checkSameWork(ctx, q, u, *next)
		} else {
			// The run gets a new id, because the inbox may already have a row with the id of the submission.
			result.Run = uid.New()
			addKeyed(result.Run, result.Run)
		}
		conflict := u.ConflictWith(holder)
		replacesContent := conflict.ReplacesWaiting(conflict.IsSuccessor && isSuccessor(locked[0].NextBody)) // only a successor pays for decoding
		if err == nil && (next == nil || replacesContent) {
			result.How = model.HowWaits
			err = setNext(ctx, q, sub, holder, result.Run)
		}
		if err != nil {
			return result, err
		}
	}
	addKeyed(sub.ID, result.Run)
	// This violates the primary key if the submission is a repeat of one that is recorded already.
	return result, q.NoteKeyed(ctx, keyed)
}

// isSuccessor reports whether the encoded submission that waits for a key was submitted by the key's holder.
func isSuccessor(body []byte) bool {
	var s heddlev1.Submission
	return proto.Unmarshal(body, &s) == nil && header.TakeOrigin(&s) != ""
}

// checkSameWork refuses a submission if the run that waits for its key has another workflow name or job kind.
func checkSameWork(ctx context.Context, q *db.Queries, u *model.Unique, next uid.Workflow) error {
	work, err := q.WorkOf(ctx, next)
	if err == nil && work != u.Work {
		err = fmt.Errorf("%w: %s", model.ErrKeyTaken, uniquekey.AwaitedBy(next.String(), work, u.Key))
	}
	return err
}

// setNext stores run as the one that waits for the key, with the content of sub. That replaces the
// content of an earlier submission.
func setNext(ctx context.Context, q *db.Queries, sub *model.Submission, holder, run uid.Workflow) error {
	u := sub.Unique
	body, err := encodeForNextRun(u, holder, run)
	if err != nil {
		return err
	}
	if err := addOwnersOfWaitingRun(ctx, q, sub, holder, run); err != nil {
		return err
	}
	return q.SetNext(ctx, db.SetNextParams{Key: u.Key, NextID: run, NextBody: body})
}

// encodeForNextRun encodes a submission with the id run, for the time when that run gets the key from holder.
func encodeForNextRun(u *model.Unique, holder, run uid.Workflow) ([]byte, error) {
	s := &heddlev1.Submission{}
	switch {
	case u.Body != nil:
		if err := proto.Unmarshal(u.Body, s); err != nil {
			return nil, fmt.Errorf("%w: the submission cannot be decoded: %w", model.ErrInvalid, err)
		}
	case u.Message != nil:
		s = proto.CloneOf(u.Message)
	case u.SubmittingRun == holder:
		return nil, fmt.Errorf("%w: the new run would have to wait for run %s to finish, which a streamed submission cannot do; send it with Submit", model.ErrRefused, holder)
	default: // the content came in a stream and was not kept, so the client has to send it again
		return nil, model.ErrKeyBusy
	}
	// By the time the run is submitted it holds the key, so there is no conflict left to resolve.
	s.Id = run.String()
	s.OnConflict = heddlev1.OnConflict_ON_CONFLICT_JOIN
	header.TakeOrigin(s)
	if u.SubmittingRun == holder {
		header.PutOrigin(s, holder.String())
	}
	return proto.Marshal(s)
}
