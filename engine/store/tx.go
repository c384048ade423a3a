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
	"github.com/heddle-io/heddle/engine/takeover"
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
	conn  *pgxpool.Conn // nil in somebody else's transaction
	to    sender
	batch *pgx.Batch
	read  int // rows, so far
	// checks are why the transaction may not commit, once all of it has been sent.
	checks []func() error
	// lastSteps read what the transaction has written, and queue more. They run before the checks.
	lastSteps []func(context.Context) error
	back      func() // ends the signs of life between two pipelines; nil: there are none
	// plan is set if the transaction only describes its work, which it has to do by planUntil. See plan.go.
	plan      *model.Plan
	planUntil time.Time
}

// From muchRead rows on, a transaction gives signs of life while it is decided
// about them: the server would end it as idle, every time it is tried. A million
// rows take seconds.
const muchRead = 20_000

// sender runs pipelines: a connection, or a transaction on one.
type sender interface {
	SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults
	Conn() *pgx.Conn
}

// inside is work that is a part of another transaction. It must be brought back
// before that goes on.
func inside(tx pgx.Tx) *pipelinedTx { return &pipelinedTx{to: tx, batch: &pgx.Batch{}} }

// begin takes a connection and queues the head of the transaction; nothing is
// sent yet.
func (s *Store) begin(ctx context.Context, reign *model.Reign) (*pipelinedTx, error) {
	if plan := model.PlanOf(ctx); plan != nil {
		return s.beginPlan(ctx, plan)
	}
	conn, err := s.flush.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	w := &pipelinedTx{conn: conn, to: conn, batch: &pgx.Batch{}}
	w.batch.Queue(beginSQL)
	if reign != nil {
		w.batch.Queue(db.FenceSQL, int64(reign.Epoch), reign.Timeline)
	}
	return w, nil
}

func (w *pipelinedTx) queue(sql string, args ...any) *pgx.QueuedQuery {
	if w.plan != nil { // it only writes or locks
		return &pgx.QueuedQuery{}
	}
	return w.batch.Queue(sql, args...)
}

// queueQuery queues a query whose rows are read. Call forEach on the result. It is not a method of pipelinedTx,
// because methods cannot have type parameters.
func queueQuery[V db.View](w *pipelinedTx, query db.Query[V], args ...any) queuedQuery[V] {
	if w.plan != nil {
		query = db.Query[V](forPlan(string(query)))
	}
	return queuedQuery[V]{tx: w, queued: w.batch.Queue(string(query), args...), query: query}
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
			q.tx.read++
			read(row)
		})
	})
}

// send runs what is queued and reads its answers.
func (w *pipelinedTx) send(ctx context.Context) error {
	if w.batch.Len() > 0 && w.large() {
		w.queue(db.SetIdleTimeoutSQL, pg.Millis(pg.UnkeptFor)) // as before
	}
	err := w.roundTrip(ctx)
	if err == nil && w.large() {
		w.back = pg.Keep(context.WithoutCancel(ctx), w.to.Conn(), thinkTime)
	}
	return err
}

func (w *pipelinedTx) large() bool { return w.read >= muchRead }

// bring the connection back from who keeps it.
func (w *pipelinedTx) bring() {
	if w.back != nil {
		w.back()
		w.back = nil
	}
}

func (w *pipelinedTx) roundTrip(ctx context.Context) error {
	w.bring()
	if w.batch.Len() == 0 {
		return nil
	}
	if w.large() {
		if _, err := w.to.Conn().Exec(ctx, db.SetIdleTimeoutSQL, pg.Millis(writeTime)); err != nil {
			return err
		}
	}
	batch := w.batch
	w.batch = &pgx.Batch{}
	err := fencedError(w.to.SendBatch(ctx, batch).Close())
	if w.plan != nil {
		return w.withinPlan(err)
	}
	return err
}

// commit runs what is queued and commits, in one round trip. It does not
// listen to ctx's end. model.ErrDoubt leaves open whether the transaction is
// durable; after any other error nothing has happened.
func (w *pipelinedTx) commit(ctx context.Context) error {
	if err := w.runLastSteps(ctx); err != nil {
		return err
	}
	if len(w.checks) > 0 {
		if err := w.roundTrip(ctx); err != nil {
			return err
		}
		for _, check := range w.checks {
			if err := check(); err != nil {
				return err
			}
		}
	}
	var tag pgconn.CommandTag
	w.batch.Queue(commitSQL).Exec(func(t pgconn.CommandTag) error {
		tag = t
		return nil
	})
	w.bring()
	conn := w.conn.Conn().PgConn()
	pg.TakeWarning(conn)
	err := w.roundTrip(context.WithoutCancel(ctx))
	if err == nil && tag.String() != commitSQL {
		return fmt.Errorf("commit answered %q", tag)
	}
	return pg.CommitOutcome(conn, err)
}

func (w *pipelinedTx) runLastSteps(ctx context.Context) error {
	for _, step := range w.lastSteps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// end gives the connection back; a transaction that is still open is undone.
func (w *pipelinedTx) end() {
	w.bring()
	if conn := w.conn.Conn().PgConn(); !conn.IsClosed() && conn.TxStatus() != 'I' {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		// A connection on which this goes wrong is not taken back by the pool.
		_, _ = conn.Exec(ctx, rollbackSQL).ReadAll()
	}
	w.conn.Release()
}

// fencedError makes the fence's error one to branch on.
func fencedError(err error) error {
	if pg.Code(err) == takeover.CodeFenced {
		return fmt.Errorf("%w: %w", takeover.ErrFenced, err)
	}
	return err
}
