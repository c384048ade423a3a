package dsn

import (
	"context"
	"crypto/x509"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/test/porttest"
)

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

func connect(t *testing.T, address string, special map[string]string) (*pgx.Conn, error) {
	t.Helper()
	source, err := NewSource(address, nil)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := source.Connect(t.Context(), "heddle", special)
	if err == nil {
		t.Cleanup(func() { conn.Close(context.Background()) })
	}
	return conn, err
}

// Whatever the database sets for its sessions, and the address asks for: the
// connection is as the engine needs it.
func TestSettingsHold(t *testing.T) {
	address := pgtest.DSN(t)
	for _, set := range []string{
		"statement_timeout = '1s'", "idle_session_timeout = '1s'", "client_min_messages = error", "client_encoding = 'LATIN1'",
		"default_transaction_isolation = serializable", "plan_cache_mode = force_generic_plan", "search_path = public",
	} {
		pgtest.Exec(t, address, "DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET "+strings.ReplaceAll(set, "'", "''")+"', current_database()); END $$")
	}
	pgtest.Exec(t, address, `DO $$ BEGIN
		IF current_setting('transaction_timeout', true) IS NOT NULL THEN -- since 17
			EXECUTE format('ALTER DATABASE %I SET transaction_timeout = 1000', current_database());
		END IF; END $$`)
	if strings.Contains(address, "?") {
		address += "&"
	} else {
		address += "?"
	}
	conn, err := connect(t, address+"default_query_exec_mode=simple_protocol&statement_cache_capacity=0&pool_max_conns=3&search_path=nowhere",
		map[string]string{"plan_cache_mode": "force_custom_plan"})
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"statement_timeout": "0", "idle_session_timeout": "0", "client_min_messages": "warning", "client_encoding": "UTF8",
		"transaction_isolation": "read committed", "plan_cache_mode": "force_custom_plan", "search_path": `"heddle"`, "lock_timeout": "5s",
	} {
		var is string
		if err := conn.QueryRow(t.Context(), "SELECT current_setting($1)", name).Scan(&is); err != nil || is != want {
			t.Errorf("%s is %q, want %q (%v)", name, is, want, err)
		}
	}
	var limited bool
	if err := conn.QueryRow(t.Context(), "SELECT coalesce(current_setting('transaction_timeout', true), '0') <> '0'").Scan(&limited); err != nil || limited {
		t.Errorf("transactions have a time limit: %t, %v", limited, err)
	}
	rows, err := conn.Query(t.Context(), "SELECT 258::int4")
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	if !rows.Next() || string(rows.RawValues()[0]) != "\x00\x00\x01\x02" {
		t.Errorf("a number comes as %q, want it binary", rows.RawValues())
	}
}

