package pg

import (
	"context"
	"errors"
	"io"
	"net"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/heddle-io/heddle/internal/postgres/sqlstate"
)

// CausedByData reports whether Postgres has refused a statement because of the values that it writes or reads, such as a
// text that the encoding cannot hold.
// A missing right or a missing table is not caused by the data: the same values succeed once somebody has repaired it.
func CausedByData(err error) bool { return sqlstate.Of(Code(err)).Kind == sqlstate.Data }

// MayConcernOneRow reports whether the rest of a group may succeed without the member that has caused an error. That is so
// for the data's faults, and for a missing right, since a policy or a trigger may refuse some rows and let others pass.
func MayConcernOneRow(err error) bool {
	const insufficientPrivilege = "42501"
	return CausedByData(err) || Code(err) == insufficientPrivilege
}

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
