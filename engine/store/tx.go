package store

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// The ends of a transaction whose statements travel in pipelines. The fence is
// right under READ COMMITTED only, whatever the role's default.
const (
	beginSQL    = "BEGIN ISOLATION LEVEL READ COMMITTED"
	commitSQL   = "COMMIT"
	rollbackSQL = "ROLLBACK"
)

// pipelinedTx is a transaction whose statements are queued and sent together: one
// round trip for each send. Behind the fence, if it is given a reign: the
// fence raises, so that nothing queued behind it runs (C10).
type pipelinedTx struct {
	conn     *pgxpool.Conn // nil in somebody else's transaction
	sender   batchSender
	batch    *pgx.Batch
	rowsRead int // rows, so far
	// commitChecks are why the transaction may not commit, once all of it has been sent.
	commitChecks []func() error
	// beforeCommit read what the transaction has written, and queue more. They run before the checks.
	beforeCommit  []func(context.Context) error
	stopKeepAlive func() // ends the signs of life between two pipelines; nil: there are none
	// plan is set if the transaction only describes its work, which it has to do by planUntil. See plan.go.
	plan         *model.Plan
	planDeadline time.Time
}

// From muchRead rows on, a transaction gives signs of life while it is decided
// about them: the server would end it as idle, every time it is tried. A million
// rows take seconds.
const keepAliveFromRows = 20_000

// batchSender runs pipelines: a connection, or a transaction on one.
type batchSender interface {
	SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults
	Conn() *pgx.Conn
}

// joinTx is work that is a part of another transaction. It must be brought back
// before that goes on.
func joinTx(tx pgx.Tx) *pipelinedTx { return &pipelinedTx{sender: tx, batch: &pgx.Batch{}} }

// begin takes a connection and queues the head of the transaction; nothing is
// sent yet.
func (s *Store) begin(ctx context.Context, reign *model.Reign) (*pipelinedTx, error) {
	if plan := model.PlanOf(ctx); plan != nil {
		return s.beginPlan(ctx, plan)
	}
	conn, err := s.flushPool.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	tx := &pipelinedTx{conn: conn, sender: conn, batch: &pgx.Batch{}}
	tx.batch.Queue(beginSQL)
	if reign != nil {
		tx.batch.Queue(db.FenceSQL, int64(reign.Epoch), reign.Timeline)
	}
	return tx, nil
}

func (tx *pipelinedTx) queue(sql string, args ...any) *pgx.QueuedQuery {
	if tx.plan != nil { // it only writes or locks
		return &pgx.QueuedQuery{}
	}
	return tx.batch.Queue(sql, args...)
}

// queueQuery queues a query whose rows are read. Call forEach on the result. It is not a method of pipelinedTx,
// because methods cannot have type parameters.
func queueQuery[V db.View](tx *pipelinedTx, query db.Query[V], args ...any) queuedQuery[V] {
	if tx.plan != nil {
		query = db.Query[V](forPlan(string(query)))
	}
	return queuedQuery[V]{tx: tx, queued: tx.batch.Queue(string(query), args...), query: query}
}

// queuedQuery is a query of a pipelinedTx that has not been sent yet.
type queuedQuery[V db.View] struct {
	tx     *pipelinedTx
	query  db.Query[V]
	queued *pgx.QueuedQuery
}

// forEach arranges that read is called with each row. That happens during the next send or commit.
func (q queuedQuery[V]) forEach(read func(V)) {
	q.queued.Query(func(rows pgx.Rows) error {
		return q.query.ReadRows(rows, func(row V) {
			q.tx.rowsRead++
			read(row)
		})
	})
}

// send runs what is queued and reads its answers.
func (tx *pipelinedTx) send(ctx context.Context) error {
	if tx.batch.Len() > 0 && tx.needsKeepAlive() {
		tx.queue(db.SetIdleTimeoutSQL, pg.Millis(pg.UnkeptFor)) // as before
	}
	err := tx.roundTrip(ctx)
	if err == nil && tx.needsKeepAlive() {
		tx.stopKeepAlive = pg.Keep(context.WithoutCancel(ctx), tx.sender.Conn(), thinkTime)
	}
	return err
}

func (tx *pipelinedTx) needsKeepAlive() bool { return tx.rowsRead >= keepAliveFromRows }

// endKeepAlive the connection back from who keeps it.
func (tx *pipelinedTx) endKeepAlive() {
	if tx.stopKeepAlive != nil {
		tx.stopKeepAlive()
		tx.stopKeepAlive = nil
	}
}

func (tx *pipelinedTx) roundTrip(ctx context.Context) error {
	tx.endKeepAlive()
	if tx.batch.Len() == 0 {
		return nil
	}
	if tx.needsKeepAlive() {
		if _, err := tx.sender.Conn().Exec(ctx, db.SetIdleTimeoutSQL, pg.Millis(writeTime)); err != nil {
			return err
		}
	}
	batch := tx.batch
	tx.batch = &pgx.Batch{}
	err := wrapIfFenced(tx.sender.SendBatch(ctx, batch).Close())
	if tx.plan != nil {
		return tx.withinPlan(err)
	}
	return err
}

// commit runs what is queued and commits, in one round trip. It does not
// listen to ctx's end. model.ErrDoubt leaves open whether the transaction is
// durable; after any other error nothing has happened.
func (tx *pipelinedTx) commit(ctx context.Context) error {
	if err := tx.runBeforeCommit(ctx); err != nil {
		return err
	}
	if len(tx.commitChecks) > 0 {
		if err := tx.roundTrip(ctx); err != nil {
			return err
		}
		for _, check := range tx.commitChecks {
			if err := check(); err != nil {
				return err
			}
		}
	}
	var tag pgconn.CommandTag
	tx.batch.Queue(commitSQL).Exec(func(t pgconn.CommandTag) error {
		tag = t
		return nil
	})
	tx.endKeepAlive()
	conn := tx.conn.Conn().PgConn()
	pg.TakeWarning(conn)
	err := tx.roundTrip(context.WithoutCancel(ctx))
	if err == nil && tag.String() != commitSQL {
		return fmt.Errorf("commit answered %q", tag)
	}
	return pg.CommitOutcome(conn, err)
}

func (tx *pipelinedTx) runBeforeCommit(ctx context.Context) error {
	for _, step := range tx.beforeCommit {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// close gives the connection back; a transaction that is still open is undone.
func (tx *pipelinedTx) close() {
	tx.endKeepAlive()
	if conn := tx.conn.Conn().PgConn(); !conn.IsClosed() && conn.TxStatus() != 'I' {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		// A connection on which this goes wrong is not taken back by the pool.
		_, _ = conn.Exec(ctx, rollbackSQL).ReadAll()
	}
	tx.conn.Release()
}
