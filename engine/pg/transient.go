package pg

import (
	"context"
	"errors"
	"io"
	"net"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/heddle-io/heddle/internal/sqlstate"
)

// Transient reports whether an error of a transaction says nothing about its content:
// the database is away, busy, full, or ended the transaction.
func Transient(err error) bool {
	if code := Code(err); code != "" {
		return sqlstate.Of(code).Kind != sqlstate.Data
	}
	var connect *pgconn.ConnectError
	var network net.Error
	return errors.As(err, &connect) || errors.As(err, &network) || pgconn.Timeout(err) || pgconn.SafeToRetry(err) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) || errors.Is(err, pgconn.ErrConnClosed) ||
		errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}
