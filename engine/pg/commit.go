package pg

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/dsn"
	"github.com/heddle-io/heddle/internal/sqlstate"
)

// Commit ends a transaction. It does not listen to ctx's end: a cancelled
// COMMIT may be visible and still be lost with the server. An error that
// leaves the outcome open, and a WARNING, are model.ErrDoubt.
func Commit(ctx context.Context, tx pgx.Tx) error {
	conn := tx.Conn().PgConn()
	TakeWarning(conn)
	return CommitOutcome(conn, tx.Commit(context.WithoutCancel(ctx)))
}

// CommitOutcome judges what a COMMIT on conn has answered. A refusal by the
// server is certain; a lost connection and a warning are not. Whether the
// driver takes the error for one before sending does not count: it says so of
// a connection that broke while COMMIT waited for a standby.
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
