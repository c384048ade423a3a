package proxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/installed"
	"github.com/heddle-io/heddle/internal/test/porttest"
)

// patroniConfig has the two settings that the high availability guide asks for, and the shortest ttl that Patroni allows.
const patroniConfig = `
scope: heddle
name: {name}
restapi: {listen: "{api}", connect_address: "{api}"}
etcd3: {host: "{etcd}"}
bootstrap:
  dcs:
    synchronous_mode: true
    synchronous_mode_strict: true
    ttl: 20
    loop_wait: 1
    retry_timeout: 9
    postgresql: {use_pg_rewind: true}
  initdb: [{encoding: UTF8}, {locale: C}, data-checksums, no-sync]
postgresql:
  listen: "{addr}"
  connect_address: "{addr}"
  bin_dir: "{bin}"
  data_dir: "{dir}/data"
  pgpass: "{dir}/pgpass"
  authentication:
    superuser: {username: postgres, password: superuser}
    replication: {username: replicator, password: replicator}
  pg_hba: [host all all 127.0.0.1/32 scram-sha-256, host replication all 127.0.0.1/32 scram-sha-256]
  parameters: {unix_socket_directories: "", fsync: "off", shared_buffers: 32MB, wal_keep_size: 256MB}
  basebackup: {checkpoint: fast}
`

// patroniCluster is three Postgres servers that Patroni manages, with one etcd.
type patroniCluster struct {
	t       *testing.T
	program string
	members []*patroniMember
}

// patroniMember is one Patroni process and its Postgres.
type patroniMember struct {
	name, dir   string
	addr, api   string // of Postgres and of Patroni's REST API
	killPatroni func()
}

// startPatroni starts a cluster, and waits until it has a primary and two standbys.
func startPatroni(t *testing.T) *patroniCluster {
	t.Helper()
	c := &patroniCluster{t: t, program: installed.Program(t, "patroni")}
	debian, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // the pattern is well formed
	slices.Reverse(debian)
	bin := filepath.Dir(installed.Program(t, append(debian, "initdb")...))
	etcd := startEtcd(t)
	for _, name := range []string{"db1", "db2", "db3"} {
		addrs := porttest.Addrs(t, 2)
		m := &patroniMember{name: name, dir: scratch(t), addr: addrs[0], api: addrs[1]}
		values := strings.NewReplacer("{name}", name, "{dir}", m.dir, "{addr}", m.addr, "{api}", m.api, "{etcd}", etcd, "{bin}", bin)
		write(t, filepath.Join(m.dir, "patroni.yml"), values.Replace(patroniConfig))
		c.members = append(c.members, m)
		c.start(m)
	}
	c.awaitReplication()
	return c
}

// startEtcd returns the address for clients.
func startEtcd(t *testing.T) string {
	t.Helper()
	addrs := porttest.Addrs(t, 2)
	clients, peers := "http://"+addrs[0], "http://"+addrs[1]
	launch(t, addrs[0], command(installed.Program(t, "etcd"), "--data-dir", filepath.Join(t.TempDir(), "etcd"),
		"--listen-client-urls", clients, "--advertise-client-urls", clients,
		"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default="+peers))
	await.NoError(t, "etcd is healthy", func() error { return getOK(http.DefaultClient, clients+"/health") })
	return addrs[0]
}

