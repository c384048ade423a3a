package pg

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/postgres/dsn"
	"github.com/heddle-io/heddle/internal/postgres/sqlstate"
)

// Tx is a transaction whose Commit tells a certain outcome from a doubtful one (C11).
// A pgxpool transaction cannot do that: its Commit returns the connection to the pool,
// where the next user drops the warning of that COMMIT, or adds another.
type Tx struct {
	pgx.Tx
	conn *pgxpool.Conn // nil once the transaction has ended
}

// Begin starts a READ COMMITTED transaction on a connection of the pool.
// The caller must end it with Commit or Rollback.
func Begin(ctx context.Context, pool *pgxpool.Pool) (*Tx, error) {
	conn, err := pool.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	tx, err := conn.BeginTx(ctx, pgx.TxOptions{IsoLevel: pgx.ReadCommitted})
	if err != nil {
		conn.Release()
		return nil, err
	}
	return &Tx{Tx: tx, conn: conn}, nil
}

// InTx calls write in a transaction, and commits if write returns nil.
func InTx(ctx context.Context, pool *pgxpool.Pool, write func(pgx.Tx) error) error {
	tx, err := Begin(ctx, pool)
	if err != nil {
		return err
	}
	defer tx.Rollback(context.WithoutCancel(ctx))
	if err := write(tx); err != nil {
		return err
	}
	return tx.Commit(ctx)
}

// Commit ends the transaction. It does not listen to ctx's end: a cancelled
// COMMIT may be visible and still be lost with the server. An error that
// leaves the outcome open, and a WARNING, are model.ErrDoubt.
func (tx *Tx) Commit(ctx context.Context) error {
	if tx.conn == nil {
		return pgx.ErrTxClosed
	}
	defer tx.release()
	conn := tx.conn.Conn().PgConn()
	TakeWarning(conn) // drops an earlier warning, which would make this COMMIT look doubtful
	return CommitOutcome(conn, tx.Tx.Commit(context.WithoutCancel(ctx)))
}

// Rollback ends the transaction without its writes. After its end, it returns pgx.ErrTxClosed.
func (tx *Tx) Rollback(ctx context.Context) error {
	if tx.conn == nil {
		return pgx.ErrTxClosed
	}
	defer tx.release()
	return tx.Tx.Rollback(ctx)
}

func (tx *Tx) release() {
	tx.conn.Release()
	tx.conn = nil
}

// CommitOutcome judges what a COMMIT on conn has answered. A refusal by the
// server is certain; a lost connection and a warning are not. Whether the
// driver takes the error for one before sending does not count: it says so of
// a connection that broke while COMMIT waited for a standby.
// The caller must not have given conn back to its pool yet.
func CommitOutcome(conn *pgconn.PgConn, err error) error {
	if err == nil {
		if message, warned := TakeWarning(conn); warned {
			return fmt.Errorf("%w: %s", model.ErrDoubt, message)
		}
		return nil
	}
	var refused *pgconn.PgError
	if errors.As(err, &refused) && !endsConnection(refused) || errors.Is(err, pgx.ErrTxCommitRollback) {
		return err
	}
	return fmt.Errorf("%w: %w", model.ErrDoubt, err)
}

// endsConnection tells the errors with which a server says goodbye: they may
// reach a client instead of the answer to its COMMIT.
func endsConnection(err *pgconn.PgError) bool {
	return dsn.Ends(err) || strings.HasPrefix(err.Code, "57")
}

// LostConnection tells the errors that say nothing of what was sent.
func LostConnection(err error) bool {
	var refused *pgconn.PgError
	return !errors.As(err, &refused) || endsConnection(refused)
}

// Code gives the error's SQLSTATE, or "".
func Code(err error) string {
	if e := sqlstate.Find(err); e != nil {
		return e.SQLState()
	}
	return ""
}

// The SQLSTATEs on which callers branch by themselves; sqlstate knows what the
// others have in common.
const (
	CodeUnique      = "23505"
	CodeLockTimeout = "55P03"

	codeTooManyConnections = "53300"
	codeWrongPassword      = "28P01"
	codeNoPrivilege        = "42501"
)

// Passing tells the errors that another try may not meet.
func Passing(err error) bool { return sqlstate.Of(Code(err)).Kind == sqlstate.Conflict }
