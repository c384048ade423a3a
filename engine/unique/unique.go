// Package unique (internal to the engine, not API) owns unique keys. The table unique_keys says which run holds a key.
// The table keyed says which run does the work of each submission that had a key.
//
// A run takes its key in the transaction that creates it, and loses it in the one that ends it. To avoid deadlocks, a
// transaction locks runs before keys, and keys in sorted order. The package starts no goroutine.
package unique

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// Keys reads and changes the unique keys of one database. It is safe for concurrent use.
type Keys struct {
	pool    *pgxpool.Pool
	queries *db.Queries

	// Replace lets a submission replace the run that holds its key. It returns the run that does the work, which is
	// the holder if that has already started. It returns ErrMoved if the key has gone to another run. Only the leader
	// can replace a run. The field must be set before the first submission.
	Replace func(ctx context.Context, holder uid.Workflow, sub *model.Submission) (run uid.Workflow, err error)
}

// New returns the Keys of the database to which pool connects.
func New(pool *pgxpool.Pool) *Keys { return &Keys{pool: pool, queries: db.New(pool)} }

// ErrMoved is returned if a key has changed hands since the caller read it. The caller then tries again.
var ErrMoved = errors.New("the unique key has gone to another run")

// Find returns the run that holds a key, or else the newest run that had it. If there is neither, it returns
// model.ErrNotFound.
func (k *Keys) Find(ctx context.Context, key string) (run uid.Workflow, holds bool, err error) {
	holders, err := k.queries.HolderOf(ctx, key)
	if err != nil {
		return run, false, fmt.Errorf("find unique key %q: %w", key, err)
	}
	if len(holders) > 0 {
		return holders[0].WorkflowID, holders[0].Holds, nil
	}
	earlierRuns, err := k.queries.LastOfKey(ctx, key)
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
	rows, err := k.queries.KeysOfRuns(ctx, ids)
	if err != nil {
		return nil, fmt.Errorf("read the unique keys of %d runs: %w", len(ids), err)
	}
	keys := make(map[uid.Workflow]string, len(rows))
	for _, r := range rows {
		keys[r.WorkflowID] = r.Key
	}
	return keys, nil
}

// ExplainMissingRun explains, as an error, why the caller has found no run with the id of a submission. It returns a
// *model.JoinedError if another run does its work, and a *model.WaitsError if it waits for the holder of its key. It
// returns ErrMoved if the submission has got the key, so its run exists by now or is in the inbox. It returns nil if
// no submission with a key had that id.
func (k *Keys) ExplainMissingRun(ctx context.Context, id uid.Workflow) error {
	rows, err := k.queries.RunOf(ctx, id)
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

// Forget removes the keys and the recorded submissions of runs that are being deleted. It reports whether one of the
// runs held a key.
func Forget(ctx context.Context, tx pgx.Tx, ids []uid.Workflow) (held bool, err error) {
	q := db.New(tx)
	n, err := q.ForgetKeys(ctx, ids)
	if err == nil {
		err = q.ForgetKeyed(ctx, ids)
	}
	return n > 0, err
}

// FreeExpired frees the keys of ended runs whose time has been over for an hour. Otherwise only the next submission with
// such a key would free it.
func (k *Keys) FreeExpired(ctx context.Context) error {
	return k.queries.FreeOldKeys(ctx, tables.TimeParam(time.Now()))
}

// Retain deletes the records of submissions with ids below before, if they joined runs that have been deleted.
func (k *Keys) Retain(ctx context.Context, before uid.Workflow) error {
	return k.queries.ForgetOldKeyed(ctx, before)
}
