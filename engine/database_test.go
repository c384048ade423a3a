//go:build slow

package engine

import (
	"context"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/jackc/pgx/v5"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/postgres/pgembed"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
)

// replicated has the settings of a primary and its standby.
var replicated = map[string]string{"synchronous_commit": "on"}

// standby starts a server that follows another one.
func standby(t *testing.T, of *pgembed.Server, port int) *pgembed.Server {
	t.Helper()
	dir, err := os.MkdirTemp("", "heddle-standby-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	s, err := pgembed.Standby(t.Context(), pgembed.Config{Dir: dir, Port: port, Volatile: true, Settings: replicated}, of)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Stop(context.Background()) })
	return s
}

// The address names two servers, and the standby first: at the start, and after a
// failover when the old primary has come back as a standby.
func TestStandbyNamedFirst(t *testing.T) {
	t.Parallel()
	a := pgtest.Server(t, false, replicated)
	b := standby(t, a, 0)
	config, err := pgx.ParseConfig(a.DSN())
	if err != nil {
		t.Fatal(err)
	}
	both, err := url.Parse(a.DSN())
	if err != nil {
		t.Fatal(err)
	}
	both.Host = b.Addr() + "," + a.Addr()
	e := startEngine(t, testConfig(t, both.String()))
	c := Dial(t, e.Addr())
	worker := c.Work(4, map[string]Handler{"k": ok})
	defer worker.Stop()
	for _, id := range c.Put(Lone("k", "", nil), Lone("k", "", nil)) {
		c.WantThrough(id, stateSucceeded)
	}
	stopEngine(t, e)

	both.Host = a.Addr() + "," + b.Addr()
	next := testConfig(t, both.String())
	next.Adopt, next.Listen = true, e.Addr()
	e = startEngine(t, next)
	c.WantThrough(c.Put(Lone("k", "", nil))[0], stateSucceeded)
	if err := a.WaitForStandby(t.Context()); err != nil { // nothing is lost by the failover
		t.Fatal(err)
	}
	a.Kill()
	if err := b.Promote(t.Context()); err != nil {
		t.Fatal(err)
	}
	standby(t, b, int(config.Port))
	await.Until(t, "the engine works on the new primary", func() bool { return e.isDispatching() && e.cluster.Trouble(e.node.Status()) == "" })
	for range 40 {
		c.WantThrough(c.Put(Lone("k", "", nil))[0], stateSucceeded)
	}
}

// A server that runs out of space is made read-only for new sessions, as some
// hosters do it. It is said while it lasts, and over when it is over.
func TestReadOnlyMode(t *testing.T) {
	t.Parallel()
	e, c := newEngine(t, nil)
	db, err := pgx.Connect(t.Context(), e.cfg.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close(context.Background())
	exec := func(sql string) {
		t.Helper()
		if _, err := db.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	const others = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()`
	exec(`DO $$ BEGIN EXECUTE format('ALTER DATABASE %I SET default_transaction_read_only = on', current_database()); END $$`)
	exec(others)
	await.Until(t, "submissions are refused with the reason", func() bool {
		res, err := c.Submit(t.Context(), connect.NewRequest(&heddlev1.SubmitRequest{Submissions: []*heddlev1.Submission{Lone("k", "", nil)}}))
		if err == nil {
			r := res.Msg.GetResults()[0]
			return r.GetCode() == "unavailable" && strings.Contains(r.GetMessage(), "read-only")
		}
		return connect.CodeOf(err) == connect.CodeUnavailable && strings.Contains(err.Error(), "read-only")
	})
	await.Until(t, "the engine is not ready, for that reason", func() bool { // at first it may meet connections that have ended
		code, body := HTTPGet(t, e.URL()+"/readyz")
		return code == http.StatusServiceUnavailable && strings.Contains(body, "postgres is read-only")
	})
	if says := e.cluster.Here().GetTrouble(); !strings.Contains(says, "turn off read-only mode in Postgres") {
		t.Errorf("the status says %q", says)
	}
	exec(`DO $$ BEGIN EXECUTE format('ALTER DATABASE %I RESET default_transaction_read_only', current_database()); END $$`)
	worker := c.Work(4, map[string]Handler{"k": ok})
	defer worker.Stop()
	for range 20 {
		c.WantThrough(c.Put(Lone("k", "", nil))[0], stateSucceeded)
	}
	await.Until(t, "all is well again", func() bool {
		code, _ := HTTPGet(t, e.URL()+"/readyz")
		return code == http.StatusOK && e.cluster.Here().GetTrouble() == ""
	})
}

// A role that may have few connections gets all calls through.
func TestFewConnections(t *testing.T) {
	t.Parallel()
	dsn := pgtest.DSN(t)
	u, err := url.Parse(dsn)
	if err != nil {
		t.Fatal(err)
	}
	role := strings.TrimPrefix(u.Path, "/")
	const allowed = minConns + connsOutsidePools
	pgtest.Exec(t, dsn, `CREATE ROLE `+role+` LOGIN PASSWORD 'p' CONNECTION LIMIT 8`)
	t.Cleanup(func() {
		pgtest.Exec(t, dsn, `DROP OWNED BY `+role+` CASCADE`)
		pgtest.Exec(t, dsn, `DROP ROLE `+role)
	})
	pgtest.Exec(t, dsn, `GRANT CREATE ON DATABASE `+role+` TO `+role)
	u.User = url.UserPassword(role, "p")
	e := startEngine(t, testConfig(t, u.String()))
	c := Dial(t, e.Addr())
	worker := c.Work(10, map[string]Handler{"k": ok})
	defer worker.Stop()
	done := make(chan error, 40)
	for range cap(done) {
		go func() {
			_, err := c.Submit(t.Context(), connect.NewRequest(&heddlev1.SubmitRequest{Submissions: []*heddlev1.Submission{Lone("k", "", nil)}}))
			if err == nil {
				_, err = c.Jobs.List(t.Context(), connect.NewRequest(&heddlev1.JobServiceListRequest{}))
			}
			done <- err
		}()
	}
	for range cap(done) {
		if err := await.Receive(t, "it ends", done); err != nil {
			t.Error(err)
		}
	}
	var most int32
	for _, p := range e.pg.Pools() {
		most += p.Max
	}
	if most+connsOutsidePools > allowed {
		t.Errorf("the pools hold up to %d connections of %d", most, allowed)
	}
	if _, limit, err := e.pg.ConnectionLimit(t.Context()); err != nil || limit != allowed {
		t.Errorf("postgres allows %d, want %d (%v)", limit, allowed, err)
	}
}
