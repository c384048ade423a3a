package proxy

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/test/porttest"
)

// pgbouncer runs PgBouncer in front of an empty database, and returns the address of the
// database through it.
func pgbouncer(t *testing.T, settings string) *url.URL {
	t.Helper()
	path, dir, addr := program(t, "pgbouncer"), scratch(t), porttest.Addrs(t, 1)[0]
	role, address := pgtest.Role(t, pgtest.DSN(t))
	if os.Geteuid() == 0 {
		settings += "\nuser = nobody"
	}
	users, config := filepath.Join(dir, "users"), filepath.Join(dir, "pgbouncer.ini")
	write(t, users, fmt.Sprintf("%q \"secret\"\n", role))
	write(t, config, fmt.Sprintf("[databases]\n%s = host=%s port=%s\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = %s\nunix_socket_dir =\nauth_type = scram-sha-256\nauth_file = %s\n%s\n",
		address.Path[1:], address.Hostname(), address.Port(), portOf(t, addr), users, settings))
	launch(t, addr, exec.Command(path, config))
	address.Host = addr
	return address
}

func refusedStart(t *testing.T, address *url.URL, says string) {
	t.Helper()
	c := engine.DefaultConfig()
	c.Postgres, c.Ephemeral = address.String(), true
	e, err := engine.New(c)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	if err := e.Start(ctx); err == nil || ctx.Err() != nil || !strings.Contains(err.Error(), says) {
		t.Errorf("start: %v, want %q", err, says)
		_ = e.Stop(ctx) // the test has failed
	}
}

func TestPgBouncerInSessionMode(t *testing.T) {
	address := pgbouncer(t, "pool_mode = session\ndefault_pool_size = 23")
	e := startEngine(t, func(c *engine.Config) { c.Postgres, c.Ephemeral, c.Discover = address.String(), false, true })
	c := enginetest.Dial(t, e.Addr())
	worker := c.Work(4, map[string]enginetest.Handler{"k": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport { return enginetest.Succeed("") }})
	defer worker.Stop()
	for _, id := range c.Put(enginetest.Lone("k", "", nil), enginetest.Lone("k", "", nil)) {
		c.WantThrough(id, heddlev1.State_STATE_SUCCEEDED)
	}

	address.User = url.UserPassword(address.User.Username(), "wrong")
	refusedStart(t, address, "28P01")
}

// The engine refuses the pooler, and other clients find their sessions as they were.
func TestPgBouncerInTransactionMode(t *testing.T) {
	for _, c := range []struct {
		name, settings string
		sessions       int
	}{
		{"one session", "default_pool_size = 1", 1},
		{"last session first", "default_pool_size = 3", 3},
		{"two sessions in turn", "default_pool_size = 2\nserver_round_robin = 1", 2},
		{"three sessions in turn", "default_pool_size = 3\nserver_round_robin = 1", 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			address := pgbouncer(t, "pool_mode = transaction\n"+c.settings)
			before := allSessions(t, address, c.sessions)
			refusedStart(t, address, "a pooler in transaction mode")
			for pid, after := range allSessions(t, address, c.sessions) {
				if after != before[pid] {
					t.Errorf("session %d had %s, and now has %s", pid, before[pid], after)
				}
			}
		})
	}
}

// allSessions holds n sessions of a pooler at once, and returns what was set or prepared in each.
func allSessions(t *testing.T, address *url.URL, n int) map[int32]string {
	t.Helper()
	all := map[int32]string{}
	for range n {
		conn, err := pgx.Connect(t.Context(), address.String()+"&default_query_exec_mode=simple_protocol&application_name=other")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close(context.Background())
		tx, err := conn.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer tx.Rollback(context.Background())
		var pid int32
		var state string
		if err := tx.QueryRow(t.Context(), `SELECT pg_backend_pid(), concat(ARRAY(SELECT name || '=' || setting FROM pg_settings WHERE source = 'session' ORDER BY 1),
			ARRAY(SELECT statement FROM pg_prepared_statements))`).Scan(&pid, &state); err != nil {
			t.Fatal(err)
		}
		all[pid] = state
	}
	return all
}
