// Package unique (internal to the engine, not API) owns the keys of work that exists only
// once: which run holds a key (the table unique_keys), and which run answers for a
// submission that had one (the table keyed).
//
// A run takes its key in the transaction that creates it, and loses it in the one
// that ends it. Whoever locks runs and keys locks the runs first, and keys in their
// order. The package starts no goroutine.
package unique

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// Keys of one database. Safe for concurrent use.
type Keys struct {
	pool *pgxpool.Pool
	db   *db.Queries

	// Replace has a submission take the place of the run that holds its key, and
	// answers with the run that does the work: the holder, if that has started. Only
	// the leader can; ErrMoved if the key has gone to another run. It is set before
	// the first submission.
	Replace func(ctx context.Context, holder uid.Workflow, sub *model.Submission) (run uid.Workflow, err error)
}

// New returns the keys that lie behind a pool.
func New(pool *pgxpool.Pool) *Keys { return &Keys{pool: pool, db: db.New(pool)} }

// ErrMoved: the key is no longer where it was; look again.
var ErrMoved = errors.New("the unique key has gone to another run")

// Find returns the run that holds a key, else the newest one that had it;
// model.ErrNotFound if there is neither.
func (k *Keys) Find(ctx context.Context, key string) (run uid.Workflow, holds bool, err error) {
	holders, err := k.db.HolderOf(ctx, key)
	if err != nil {
		return run, false, fmt.Errorf("find unique key %q: %w", key, err)
	}
	if len(holders) > 0 {
		return holders[0].WorkflowID, holders[0].Holds, nil
	}
	earlierRuns, err := k.db.LastOfKey(ctx, key)
	if err != nil {
		return run, false, fmt.Errorf("find unique key %q: %w", key, err)
	}
	if len(earlierRuns) == 0 {
		return run, false, fmt.Errorf("%w: no run has had the unique key %q", model.ErrNotFound, key)
	}
	return earlierRuns[0], false, nil
}

// Of returns the keys with which these workflows and lone jobs were submitted.
func (k *Keys) Of(ctx context.Context, ids []uid.Workflow) (map[uid.Workflow]string, error) {
	rows, err := k.db.KeysOfRuns(ctx, ids)
	if err != nil {
		return nil, fmt.Errorf("unique keys of %d runs: %w", len(ids), err)
	}
	keys := make(map[uid.Workflow]string, len(rows))
	for _, r := range rows {
		keys[r.WorkflowID] = r.Key
	}
	return keys, nil
}

// RunOf says what became of a submission that is no run of that id. Its error is a
// *model.JoinedError if another run answers for it, a *model.WaitsError if it waits for
// the holder of its key, and ErrMoved if it has the key, and is there or comes from the
// inbox; nil if nothing is known.
func (k *Keys) RunOf(ctx context.Context, id uid.Workflow) error {
	rows, err := k.db.RunOf(ctx, id)
	switch {
	case err != nil:
		return fmt.Errorf("run of submission %s: %w", id, err)
	case len(rows) == 0:
		return nil
	case rows[0].Run != id:
		return &model.JoinedError{ID: id, Run: rows[0].Run}
	case rows[0].Holder != nil:
		return &model.WaitsError{ID: id, Holder: *rows[0].Holder, Key: rows[0].Key}
	}
	return ErrMoved
}

// Forget the keys of runs that somebody deletes, and tell whether one of them held
// one.
func Forget(ctx context.Context, tx pgx.Tx, ids []uid.Workflow) (held bool, err error) {
	q := db.New(tx)
	n, err := q.ForgetKeys(ctx, ids)
	if err == nil {
		err = q.ForgetKeyed(ctx, ids)
	}
	return n > 0, err
}

// FreeOld sets keys free whose time is over, and for which nobody has asked.
func (k *Keys) FreeOld(ctx context.Context) error { return k.db.FreeOldKeys(ctx) }

// Retain forgets the submissions before an id that joined runs which are gone.
func (k *Keys) Retain(ctx context.Context, before uid.Workflow) error {
	return k.db.ForgetOldKeyed(ctx, before)
}