// The proxies of Neon and Supabase pass on the name of the application and drop other
// settings of a login. PgBouncer refuses them.
func TestLoginCarriesNoSettings(t *testing.T) {
	source, err := NewSource("host=db search_path=nowhere statement_timeout=5", nil)
	if err != nil {
		t.Fatal(err)
	}
	config, err := source.Next(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	source.Require(config, "heddle", map[string]string{"work_mem": "16MB"})
	if want := map[string]string{"application_name": "heddle engine heddle"}; !maps.Equal(config.RuntimeParams, want) {
		t.Errorf("the login carries %v", config.RuntimeParams)
	}
}

func TestFilesAreReadAgain(t *testing.T) {
	dir := t.TempDir()
	passwords, roots := filepath.Join(dir, "passwords"), filepath.Join(dir, "roots")
	replace := func(password string) *x509.CertPool {
		t.Helper()
		authority := porttest.New(t)
		pem, err := os.ReadFile(authority.Issue(t, "db", nil).CA)
		if err := errors.Join(err, os.WriteFile(roots, pem, 0o600), os.WriteFile(passwords, []byte("*:*:*:*:"+password), 0o600)); err != nil {
			t.Fatal(err)
		}
		return authority.Client().RootCAs
	}
	replace("one")
	source, err := NewSource("host=db sslmode=verify-full passfile="+passwords+" sslrootcert="+roots, nil)
	if err != nil {
		t.Fatal(err)
	}
	want := replace("two")
	for _, when := range []string{"after the change", "while a file is missing"} {
		config, err := source.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if fresh := config.TLSConfig.RootCAs.Equal(want); config.Password != "two" || !fresh {
			t.Errorf("%s: password %q, new roots: %t", when, config.Password, fresh)
		}
		os.Remove(roots)
	}
}

func TestErrorsOfPoolersGetTheirCodes(t *testing.T) {
	for _, c := range []struct{ message, routine, want string }{
		{"SASL authentication failed", "", "28P01"},
		{"no more connections allowed (max_client_conn)", "", "53300"},
		{"server login has been failing, try again later (server_login_retry)", "", "08006"},
		{"server login has been failing, cached error: connect failed (server_login_retry)", "", "08006"},
		{"unsupported startup parameter: options", "", "08P01"},
		{"invalid message format", "pq_getmsgend", "08P01"},
	} {
		err := &pgconn.PgError{Severity: "FATAL", Code: "08P01", Message: c.message, Routine: c.routine}
		keeps(nil, err)
		if err.Code != c.want {
			t.Errorf("%q has the code %s, want %s", c.message, err.Code, c.want)
		}
	}
}

// A session that has lost its settings is refused, and keeps nothing of the
// question: behind a pooler, it may be somebody else's.
func TestLostSettingsAreNoticed(t *testing.T) {
	conn, err := pgx.Connect(t.Context(), pgtest.DSN(t))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background())
	err = holds(t.Context(), conn.PgConn(), []byte(`{"search_path": "\"heddle\"", "lock_timeout": "5000", "jit": "on"}`))
	var refused *pgconn.PgError
	if !errors.As(err, &refused) || refused.Code != "08P01" || !strings.Contains(refused.Message, `lock_timeout is 0 instead of 5s, search_path is "$user", public instead of "heddle"`) ||
		strings.Contains(refused.Message, "jit") {
		t.Errorf("settings that do not hold: %v", err)
	}
	var path string
	if err := conn.QueryRow(t.Context(), "SHOW search_path").Scan(&path); err != nil || path != `"$user", public` {
		t.Errorf("the question has left search_path = %s (%v)", path, err)
	}
}

// A database in read-only mode is refused to those who write. A connection that
// finds itself read-only, or lacks a statement that it had, is closed.
func TestReadOnly(t *testing.T) {
	address := pgtest.DSN(t)
	conn, err := connect(t, address, nil)
	if err != nil {
		t.Fatal(err)
	}
	again, err := connect(t, address, nil)
	if err != nil {
		t.Fatal(err)
	}
	pgtest.Exec(t, address, "DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET default_transaction_read_only = on', current_database()); END $$")
	var refused *pgconn.PgError
	if _, err := connect(t, address, nil); !errors.As(err, &refused) || refused.Code != "25006" {
		t.Errorf("connected to a database that takes no writes: %v", err)
	}
	if _, err := connect(t, address, map[string]string{"default_transaction_read_only": "on"}); err != nil {
		t.Errorf("who only reads: %v", err)
	}
	if _, err := conn.Exec(t.Context(), "SET default_transaction_read_only = on"); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Exec(t.Context(), "CREATE TABLE t ()"); !errors.As(err, &refused) || refused.Code != "25006" || !conn.IsClosed() {
		t.Errorf("a write on a read-only connection: %v, closed: %t", err, conn.IsClosed())
	}
	if _, err := again.Exec(t.Context(), "EXECUTE nothing"); !errors.As(err, &refused) || refused.Code != "26000" || !again.IsClosed() {
		t.Errorf("a lost statement: %v, closed: %t", err, again.IsClosed())
	}
}

// A server that speaks another language translates one severity of two.
func TestEnds(t *testing.T) {
	for _, c := range []struct {
		err  pgconn.PgError
		want bool
	}{
		{pgconn.PgError{Severity: "ВАЖНО", SeverityUnlocalized: "FATAL"}, true},
		{pgconn.PgError{Severity: "PANIK", SeverityUnlocalized: "PANIC"}, true},
		{pgconn.PgError{Severity: "FEHLER", SeverityUnlocalized: "ERROR"}, false},
		{pgconn.PgError{Severity: "FATAL"}, true}, // a pooler
	} {
		if got := Ends(&c.err); got != c.want || keeps(nil, &c.err) == c.want {
			t.Errorf("%+v ends the connection: %t", c.err, got)
		}
	}
}
