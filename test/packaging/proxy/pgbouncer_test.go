package proxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/installed"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/test/porttest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkpgx"
	"github.com/heddle-io/heddle/sdk/sdksql"
)

// pgbouncer runs PgBouncer in front of an empty database, and returns the address of the
// database through it.
func pgbouncer(t *testing.T, settings string) *url.URL {
	t.Helper()
	_, address := pgbouncerBefore(t, pgtest.DSN(t), settings)
	return address
}

// pgbouncerBefore is pgbouncer for a given database. It also returns the new role of the address.
func pgbouncerBefore(t *testing.T, dsn, settings string) (string, *url.URL) {
	t.Helper()
	path, dir, addr := installed.Program(t, "pgbouncer"), scratch(t), porttest.Addrs(t, 1)[0]
	role, address := pgtest.Role(t, dsn)
	if os.Geteuid() == 0 {
		settings += "\nuser = nobody"
	}
	users, config := filepath.Join(dir, "users"), filepath.Join(dir, "pgbouncer.ini")
	write(t, users, fmt.Sprintf("%q \"secret\"\n", role))
	write(t, config, fmt.Sprintf("[databases]\n%s = host=%s port=%s\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = %s\nunix_socket_dir =\nauth_type = scram-sha-256\nauth_file = %s\n%s\n",
		address.Path[1:], address.Hostname(), address.Port(), portOf(t, addr), users, settings))
	launch(t, addr, exec.Command(path, config))
	address.Host = addr
	return role, address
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

// Applications may use the pooler that the engine refuses, in each of the three ways.
func TestTransactionsThroughPgBouncer(t *testing.T) {
	direct := enginetest.Database(t)
	e := startEngine(t, func(c *engine.Config) { c.Postgres = direct })
	role, address := pgbouncerBefore(t, direct, "pool_mode = transaction\ndefault_pool_size = 3\nserver_round_robin = 1")
	pgtest.Exec(t, direct, "GRANT USAGE ON SCHEMA heddle TO "+role)
	pgtest.Exec(t, direct, "GRANT INSERT ON heddle.submissions TO "+role)
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{e.URL()}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	// Prepared statements need PgBouncer 1.21. This is what pgx advises for earlier ones.
	pool, err := pgxpool.New(ctx, address.String()+"&default_query_exec_mode=exec&pool_max_conns=8")
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Close()
	db := stdlib.OpenDBFromPool(pool)
	defer db.Close()

	kind, undo := heddle.NewKind[int, heddle.None]("k"), errors.New("roll back")
	withPgx := func(submit func(tx pgx.Tx) (string, error)) func(then error) (string, error) {
		return func(then error) (id string, err error) {
			err = pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) (err error) {
				id, err = submit(tx)
				return cmp.Or(err, then)
			})
			return id, err
		}
	}
	ways := map[string]func(then error) (id string, err error){
		"sdkpgx": withPgx(func(tx pgx.Tx) (string, error) {
			run, err := sdkpgx.Submit(ctx, tx, kind.Job(1))
			if err != nil {
				return "", err
			}
			return run.ID(), nil
		}),
		"heddle_submit": withPgx(func(tx pgx.Tx) (id string, err error) {
			err = tx.QueryRow(ctx, "SELECT heddle.heddle_submit('k', $1::jsonb)::text", "1").Scan(&id)
			return id, err
		}),
		"sdksql": func(then error) (string, error) {
			tx, err := db.BeginTx(ctx, nil)
			if err != nil {
				return "", err
			}
			defer tx.Rollback()
			run, err := sdksql.Submit(ctx, tx, kind.Job(1))
			if err != nil {
				return "", err
			}
			if then == nil {
				then = tx.Commit()
			}
			return run.ID(), then
		},
	}

	const each = 20
	var mu sync.Mutex
	committed := map[string]bool{}
	var wg sync.WaitGroup
	for name, way := range ways {
		for i := range 2 * each {
			wg.Go(func() {
				then := []error{nil, undo}[i%2]
				id, err := way(then)
				if !errors.Is(err, then) {
					t.Errorf("%s: %v", name, err)
				}
				mu.Lock()
				defer mu.Unlock()
				committed[id] = err == nil
			})
		}
	}
	wg.Wait()

	// Nobody asks for the runs before they have started, which would make the engine look for them.
	started := make(chan string, len(committed))
	worker := enginetest.Dial(t, e.Addr()).Work(4, map[string]enginetest.Handler{"k": func(_ context.Context, l *heddlev1.Lease) *heddlev1.AttemptReport {
		started <- uuid.UUID(l.GetWorkflowId()).String()
		return enginetest.Succeed("")
	}})
	defer worker.Stop()
	for range each * len(ways) {
		select {
		case id := <-started:
			if !committed[id] {
				t.Errorf("%s has started twice, or was rolled back", id)
			}
			delete(committed, id)
		case <-ctx.Done():
			t.Fatal("a job that was committed has not started")
		}
	}
	for id := range committed {
		if _, err := client.Run(id).Get(ctx); !errors.Is(err, heddle.ErrNotFound) {
			t.Errorf("%s was rolled back: %v", id, err)
		}
	}
}
