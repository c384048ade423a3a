package unique

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// Ends collects the runs with unique keys that a transaction ends or revives, and updates their keys. The zero value
// is ready for use.
type Ends struct {
	ended, revived []uid.Workflow
	lostKeyErr     error
}

// Ended notes that a run ends. It does nothing unless the flags say that the run has a unique key.
func (e *Ends) Ended(run uid.Workflow, flags int32) {
	if flags&tables.FlagUnique != 0 {
		e.ended = append(e.ended, run)
	}
}

// Revived notes that a run that had ended is open again, such as after a retry. It does nothing unless the flags say
// that the run has a unique key.
func (e *Ends) Revived(run uid.Workflow, flags int32) {
	if flags&tables.FlagUnique != 0 {
		e.revived = append(e.revived, run)
	}
}

// Queue adds the statements that pass on or free the keys of ended runs, and take back the keys of revived runs. They
// must come last in the transaction, because they read the new states of the runs.
func (e *Ends) Queue(b *pgx.Batch) {
	if len(e.ended) > 0 {
		b.Queue(db.LockKeysSQL, e.ended)
		b.Queue(db.PassKeysSQL, e.ended)
		b.Queue(db.FreeKeysSQL, e.ended)
	}
	if len(e.revived) > 0 {
		b.Queue(db.KeepKeysSQL, e.revived)
		b.Queue(db.TakeKeysAgainSQL, e.revived)
		db.LostKeysQuery.Queue(b, e.revived).ForEach(func(r db.LostKeysView) { e.lostKeyErr = lostKeyError(r) })
	}
}

// lostKeyError explains that a run cannot be revived, because another run has taken its key.
func lostKeyError(r db.LostKeysView) error {
	if r.HolderIsNull() {
		return fmt.Errorf("%w: cannot restart this run, because another workflow held its unique key %q a moment ago; try again", model.ErrRefused, r.Key())
	}
	return model.KeyTakenBy(r.Holder(), r.Key())
}

// HasRevivedRuns reports whether a run is revived. If so, the caller must send the batch before it commits, and check that
// the run has got its key back.
func (e *Ends) HasRevivedRuns() bool { return len(e.revived) > 0 }

// LostKeyError returns an error if a revived run could not get its key back. Call it after the batch has been sent.
func (e *Ends) LostKeyError() error { return e.lostKeyErr }

// Free releases the keys of those runs that have ended, except keys that are held for a time that is not over. A run
// that waits for such a key gets it.
func (k *Keys) Free(ctx context.Context, runs ...uid.Workflow) error {
	return pgx.BeginFunc(ctx, k.pool, func(tx pgx.Tx) error { return Free(ctx, tx, runs...) })
}

// Free does what Keys.Free does, in the caller's transaction.
func Free(ctx context.Context, tx pgx.Tx, runs ...uid.Workflow) error {
	b := &pgx.Batch{}
	(&Ends{ended: runs}).Queue(b)
	return tx.SendBatch(ctx, b).Close()
}
