//go:build slow

package engine

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
)

// loginFault changes how an engine logs in from now on. Its open connections stay.
type loginFault func(*pgx.ConnConfig) error

// Of three engines, only one can still log in. The other follower has not noticed yet that it cannot.
func TestRefusedLeaderHandsOver(t *testing.T) {
	t.Parallel()
	for name, sql := range map[string]string{
		"another password":    "ALTER ROLE old PASSWORD 'another'",
		"no login":            "ALTER ROLE old NOLOGIN",
		"BeforeConnect fails": "",
	} {
		for _, kind := range []string{"configured", "replicas"} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				t.Parallel()
				var faults sync.Map // from the engine's id in the ring to its loginFault
				r := newRing(t, func(c *Config) {
					id, listen := c.NodeID, c.Listen
					if kind == "replicas" {
						*c = replicaOf(t, c.Postgres)
						c.Listen = listen
					}
					c.BeforeConnect = func(_ context.Context, conn *pgx.ConnConfig) error {
						if fault, ok := faults.Load(id); ok {
							return fault.(loginFault)(conn)
						}
						return nil
					}
				}, "a", "b", "c")
				fault := refusedLogin(t, r.dsn, sql)
				ids := []string{"a", "b", "c"}
				r.start(ids...)
				await.Until(t, "one engine leads", func() bool {
					ids = append(ids[1:], ids[0])
					return r.engines[ids[0]].isDispatching()
				})
				leader, heir := r.engines[ids[0]], r.engines[ids[2]]
				faults.Store(ids[1], fault)
				faults.Store(ids[0], fault)
				await.Until(t, "the engine that can log in leads, and is ready", func() bool {
					_ = leader.pg.LogIn(t.Context()) // it notices the refusal when it wants a connection
					if !heir.isDispatching() {
						return false
					}
					code, _ := HTTPGet(t, heir.URL()+"/readyz")
					return code == http.StatusOK
				})
				c := Dial(t, heir.Addr())
				worker := c.Work(1, map[string]Handler{"k": ok})
				defer worker.Stop()
				c.WantThrough(c.Put(Lone("k", "", nil))[0], stateSucceeded)
				faults.Clear()
			})
		}
	}
}

// refusedLogin returns the login of a role that sql has shut out under the name old. Without sql, the hook itself fails.
func refusedLogin(t *testing.T, dsn, sql string) loginFault {
	if sql == "" {
		return func(*pgx.ConnConfig) error { return errors.New("no token") }
	}
	role, _ := pgtest.Role(t, dsn)
	pgtest.Exec(t, dsn, strings.Replace(sql, "old", role, 1))
	return func(c *pgx.ConnConfig) error {
		c.User, c.Password = role, "secret"
		return nil
	}
}
