package proxy

import (
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/installed"
	"github.com/heddle-io/heddle/internal/test/logtest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/test/porttest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/harness"
)

// Three Raft nodes run behind haproxy.cfg, on Patroni with synchronous replication. No fault loses or repeats work.
func TestPatroniBehindHAProxy(t *testing.T) {
	t.Parallel()
	installed.Program(t, "haproxy") // before the slow start of Patroni
	d := startDeployment(t)
	work := startWorkload(t, d.newClient)
	stopStream := work.stream()

	for _, fault := range []struct {
		name string
		// begin returns while the fault is in effect.
		begin func() (repair func())
	}{
		{"switchover", d.switchOver},
		{"failover", d.crashPrimary},
		{"password rotation", d.rotatePassword},
		{"killed leader", d.killLeader},
	} {
		// Some jobs and steps finish during the fault, so their workers have to keep the results. Others run through all of it.
		finishDuring, finishAfter := work.hold("during the "+fault.name), work.hold("after the "+fault.name)
		started := time.Now()
		repair := fault.begin()
		finishDuring()
		repair()
		d.awaitHealthy()
		healthy := time.Since(started)
		// The held work stays in flight until the leader dispatches again, so a lost lease would start it a second time.
		work.hold("following the " + fault.name)()
		finishAfter()
		work.awaitSuccess()
		t.Logf("%s: healthy after %v, work finished after %v", fault.name, healthy.Round(time.Second), time.Since(started).Round(time.Second))
	}

	stopStream()
	work.awaitSuccess()
	work.checkLedger()
}

// deployment is HAProxy, three engine processes and a Patroni cluster.
type deployment struct {
	t        *testing.T
	dir      string
	postgres *patroniCluster
	engines  []string          // their addresses, by node number
	kill     map[string]func() // by node id
	proxy    *visitor
	ca       *porttest.Authority
	token    string
	log      logtest.Log // of the clients and workers
}

func startDeployment(t *testing.T) *deployment {
	t.Helper()
	d := &deployment{t: t, dir: t.TempDir(), postgres: startPatroni(t), engines: porttest.Addrs(t, 3), kill: map[string]func(){}, ca: porttest.New(t)}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of the clients and workers:\n%s", d.log.String())
		}
	})
	pgtest.Exec(t, d.postgres.superuserDSN(), "CREATE ROLE heddle LOGIN PASSWORD 'first'")
	pgtest.Exec(t, d.postgres.superuserDSN(), "GRANT CREATE ON DATABASE postgres TO heddle")
	d.writePassword("first")
	token, line, err := engine.NewToken("ada", engine.RoleAdmin)
	if err != nil {
		t.Fatal(err)
	}
	d.token = token
	write(t, filepath.Join(d.dir, "tokens"), line)
	for node := range d.engines {
		d.startNode(node)
	}
	addr := porttest.Addrs(t, 1)[0]
	shippedHAProxy(t, addr, d.ca.Issue(t, site, nil), d.engines...)
	d.proxy = newVisitor(t, "https://"+addr, d.ca)
	d.awaitHealthy()
	return d
}

func nodeID(node int) string { return fmt.Sprint("node", node) }

func (d *deployment) startNode(node int) {
	d.t.Helper()
	id, addr := nodeID(node), d.engines[node]
	cmd := command(harness.Program(d.t, "cmd/heddle"), "engine", "serve", "--postgres", d.postgres.dsn("heddle"),
		"--node-id", id, "--data-dir", id, "--listen", addr, "--peers", strings.Join(d.engines, ","), "--cluster-expect", "3",
		"--tokens", "tokens", "--cluster-secret", "the secret of this cluster")
	cmd.Dir, cmd.Env = d.dir, []string{"PGPASSFILE=" + filepath.Join(d.dir, "pgpass")}
	d.kill[id] = launch(d.t, addr, cmd)
}

// writePassword replaces the engines' password file atomically.
func (d *deployment) writePassword(password string) {
	d.t.Helper()
	file := filepath.Join(d.dir, "pgpass")
	if err := os.WriteFile(file+".new", []byte("*:*:*:heddle:"+password+"\n"), 0o600); err != nil {
		d.t.Fatal(err)
	}
	if err := os.Rename(file+".new", file); err != nil {
		d.t.Fatal(err)
	}
}

