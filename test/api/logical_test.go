package api

import (
	"context"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/embedded"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/schema"
	"github.com/heddle-io/heddle/test/harness"
)

// The recipes of the manual hold when the engine creates partitions after the subscription
// has begun.
func TestLogicalReplication(t *testing.T) {
	t.Parallel()
	blocks := pgtest.Manual(t, "../../docs/operations/postgres.md", "## Logical replication")
	without, with, ahead, sequences := blocks[0], blocks[1], blocks[2], blocks[3]
	for name, publication := range map[string]string{"without the engine's tables": without, "with them": with} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from := pgtest.Server(t, false, map[string]string{"wal_level": "logical", "max_wal_senders": "10"}).DSN()
			to := pgtest.Server(t, false, map[string]string{"wal_retrieve_retry_interval": "10ms"}).DSN()
			for _, dsn := range []string{from, to} {
				pgtest.Exec(t, dsn, `CREATE TABLE public.orders (id int PRIMARY KEY)`)
				if dsn == to && publication == without {
					continue
				}
				if err := schema.Migrate(t.Context(), dsn, ""); err != nil {
					t.Fatal(err)
				}
			}
			if publication == with { // as after pg_dump --schema-only
				for _, sql := range column(t, to, `SELECT format('DELETE FROM heddle.%I', tablename) FROM pg_tables WHERE schemaname = 'heddle'`) {
					pgtest.Exec(t, to, sql)
				}
				pgtest.Exec(t, to, ahead)
			}
			pgtest.Exec(t, from, publication)
			// Postgres refuses to update or delete rows of a published table without a key.
			if keyless := column(t, from, `SELECT tablename::text FROM pg_publication_tables
				WHERE NOT EXISTS (SELECT FROM pg_index WHERE indrelid = format('%I.%I', schemaname, tablename)::regclass AND indisprimary)`); len(keyless) > 0 {
				t.Errorf("tables without a primary key: %v", keyless)
			}
			pgtest.Exec(t, to, fmt.Sprintf(`CREATE SUBSCRIPTION shop CONNECTION '%s' PUBLICATION shop`, from))
			arrives := func(what, sql string) {
				t.Helper()
				await.Until(t, what, func() bool { return len(column(t, to, sql)) > 0 })
			}
			arrives("the tables are copied", `SELECT '' WHERE NOT EXISTS (SELECT FROM pg_subscription_rel WHERE srsubstate <> 'r')`)

			run := func(e *harness.Engine, kind string) string {
				c := Dial(t, e.Addr())
				worker := c.Work(1, map[string]Handler{kind: ok})
				defer worker.Stop()
				id := c.Put(Lone(kind, "", nil))[0]
				c.WantThrough(id, stateSucceeded)
				return id
			}
			config := harness.EngineConfig(t, from)
			e := harness.StartEngine(t, config)
			first := run(e, "before")
			embedded.Stop(t, e)
			pgtest.Exec(t, from, `INSERT INTO public.orders VALUES (1)`)
			arrives("the order has arrived", `SELECT '' FROM public.orders`)
			if publication == without {
				return
			}

			pgtest.Exec(t, to, `DROP SUBSCRIPTION shop`)
			for _, sql := range column(t, from, sequences) {
				pgtest.Exec(t, to, sql)
			}
			config.Postgres = to
			e = harness.StartEngine(t, config)
			run(e, "after")
			Dial(t, e.Addr()).WantThrough(first, stateSucceeded)
		})
	}
}

// column returns the texts that a query selects.
func column(t *testing.T, dsn, sql string) []string {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background())
	rows, _ := conn.Query(t.Context(), sql) // CollectRows returns the error
	texts, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		t.Fatal(err)
	}
	return texts
}
