package storetest

import (
	"context"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// Explainer notes the plan of every statement before it runs.
type Explainer struct {
	On    *pgxpool.Pool // nil: where the statement runs
	T     testing.TB
	Plans []string
}

// TraceQueryStart implements pgx.QueryTracer.
func (e *Explainer) TraceQueryStart(ctx context.Context, conn *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	if !strings.HasPrefix(data.SQL, "-- name:") {
		return ctx // it begins or ends a transaction
	}
	query := conn.Query
	if e.On != nil {
		query = e.On.Query
	}
	rows, err := query(context.Background(), "EXPLAIN "+data.SQL, data.Args...)
	if err != nil {
		e.T.Fatal(err)
	}
	lines, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		e.T.Fatal(err)
	}
	e.Plans = append(e.Plans, strings.Join(lines, "\n"))
	return ctx
}

// TraceQueryEnd implements pgx.QueryTracer.
func (e *Explainer) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// Take gives the plans noted since the last call.
func (e *Explainer) Take() string {
	defer func() { e.Plans = nil }()
	return strings.Join(e.Plans, "\n\n")
}
