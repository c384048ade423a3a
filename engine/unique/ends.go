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

// Ends are the runs with keys that a transaction ends, or brings back to life.
type Ends struct {
	ended, revived []uid.Workflow
	lostKeyErr     error
}

// Ended notes that a run ends, by its flags.
func (e *Ends) Ended(run uid.Workflow, flags int32) {
	if flags&tables.FlagUnique != 0 {
		e.ended = append(e.ended, run)
	}
}

// Again notes that a run goes on that had ended.
func (e *Ends) Again(run uid.Workflow, flags int32) {
	if flags&tables.FlagUnique != 0 {
		e.revived = append(e.revived, run)
	}
}

// Queue queues what follows for the keys. It comes last in its transaction, so that
// it finds the runs as they are then.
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

// lostKeyError is the refusal of a run whose key another one has taken.
func lostKeyError(r db.LostKeysView) error {
	if r.HolderIsNull() {
		return fmt.Errorf("%w: another workflow has just held its unique key %q; try again", model.ErrRefused, r.Key())
	}
	return fmt.Errorf("%w: workflow %s holds its unique key %q now; cancel that one, or wait until it ends", model.ErrRefused, r.Holder(), r.Key())
}

// Uncertain reports whether the transaction may commit only after Lost is known.
func (e *Ends) Uncertain() bool { return len(e.revived) > 0 }

// Lost is why a run cannot go on, once the queue has been sent.
func (e *Ends) Lost() error { return e.lostKeyErr }

// Free sets the keys of runs free that have ended, unless they keep them longer.
func (k *Keys) Free(ctx context.Context, runs ...uid.Workflow) error {
	return pgx.BeginFunc(ctx, k.pool, func(tx pgx.Tx) error { return Free(ctx, tx, runs...) })
}

// Free is the same within a transaction.
func Free(ctx context.Context, tx pgx.Tx, runs ...uid.Workflow) error {
	b := &pgx.Batch{}
	(&Ends{ended: runs}).Queue(b)
	return tx.SendBatch(ctx, b).Close()
}
