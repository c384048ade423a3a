package enginetest

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/schema"
)

// Database is the DSN of a database of this test's own, as an engine leaves it that
// has only made its tables: the next one starts three times as fast as on an empty
// database.
func Database(t testing.TB) string {
	t.Helper()
	return pgtest.Filled(t, func(dsn string) error {
		ctx := context.Background()
		if err := schema.Migrate(ctx, dsn, ""); err != nil {
			return err
		}
		conn, err := pgx.Connect(ctx, dsn)
		if err != nil {
			return err
		}
		defer conn.Close(ctx)
		_, err = conn.Exec(ctx, `SET search_path = heddle; SELECT heddle_ensure_partitions(current_date - 2, current_date + 3)`)
		return err
	})
}
