//go:build slow

package engine

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/test/porttest"
)

// The symptoms and alarms in docs/operations hold for both kinds of engine, at the leader and at followers.

// threeOf starts three engines of one kind, each with a port.
func threeOf(t *testing.T, dsn string, discover bool, changes ...func(*Config)) []*Engine {
	t.Helper()
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	addrs := porttest.Addrs(t, 3)
	var all []*Engine
	for i, addr := range addrs {
		c := replicaOf(t, dsn)
		if !discover {
			c = testConfig(t, dsn)
			c.NodeID, c.Peers, c.ClusterExpect, c.RaftProfile = fmt.Sprint("n", i), addrs, len(addrs), "wan"
		}
		c.Listen = addr
		for _, change := range changes {
			change(&c)
		}
		all = append(all, startEngine(t, c))
	}
	return all
}

// metric is the value of the first series with a name; -1: there is none.
func metric(t *testing.T, e *Engine, name string) float64 {
	t.Helper()
	_, body := enginetest.HTTPGet(t, e.URL()+"/metrics")
	found := regexp.MustCompile(`(?m)^` + name + `(?:\{.*\})? (\S+)$`).FindStringSubmatch(body)
	if found == nil {
		return -1
	}
	v, err := strconv.ParseFloat(found[1], 64)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// allWell waits until every engine is ready and has no trouble, and returns the leader.
func allWell(t *testing.T, all []*Engine) (leader *Engine) {
	t.Helper()
	await.Until(t, "all are well", func() bool {
		leader = nil
		for _, e := range all {
			code, _ := enginetest.HTTPGet(t, e.URL()+"/readyz")
			if s := e.cluster.Status(t.Context()); code != http.StatusOK || !s.GetDispatching() || s.GetStalled() != "" || metric(t, e, "heddle_trouble") != 0 {
				return false
			}
			if metric(t, e, "heddle_ready") != 1 {
				return false
			}
			if e.isDispatching() {
				leader = e
			}
		}
		return leader != nil
	})
	return leader
}

// allAil waits until no engine is ready, and each of them says that no job starts and why.
func allAil(t *testing.T, all []*Engine, why string) {
	t.Helper()
	for _, e := range all {
		await.Until(t, e.cfg.NodeID+" says: "+why, func() bool {
			code, body := enginetest.HTTPGet(t, e.URL()+"/readyz")
			s := e.cluster.Status(t.Context())
			return code == http.StatusServiceUnavailable && strings.Contains(body, why) &&
				(!s.GetDispatching() || s.GetStalled() != "") && strings.Contains(s.String(), why)
		})
	}
}

func TestHealthWhilePostgresAils(t *testing.T) {
	for name, discover := range map[string]bool{"replicas": true, "a configured cluster": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			primary := pgtest.Server(t, false, replicated)
			second := standby(t, primary, porttest.Port(t))
			both, err := url.Parse(primary.DSN())
			if err != nil {
				t.Fatal(err)
			}
			both.Host = second.Addr() + "," + primary.Addr()
			all := threeOf(t, both.String(), discover)
			ail := func(why string) {
				t.Helper()
				allAil(t, all, why)
				for _, e := range all {
					await.Until(t, "the alarm of "+e.cfg.NodeID, func() bool { return metric(t, e, "heddle_trouble") == 1 && metric(t, e, "heddle_ready") == 0 })
				}
			}
			recovers := func() {
				t.Helper()
				allWell(t, all)
				c := inside(t, all[2])
				succeeds(t, c, submitted(t, c, echo.Job(1)))
			}
			allWell(t, all)
			serveEcho(t, all[1])
			recovers()

			readOnly := func(value string) {
				pgtest.Exec(t, primary.DSN(), "ALTER SYSTEM SET default_transaction_read_only = "+value)
				pgtest.Exec(t, primary.DSN(), "SELECT pg_reload_conf()")
			}
			readOnly("on")
			ail("read-only")
			readOnly("off")
			recovers()

			primary.Kill()
			ail("read-only") // only the standby can be reached
			second.Kill()
			ail("postgres cannot be reached")
			relaunch(t, primary)
			recovers()
		})
	}
}

func TestFollowersOfALeaderThatHandsOutNothing(t *testing.T) {
	t.Parallel()
	allAil(t, threeOf(t, foreignDatabase(t), false), "belongs to another cluster")
}

func TestHealthWhileARightIsMissing(t *testing.T) {
	for name, discover := range map[string]bool{"replicas": true, "a configured cluster": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := pgtest.Server(t, false, nil)
			dsn, err := url.Parse(server.DSN())
			if err != nil {
				t.Fatal(err)
			}
			pgtest.Exec(t, server.DSN(), "CREATE ROLE app LOGIN PASSWORD 'secret'; GRANT CREATE ON DATABASE "+dsn.Path[1:]+" TO app")
			dsn.User = url.UserPassword("app", "secret")
			all := threeOf(t, dsn.String(), discover)
			allWell(t, all)
			serveEcho(t, all[1])
			pgtest.Exec(t, server.DSN(), "REVOKE ALL ON heddle.jobs FROM app")
			allAil(t, all, "permission denied")
			pgtest.Exec(t, server.DSN(), "GRANT ALL ON heddle.jobs TO app")
			allWell(t, all)
		})
	}
}

func TestAlarmsOfLeadership(t *testing.T) {
	for name, discover := range map[string]bool{"replicas": true, "a configured cluster": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			all := threeOf(t, enginetest.Database(t), discover)
			for range 2 {
				leader := allWell(t, all)
				await.Until(t, "the leader has heard of the others", func() bool {
					leader = allWell(t, all)
					return metric(t, leader, "heddle_member_last_contact_seconds") >= 0
				})
				terms := map[*Engine]float64{}
				for _, e := range all {
					terms[e] = metric(t, e, "heddle_terms_total")
				}
				await.Until(t, "the leadership is handed over", func() bool {
					_, err := leader.cluster.Transfer(t.Context(), "")
					return err == nil || !leader.isDispatching()
				})
				for _, e := range all {
					await.Until(t, e.cfg.NodeID+" counts the term", func() bool {
						return metric(t, e, "heddle_terms_total") > terms[e] && metric(t, e, "heddle_leader_known") == 1
					})
				}
			}
		})
	}
}

// foreignDatabase belongs to another cluster, which has ended.
func foreignDatabase(t *testing.T) string {
	other := newRing(t, nil, "z")
	other.start("z")
	other.leader()
	other.stop("z")
	return other.dsn
}

func TestHealthShowsThatNoEngineIsSpare(t *testing.T) {
	for name, discover := range map[string]bool{"discovery mode": true, "Raft": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			all := threeOf(t, pgtest.DSN(t), discover)
			leader := allWell(t, all)
			spare := 1.0
			if discover {
				spare = 2
			}
			hasSpare := func() bool { return metric(t, leader, "heddle_spare_engines") == spare }
			await.Until(t, "all engines count", func() bool { return hasSpare() && statusAdapter{leader}.RedundancyWarning() == "" })
			for _, e := range all {
				if e == leader || spare == 0 {
					continue
				}
				stopEngine(t, e)
				spare--
				if !discover { // there, an engine that stops leaves the cluster
					want := "engine " + e.cfg.NodeID + " does not respond; the cluster cannot lose another engine"
					await.Until(t, "the admin page warns", func() bool { return statusAdapter{leader}.RedundancyWarning() == want })
				}
				await.Until(t, "the stopped engine no longer counts", hasSpare)
			}
			allWell(t, []*Engine{leader})
		})
	}
}
