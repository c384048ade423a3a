package views

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/internal/gen/db"
)

// traceReads has a tracer see the statements of the page's. It answers with the
// connections of before.
func traceReads(t testing.TB, s *opened, tracer pgx.QueryTracer) *pgxpool.Pool {
	t.Helper()
	before := s.readPool
	config := before.Config()
	config.ConnConfig.Tracer = tracer
	pool, err := pgxpool.NewWithConfig(context.Background(), config)
	if err != nil {
		t.Fatal(err)
	}
	s.readPool, s.readDB = pool, db.New(pool)
	t.Cleanup(pool.Close)
	return before
}
