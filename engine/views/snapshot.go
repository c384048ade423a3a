package views

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/gen/db"
)

// beginSnapshotSQL locks the partitioned tables before the first query takes the snapshot. Otherwise partitions could be merged
// in between, and the snapshot would not see the rows that have moved.
const beginSnapshotSQL = `BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;
LOCK TABLE ONLY finished_jobs, ONLY payloads, ONLY attempts, ONLY edges, ONLY job_logs, ONLY job_progress, ONLY tags IN ACCESS SHARE MODE`

// beginSnapshot returns views whose reads all see the same snapshot of the database, until done is called.
// They have one connection, so only one goroutine may use them. Load the cards of a graph first,
// because computing them writes to the database, over another connection.
func (v *Views) beginSnapshot(ctx context.Context) (_ *Views, done func(), err error) {
	if v.readPool == nil { // v is in a snapshot already
		return v, func() {}, nil
	}
	tx, err := v.readPool.BeginTx(ctx, pgx.TxOptions{BeginQuery: beginSnapshotSQL})
	if err != nil {
		return nil, nil, fmt.Errorf("begin to read: %w", err)
	}
	inTx := *v
	inTx.readPool = nil
	inTx.mainDB, inTx.mainConn = db.New(tx), tx
	inTx.readDB = db.New(tx)
	inTx.snapshotTx = tx
	return &inTx, func() { _ = tx.Rollback(ctx) }, nil // the transaction has written nothing
}

// inSnapshot calls read with queries that all see the same snapshot of the database.
func (v *Views) inSnapshot(ctx context.Context, read func(*db.Queries) error) error {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return err
	}
	defer done()
	return read(v.readDB)
}
