// Package pgtest gives tests a real PostgreSQL. One server serves all tests of
// a test binary, a fresh database each; a test that must hurt its server gets
// one of its own. With -short, tests that ask for one are left out. A package that
// uses it calls Main from its TestMain.
package pgtest

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/internal/postgres/pgembed"
	"github.com/heddle-io/heddle/internal/test/porttest"
	"github.com/heddle-io/heddle/internal/test/rounds"
)

// Env names a superuser's DSN of a server to use instead of starting one.
const Env = "HEDDLE_TEST_POSTGRES"

var shared struct {
	main   bool
	server *pgembed.Server
	dir    string

	sync.Mutex
	dsn    string
	filled string        // the database that Filled copies
	pool   *pgxpool.Pool // creates and drops databases; a new connection costs more than that
}

// Main runs the tests of a package and stops the server they shared. It
// returns the exit code for os.Exit.
func Main(m interface{ Run() int }) int {
	shared.main = true
	rounds.AtOnce()
	code := m.Run()
	if shared.filled != "" && shared.server == nil {
		if _, err := shared.pool.Exec(context.Background(), "DROP DATABASE "+shared.filled); err != nil {
			fmt.Fprintln(os.Stderr, "pgtest:", err)
			code = 1
		}
	}
	if shared.pool != nil {
		shared.pool.Close()
	}
	if shared.server != nil {
		if err := shared.server.Stop(context.Background()); err != nil {
			fmt.Fprintln(os.Stderr, "pgtest:", err)
			code = 1
		}
		os.RemoveAll(shared.dir)
	}
	return code
}

// DSN creates an empty database for this test and drops it at its end.
func DSN(t testing.TB) string {
	t.Helper()
	return create(t, "")
}

// Latin is a DSN whose database stores text as LATIN1.
func Latin(t testing.TB) string {
	t.Helper()
	return create(t, " ENCODING 'LATIN1' LOCALE 'C' TEMPLATE template0")
}

// Filled is a DSN whose database has what fill puts into an empty one. It is called
// once for all tests of the binary, which fill their databases alike.
func Filled(t testing.TB, fill func(dsn string) error) string {
	t.Helper()
	return create(t, " TEMPLATE "+filled(t, sharedDSN(t), fill))
}

func filled(t testing.TB, admin string, fill func(dsn string) error) string {
	t.Helper()
	shared.Lock()
	defer shared.Unlock()
	if shared.filled == "" {
		name := newName()
		manage(t, "CREATE DATABASE "+name+quickly)
		shared.filled = name
		if err := fill(in(t, admin, name)); err != nil {
			t.Fatal(err)
		}
	}
	return shared.filled
}

// quickly copies the files of a database, which takes a third of the time that
// pages through the log take.
const quickly = " STRATEGY file_copy"

func create(t testing.TB, options string) string {
	t.Helper()
	admin := sharedDSN(t)
	name := newName()
	manage(t, "CREATE DATABASE "+name+options+quickly)
	t.Cleanup(func() { manage(t, "DROP DATABASE IF EXISTS "+name+" WITH (FORCE)") })
	return in(t, admin, name)
}

// manage runs a statement about databases.
func manage(t testing.TB, sql string) {
	t.Helper()
	if _, err := shared.pool.Exec(context.Background(), sql); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
}

func newName() string {
	var id [6]byte
	rand.Read(id[:])
	return "test_" + hex.EncodeToString(id[:])
}

// in is the DSN of another database of the same server.
func in(t testing.TB, dsn, database string) string {
	t.Helper()
	u, err := url.Parse(dsn)
	if err != nil {
		t.Fatal(err)
	}
	u.Path = "/" + database
	return u.String()
}

// Exec runs one statement on a connection of its own.
func Exec(t testing.TB, dsn, sql string, args ...any) {
	t.Helper()
	if err := exec(dsn, sql, args...); err != nil {
		t.Fatal(err)
	}
}

func exec(dsn, sql string, args ...any) error {
	ctx := context.Background()
	conn, err := pgx.Connect(ctx, dsn)
	if err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	defer conn.Close(ctx)
	if _, err := conn.Exec(ctx, sql, args...); err != nil {
		return fmt.Errorf("%s: %w", sql, err)
	}
	return nil
}

func sharedDSN(t testing.TB) string {
	t.Helper()
	rounds.Usual(t)
	shared.Lock()
	defer shared.Unlock()
	if shared.dsn != "" {
		return shared.dsn
	}
	if !shared.main {
		t.Fatal("pgtest: the package's TestMain must call pgtest.Main")
	}
	ctx := context.Background()
	dsn := os.Getenv(Env)
	if dsn == "" {
		dir := tempDir(t)
		s, err := pgembed.Start(ctx, pgembed.Config{Dir: dir, Volatile: true, Cached: true, Logger: quiet()})
		if err != nil {
			t.Fatal(err)
		}
		shared.server, shared.dir, dsn = s, dir, s.DSN()
	}
	pool, err := pgxpool.New(ctx, dsn)
	if err != nil {
		t.Fatal(err)
	}
	shared.pool, shared.dsn = pool, dsn
	return dsn
}

// Server starts a server for this test alone, stopped at its end. With
// durable it syncs its writes, as a server in production does. Its port stays
// reserved while the server is down.
func Server(t testing.TB, durable bool, settings map[string]string) *pgembed.Server {
	t.Helper()
	rounds.Usual(t)
	dir := tempDir(t)
	config := pgembed.Config{Dir: dir, Port: porttest.Port(t), Volatile: !durable, Cached: true, Settings: settings, Logger: quiet()}
	s, err := pgembed.Start(context.Background(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Stop(context.Background()); err != nil {
			t.Error(err)
		}
		os.RemoveAll(dir)
	})
	return s
}

// tempDir differs from t.TempDir in that another user may enter it: as root,
// the server runs as one.
func tempDir(t testing.TB) string {
	dir, err := os.MkdirTemp("", "heddle-pgtest-")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

func quiet() *slog.Logger { return slog.New(slog.DiscardHandler) }

// HideTimeline makes a database refuse to tell where its log is, as Amazon Aurora
// does.
func HideTimeline(t testing.TB, dsn string) {
	t.Helper()
	Exec(t, dsn, `ALTER FUNCTION pg_catalog.pg_current_wal_insert_lsn() RENAME TO hidden_wal_insert_lsn`)
	Exec(t, dsn, `CREATE FUNCTION pg_catalog.pg_current_wal_insert_lsn() RETURNS pg_lsn LANGUAGE plpgsql AS $$ BEGIN
		RAISE 'wal_level must be set to ''logical''' USING ERRCODE = '55000', HINT = 'WAL control functions cannot be executed when wal_level < logical.'; END $$`)
}
