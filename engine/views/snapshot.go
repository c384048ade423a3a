package views

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/gen/db"
)

// beginStill locks the partitioned tables before the first query takes the snapshot. Otherwise partitions could be merged
// in between, and the snapshot would not see the rows that have moved.
const beginStill = `BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;
LOCK TABLE ONLY finished_jobs, ONLY payloads, ONLY attempts, ONLY edges, ONLY job_logs, ONLY job_progress, ONLY tags IN ACCESS SHARE MODE`

// still returns views whose reads all see the same moment, until done is called. They have one connection, so only one
// goroutine may use them. Get a picture before: making it writes, and takes another connection.
func (v *Views) still(ctx context.Context) (_ *Views, done func(), err error) {
	if v.read == nil {
		return v, func() {}, nil
	}
	tx, err := v.read.BeginTx(ctx, pgx.TxOptions{BeginQuery: beginStill})
	if err != nil {
		return nil, nil, fmt.Errorf("begin to read: %w", err)
	}
	one := *v
	one.read, one.db, one.rdb = nil, db.New(tx), db.New(tx)
	one.moment = tx
	return &one, func() { _ = tx.Rollback(ctx) }, nil // it has written nothing
}

// snapshot runs reads that see the same state.
func (v *Views) snapshot(ctx context.Context, read func(*db.Queries) error) error {
	v, done, err := v.still(ctx)
	if err != nil {
		return err
	}
	defer done()
	return read(v.rdb)
}
