package schema_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/schema"
)

// These are the versions of the tables that releases have left.
const (
	versionOf020 = 18
	versionOf030 = 24
	versionOf040 = 33
)

// databaseAt returns a database whose tables have an earlier version.
func databaseAt(t *testing.T, version int) string {
	t.Helper()
	dsn := pgtest.DSN(t)
	all, err := schema.Up(t.Context(), dsn, "")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := schema.Down(t.Context(), dsn, "", len(all)-version); err != nil {
		t.Fatal(err)
	}
	return dsn
}

// connectAsEngine opens a connection with the name that the engines of all releases use.
func connectAsEngine(t *testing.T, dsn string) *pgx.Conn {
	t.Helper()
	conn := connect(t, dsn, "heddle")
	exec(t, conn, `SET application_name = 'heddle engine heddle'`)
	return conn
}

func TestUpgradeIsRefusedBesideEnginesOlderThan040(t *testing.T) {
	for release, version := range map[string]int{"0.2.0": versionOf020, "0.3.0": versionOf030} {
		t.Run(release, func(t *testing.T) {
			dsn := databaseAt(t, version)
			engine := connectAsEngine(t, dsn)

			schema.WaitForParting(t, 0)
			err := schema.Migrate(t.Context(), dsn, "")
			if !errors.Is(err, schema.ErrInUse) || !strings.Contains(err.Error(), "stop them all before you upgrade") {
				t.Fatalf("beside the engine: %v", err)
			}
			if got := value[int](t, engine, `SELECT max(version) FROM schema_migrations`); got != version {
				t.Errorf("the refused upgrade has left version %d, want %d", got, version)
			}

			schema.WaitForParting(t, await.Patience)
			if err := engine.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := schema.Migrate(t.Context(), dsn, ""); err != nil {
				t.Errorf("after the engine has stopped: %v", err)
			}
		})
	}
}

func TestUpgradeRunsBesideEnginesOf040(t *testing.T) {
	dsn := databaseAt(t, versionOf040)
	connectAsEngine(t, dsn)
	if err := schema.Migrate(t.Context(), dsn, ""); err != nil {
		t.Error(err)
	}
}

func TestNewEnginesThatStartTogetherDoNotCountAsOldOnes(t *testing.T) {
	const (
		engines = 3
		turn    = `hashtextextended('heddle migrate heddle', 0)`
		waiting = `SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND query LIKE 'SELECT pg_try_advisory_lock%'`
	)
	dsn := databaseAt(t, versionOf020)
	schema.WaitForParting(t, time.Second)
	holder := connect(t, dsn, "heddle")
	exec(t, holder, `SELECT pg_advisory_lock(`+turn+`)`)
	results := make(chan error, engines)
	for range engines {
		go func() { results <- schema.Migrate(t.Context(), dsn, "") }()
	}
	await.Until(t, "all engines wait for their turn", func() bool { return value[int](t, holder, waiting) == engines })
	exec(t, holder, `SELECT pg_advisory_unlock(`+turn+`)`)
	for range engines {
		if err := await.Receive(t, "a migration ends", results); err != nil {
			t.Error(err)
		}
	}
}
