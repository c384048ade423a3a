package pg

import (
	"context"
	"errors"
	"io"
	"net"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/heddle-io/heddle/internal/sqlstate"
)

// CausedByData reports whether Postgres has refused a statement because of the values that it writes or reads, such as a
// text that the encoding cannot hold. Only then can one member of a group be at fault, and the others succeed without it.
// A missing right or a missing table is not caused by the data: it stops all statements alike, until somebody repairs it.
func CausedByData(err error) bool { return sqlstate.Of(Code(err)).Kind == sqlstate.Data }

// Transient reports whether an error of a transaction says nothing about its content:
// the database is away, busy, full, or ended the transaction.
func Transient(err error) bool {
	if Code(err) != "" {
		return !CausedByData(err)
	}
	var connect *pgconn.ConnectError
	var network net.Error
	return errors.As(err, &connect) || errors.As(err, &network) || pgconn.Timeout(err) || pgconn.SafeToRetry(err) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, pgconn.ErrConnClosed) ||
		errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}
