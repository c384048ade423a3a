package engine

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"connectrpc.com/connect"
	"github.com/jackc/pgx/v5"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
)

// statements is a tracer that notes the statements of all connections.
type statements struct{ seen sync.Map }

func (s *statements) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	s.seen.Store(data.SQL, true)
	return ctx
}

func (*statements) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func (s *statements) saw(part string) (saw bool) {
	for sql := range s.seen.Range {
		saw = saw || strings.Contains(sql.(string), part)
	}
	return saw
}

// Only the hook knows the way to the server and the password, as with the Cloud SQL connector
// and IAM.
func TestBeforeConnect(t *testing.T) {
	t.Parallel()
	_, address := pgtest.Role(t, pgtest.DSN(t))
	server, tracer := address.Host, new(statements)
	address.User, address.Host = url.User(address.User.Username()), ""
	address.RawQuery += "&host=" + t.TempDir()
	config := testConfig(t, address.String())
	config.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error {
		c.Password, c.Tracer = "secret", tracer
		c.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", server)
		}
		return nil
	}
	e := startEngine(t, config)
	c := Dial(t, e.Addr())
	worker := c.Work(1, map[string]Handler{"k": ok})
	defer worker.Stop()
	c.WantThrough(c.Put(Lone("k", "", nil))[0], stateSucceeded)
	await.Until(t, "postgres answers a probe", func() bool { return e.pg.Answers(t.Context()) == nil })
	for _, sql := range []string{"INSERT INTO schema_migrations", "LISTEN"} {
		await.Until(t, "the tracer has seen "+sql, func() bool { return tracer.saw(sql) })
	}
}

func TestPasswordChanges(t *testing.T) {
	t.Parallel()
	dsn := pgtest.DSN(t)
	role, address := pgtest.Role(t, dsn)
	file := filepath.Join(t.TempDir(), "passwords")
	write := func(password string) {
		t.Helper()
		if err := os.WriteFile(file, []byte("*:*:*:*:"+password), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("secret")
	address.User = url.User(role)
	address.RawQuery += "&passfile=" + file
	e := startEngine(t, testConfig(t, address.String()))
	c := Dial(t, e.Addr())

	pgtest.Exec(t, dsn, `ALTER ROLE `+role+` PASSWORD 'another'`)
	pgtest.Exec(t, dsn, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = $1`, role)
	await.Until(t, "the engine is not ready, and says why", func() bool {
		code, body := get(t, e.URL()+"/readyz")
		return code == http.StatusServiceUnavailable && strings.Contains(body, "password authentication failed")
	})
	await.Until(t, "callers are told to try again", func() bool {
		_, err := c.Jobs.List(t.Context(), connect.NewRequest(&heddlev1.JobServiceListRequest{}))
		return connect.CodeOf(err) == connect.CodeUnavailable && strings.Contains(err.Error(), "login")
	})

	write("another")
	await.Until(t, "the engine listens for submissions", func() bool {
		return len(column(t, dsn, `SELECT query FROM pg_stat_activity WHERE usename = '`+role+`' AND query LIKE 'LISTEN%'`)) > 0
	})
	await.Until(t, "the engine is ready, and lists jobs", func() bool {
		code, _ := get(t, e.URL()+"/readyz")
		_, err := c.Jobs.List(t.Context(), connect.NewRequest(&heddlev1.JobServiceListRequest{}))
		return code == http.StatusOK && err == nil
	})
}

// Postgres gives the role no further connection, as when another program has taken all that
// are free. The leader has got its own before it needs them.
func TestLeaderWithoutNewConnections(t *testing.T) {
	t.Parallel()
	dsn := pgtest.DSN(t)
	role, address := pgtest.Role(t, dsn)
	config := replicaOf(t, address.String())
	config.Listen = "127.0.0.1:0"
	e := startEngine(t, config)
	await.Until(t, "the leader has its connections", func() bool {
		var open int32
		for _, p := range e.pg.Pools() {
			open += p.Busy + p.Idle
		}
		return open >= minConns+1 // one writes the log
	})
	pgtest.Exec(t, dsn, `ALTER ROLE `+role+` CONNECTION LIMIT 0`)
	c := Dial(t, e.Addr())
	worker := c.Work(1, map[string]Handler{"k": ok})
	defer worker.Stop()
	for range 3 {
		c.WantThrough(c.Put(Lone("k", "", nil))[0], stateSucceeded)
	}
}
