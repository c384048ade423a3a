package create

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// Pipe stands in for a connection, and collects statements for one round trip. Pass it to db.New, call methods that
// return only an error, and then send its Batch.
type Pipe struct{ pgx.Batch }

// Exec queues a statement, and never fails.
func (p *Pipe) Exec(_ context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	p.Queue(sql, args...)
	return pgconn.CommandTag{}, nil
}

// Query always fails, because the rows do not exist before the batch is sent.
func (p *Pipe) Query(context.Context, string, ...any) (pgx.Rows, error) {
	return nil, errors.New("a query that returns rows cannot be pipelined")
}

// QueryRow must not be called. It exists only because db.New needs it.
func (p *Pipe) QueryRow(context.Context, string, ...any) pgx.Row { return nil }