// newClient returns a client that calls only HAProxy. It learns the addresses of the engines, but does not use them,
// because they lack TLS.
func (d *deployment) newClient() *heddle.Client {
	d.t.Helper()
	client, err := heddle.NewClient(heddle.ClientConfig{
		Addrs: []string{d.proxy.base}, Token: d.token, CAFile: d.ca.File, RetryFor: await.Patience,
		Logger: slog.New(slog.NewTextHandler(&d.log, nil)),
	})
	if err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(client.Close)
	return client
}

// awaitHealthy waits until the deployment can take the next fault.
func (d *deployment) awaitHealthy() {
	d.t.Helper()
	d.postgres.awaitReplication()
	for _, addr := range d.engines {
		await.NoError(d.t, "the engine is ready", func() error { return getOK(http.DefaultClient, "http://"+addr+"/readyz") })
	}
	await.Until(d.t, "HAProxy passes calls on", d.proxyHasEngine)
}

// proxyHasEngine reports whether HAProxy passes a call on. An engine answers this one even if it is not ready.
func (d *deployment) proxyHasEngine() bool {
	return getOK(d.proxy.Client, d.proxy.base+"/healthz") == nil
}

// awaitLeader waits until a node other than the given one reports that it leads, and returns its number.
func (d *deployment) awaitLeader(except int) (leader int) {
	d.t.Helper()
	await.Until(d.t, "a node leads", func() bool {
		for node, addr := range d.engines {
			request := connect.NewRequest(&heddlev1.ClusterServiceStatusRequest{Here: true})
			request.Header().Set("Authorization", "Bearer "+d.token)
			status, err := heddlev1connect.NewClusterServiceClient(http.DefaultClient, "http://"+addr).Status(d.t.Context(), request)
			if err == nil && node != except && status.Msg.GetDispatching() {
				leader = node
				return true
			}
		}
		return false
	})
	return leader
}

func (d *deployment) switchOver() (repair func()) {
	primary, standby := d.postgres.awaitMember("primary"), d.postgres.awaitMember("sync")
	result := make(chan error, 1)
	go func() { result <- switchOver(primary, standby) }()
	await.Until(d.t, "the primary steps down", func() bool { return len(result) > 0 || !primary.hasRole("primary") })
	return func() {
		if err := await.Receive(d.t, "the result of the switchover", result); err != nil {
			d.t.Fatal(err)
		}
		await.Until(d.t, "the standby is promoted", func() bool { return standby.hasRole("primary") })
	}
}

// crashPrimary leaves the engines without a primary until Patroni's ttl has passed, which is longer than their --session-ttl.
func (d *deployment) crashPrimary() (repair func()) {
	primary := d.postgres.awaitMember("primary")
	d.postgres.crash(primary)
	return func() {
		d.postgres.awaitMember("primary")
		d.postgres.start(primary)
	}
}

// rotatePassword changes the password in Postgres long before the password file. HAProxy meanwhile finds no engine
// ready, and refuses the heartbeats of the workers for longer than --session-ttl.
func (d *deployment) rotatePassword() (repair func()) {
	pgtest.Exec(d.t, d.postgres.superuserDSN(), "ALTER ROLE heddle PASSWORD 'second'")
	// A connection that was logging in meanwhile appears only later, so connections are ended for as long as an engine is ready.
	refusesCalls := func() bool {
		if !d.proxyHasEngine() {
			return true
		}
		pgtest.Exec(d.t, d.postgres.superuserDSN(), "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'heddle'")
		return false
	}
	await.Until(d.t, "HAProxy refuses calls", refusesCalls)
	return func() {
		outage, since := engine.DefaultConfig().SessionTTL+5*time.Second, time.Now()
		await.Until(d.t, "HAProxy has refused calls for longer than a session lasts", func() bool {
			if !refusesCalls() {
				since = time.Now()
			}
			return time.Since(since) > outage
		})
		d.writePassword("second")
	}
}

func (d *deployment) killLeader() (repair func()) {
	leader := d.awaitLeader(-1)
	d.kill[nodeID(leader)]()
	return func() {
		d.awaitLeader(leader)
		d.startNode(leader)
	}
}
