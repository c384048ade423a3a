package pg

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/logtest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
)

// untended opens a server whose pools the test looks after.
func untended(t *testing.T, config Config) *Server {
	t.Helper()
	s := openWith(t, config)
	s.endTending()
	s.tender.Wait()
	return s
}

func wantOpen(t *testing.T, s *Server, main, flush, read int32) {
	t.Helper()
	await.Until(t, "the pools have their sizes", func() bool {
		return s.Main.Stat().TotalConns() == main && s.Flush.Stat().TotalConns() == flush && s.Read.Stat().TotalConns() == read
	})
}

func opened(s *Server) int64 {
	return s.Main.Stat().NewConnsCount() + s.Flush.Stat().NewConnsCount() + s.Read.Stat().NewConnsCount()
}

func TestLeaderKeepsItsConnections(t *testing.T) {
	t.Parallel()
	dsn := pgtest.DSN(t)
	role, address := pgtest.Role(t, dsn)
	address.RawQuery += "&pool_max_conn_idle_time=1ns&pool_max_conn_lifetime=1ns"
	s := untended(t, Config{DSN: address.String(), MaxConns: 2, FlushConns: 2, IdleTime: 1})
	for _, m := range s.managers {
		if err := m.fill(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	wantOpen(t, s, 2, 2, 1)

	pgtest.Exec(t, dsn, `ALTER ROLE `+role+` CONNECTION LIMIT 0`)
	s.closeIdle(t.Context(), true)
	s.renew(t.Context(), true)
	wantOpen(t, s, 2, 2, 1)
	if err := s.Ping(t.Context()); err != nil || opened(s) != 5 {
		t.Errorf("while postgres gives no connections, %d were opened in all: %v", opened(s), err)
	}

	pgtest.Exec(t, dsn, `ALTER ROLE `+role+` CONNECTION LIMIT -1`)
	s.renew(t.Context(), true)
	wantOpen(t, s, 1, 1, 0) // the old ones go one by one

	s.closeIdle(t.Context(), false)
	wantOpen(t, s, 0, 0, 0)
}

// A leader that gets fewer connections than it would like stays ready.
func TestLeaderOnAFullServer(t *testing.T) {
	t.Parallel()
	dsn := pgtest.DSN(t)
	role, address := pgtest.Role(t, dsn)
	var log logtest.Log
	s := untended(t, Config{DSN: address.String(), Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err := s.Ping(t.Context()); err != nil {
		t.Fatal(err)
	}
	pgtest.Exec(t, dsn, `ALTER ROLE `+role+` CONNECTION LIMIT 0`)
	for range 2 {
		s.renew(t.Context(), true)
	}
	if err := s.Ping(t.Context()); err != nil || strings.Count(log.String(), "too few free connections") != 1 {
		t.Errorf("ping: %v, log:\n%s", err, log.String())
	}
}

// An old connection that stays in use is no reason to log in again and again.
func TestOldConnectionInUse(t *testing.T) {
	t.Parallel()
	var logins atomic.Int32
	_, address := pgtest.Role(t, pgtest.DSN(t))
	address.RawQuery += "&pool_max_conn_lifetime=1ns"
	s := untended(t, Config{DSN: address.String(), BeforeConnect: func(context.Context, *pgx.ConnConfig) error {
		logins.Add(1)
		return nil
	}})
	conn, err := s.Flush.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Release()
	s.renew(t.Context(), false)
	if logins.Load() != 1 {
		t.Errorf("%d logins", logins.Load())
	}
}

// The connection that is open still works. Nobody but the server itself tries another login.
func TestRefusedLogin(t *testing.T) {
	t.Parallel()
	errNoToken := errors.New("no token")
	for _, c := range []struct{ name, harm, mend, says string }{
		{"password", `ALTER ROLE $role PASSWORD 'another'`, `ALTER ROLE $role PASSWORD 'secret'`, "password"},
		{"no login", `ALTER ROLE $role NOLOGIN`, `ALTER ROLE $role LOGIN`, "not permitted to log in"},
		{"no right", `REVOKE CONNECT ON DATABASE $db FROM PUBLIC`, `GRANT CONNECT ON DATABASE $db TO PUBLIC`, "permission denied"},
		{"hook", ``, ``, "BeforeConnect"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			dsn := pgtest.DSN(t)
			role, address := pgtest.Role(t, dsn)
			names := strings.NewReplacer("$role", role, "$db", address.Path[1:])
			var harmed atomic.Bool
			s := openWith(t, Config{DSN: address.String(), BeforeConnect: func(context.Context, *pgx.ConnConfig) error {
				if c.harm == "" && harmed.Load() {
					return errNoToken
				}
				return nil
			}})
			if err := s.Ping(t.Context()); err != nil {
				t.Fatal(err)
			}
			harmed.Store(true)
			pgtest.Exec(t, dsn, names.Replace(c.harm))
			if err := s.Main.Ping(t.Context()); err == nil || !Transient(err) || c.harm == "" && !errors.Is(err, errNoToken) {
				t.Fatalf("a new connection: %v", err)
			}
			if err := s.Flush.Ping(t.Context()); err != nil {
				t.Errorf("the old connection: %v", err)
			}
			if err := s.Ping(t.Context()); err == nil || !strings.Contains(s.Trouble(), c.says) {
				t.Errorf("ping: %v, trouble: %q", err, s.Trouble())
			}
			harmed.Store(false)
			pgtest.Exec(t, dsn, names.Replace(c.mend))
			await.Until(t, "the trouble is over", func() bool { return s.Ping(t.Context()) == nil && s.Trouble() == "" })
			s.complaint.mu.Lock()
			defer s.complaint.mu.Unlock()
			if s.complaint.login.err != nil {
				t.Error("the complaint has only expired")
			}
		})
	}
}

// After one pool discards a dead connection, all pools check their idle connections before reusing them.
func TestLostConnectionIsNoticedInAllPools(t *testing.T) {
	t.Parallel()
	dsn := pgtest.DSN(t)
	s := untended(t, Config{DSN: dsn, MaxConns: 2, FlushConns: 2})
	for _, m := range s.managers {
		if err := m.fill(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	first, err := s.Flush.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	pgtest.Exec(t, dsn, `SELECT pg_terminate_backend(pid, $1) FROM pg_stat_activity
		WHERE datname = current_database() AND pid <> pg_backend_pid()`, await.Patience.Milliseconds())
	for _, m := range s.managers { // so that no connection is pinged merely because it has been idle
		for _, conn := range m.takeIdle(t.Context()) {
			m.use(conn.Conn())
			conn.Release()
		}
	}
	if err := first.Ping(t.Context()); err == nil {
		t.Error("a terminated connection still works")
	}
	first.Release()
	wantOpen(t, s, 2, 1, 1)

	for i, m := range s.managers {
		if _, err := m.pool.Exec(t.Context(), `SELECT 1`); err != nil {
			t.Errorf("pool %d: %v", i, err)
		}
	}
}
