//go:build slow

package engine

import (
	"context"
	"net"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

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