// command returns a command that also stops if the test binary is killed.
func command(path string, args ...string) *exec.Cmd {
	cmd := exec.Command(path, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	return cmd
}

func (c *patroniCluster) start(m *patroniMember) {
	c.t.Helper()
	cmd := command(c.program, "patroni.yml")
	cmd.Dir, cmd.Env = m.dir, []string{"PATH=/usr/bin:/bin", "HOME=" + m.dir}
	cmd.SysProcAttr.Credential = postgresUser(c.t)
	m.killPatroni = launch(c.t, m.api, cmd)
}

// postgresUser returns the user postgres for root, which Postgres refuses. Otherwise it returns nil, for the current user.
func postgresUser(t *testing.T) *syscall.Credential {
	t.Helper()
	if os.Geteuid() != 0 {
		return nil
	}
	u, err := user.Lookup("postgres")
	if err != nil {
		t.Fatal(err)
	}
	uid, uidErr := strconv.ParseUint(u.Uid, 10, 32)
	gid, gidErr := strconv.ParseUint(u.Gid, 10, 32)
	if err := errors.Join(uidErr, gidErr); err != nil {
		t.Fatal(err)
	}
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
}

// dsn names all three servers. userinfo is a role, with or without a password.
func (c *patroniCluster) dsn(userinfo string) string {
	var hosts []string
	for _, m := range c.members {
		hosts = append(hosts, m.addr)
	}
	return "postgres://" + userinfo + "@" + strings.Join(hosts, ",") + "/postgres"
}

// superuserDSN leads to the current primary.
func (c *patroniCluster) superuserDSN() string {
	return c.dsn("postgres:superuser") + "?target_session_attrs=read-write"
}

// awaitMember waits until a member has a role, "primary" or "sync", and returns it.
func (c *patroniCluster) awaitMember(role string) *patroniMember {
	c.t.Helper()
	var i int
	awaitSlowly(c.t, "Patroni has a member with the role "+role, await.True(func() bool {
		i = slices.IndexFunc(c.members, func(m *patroniMember) bool { return m.hasRole(role) })
		return i >= 0
	}))
	return c.members[i]
}

// awaitReplication waits until both standbys are streaming, and Patroni may promote one of them.
func (c *patroniCluster) awaitReplication() {
	c.t.Helper()
	ctx := c.t.Context()
	awaitSlowly(c.t, "both standbys are streaming", func() error {
		conn, err := pgx.Connect(ctx, c.superuserDSN())
		if err != nil {
			return err
		}
		defer conn.Close(ctx)
		var states string
		err = conn.QueryRow(ctx, `SELECT coalesce(string_agg(sync_state, ' ' ORDER BY sync_state), '')
			FROM pg_stat_replication WHERE state = 'streaming'`).Scan(&states)
		if err == nil && states != "async sync" {
			return fmt.Errorf("the standbys are %q", states)
		}
		return err
	})
	c.awaitMember("sync")
}

// switchOver asks Patroni to exchange the primary and the synchronous standby. It may return before that has happened.
func switchOver(primary, standby *patroniMember) error {
	request := fmt.Sprintf(`{"leader": %q, "candidate": %q}`, primary.name, standby.name)
	res, err := http.Post("http://"+primary.api+"/switchover", "application/json", strings.NewReader(request))
	if err != nil {
		return err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	// Patroni watches the switchover for only 20 seconds, which may be too short on a busy machine.
	if err == nil && res.StatusCode != http.StatusOK && !strings.Contains(string(text), "status unknown") {
		return fmt.Errorf("switchover: %s: %s", res.Status, text)
	}
	return err
}

// crash ends Patroni and its Postgres without a handover or a checkpoint.
func (c *patroniCluster) crash(m *patroniMember) {
	c.t.Helper()
	line, _, _ := strings.Cut(adapt(c.t, filepath.Join(m.dir, "data", "postmaster.pid")), "\n")
	pid, err := strconv.Atoi(line)
	if err != nil {
		c.t.Fatal(err)
	}
	m.killPatroni()
	// Unlike SIGKILL, this signal also ends the backends at once.
	if err := syscall.Kill(pid, syscall.SIGQUIT); err != nil {
		c.t.Fatal(err)
	}
}

func (m *patroniMember) hasRole(role string) bool {
	return getOK(http.DefaultClient, "http://"+m.api+"/"+role) == nil
}

// awaitSlowly is await.NoError for long waits whose tries are expensive.
func awaitSlowly(t *testing.T, what string, try func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
	defer cancel()
	if err := await.PollEvery(ctx, 250*time.Millisecond, try); err != nil {
		t.Fatalf("waiting until %s: %v", what, err)
	}
}

// getOK returns an error unless a GET has the status 200.
func getOK(client *http.Client, url string) error {
	res, err := client.Get(url)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %s", url, res.Status, text)
	}
	return err
}
