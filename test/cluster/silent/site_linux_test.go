package silent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/postgres/pgembed"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/installed"
	"github.com/heddle-io/heddle/test/internal/rig"
)

const (
	// recoveryTime is ample for Heddle's own time limits, but far below those of the system and the proxies.
	recoveryTime = 90 * time.Second
	// maxConns is the default of --max-conns.
	maxConns = 20
)

// site is the installation of one row: Postgres, three engines, an application, and perhaps a proxy or a pooler.
type site struct {
	t           *testing.T
	row         row
	dir         string
	network     *network
	application *machine
	engines     []*engine
	database    *url.URL  // as the engines reach it
	observer    *pgx.Conn // the test's own session
}

type engine struct {
	*machine
	disk    *rig.Disk // nil unless the row makes disks hang
	process *rig.Process
}

func startSite(t *testing.T, r row) *site {
	s := &site{t: t, row: r, dir: t.TempDir(), network: newNetwork(t, "a", "b", "c", "proxy", "application")}
	must(t, os.Chmod(filepath.Dir(s.dir), 0o755)) // Postgres and the proxies run as other users
	t.Cleanup(s.printLogs)
	s.application = s.network.machines["application"]
	if r.slowDNS {
		s.network.drop(permanently, "ip daddr "+firstNameServer)
	}
	s.startPostgres()
	if r.pooler {
		s.startPgBouncer()
	}
	t.Setenv("HEDDLE_TOKEN", strings.TrimSpace(s.application.run(program("heddle"), "token", "create", "test", "admin", "-q", "--file", s.path("tokens"))))
	for _, name := range []string{"a", "b", "c"} {
		e := &engine{machine: s.network.machines[name]}
		if slices.ContainsFunc(r.failures, func(f failure) bool { return f.hangDisk != "" }) {
			var err error
			e.disk, err = rig.NewDisk()
			must(t, err)
		}
		s.engines = append(s.engines, e)
		s.startEngine(e)
	}
	leader := s.awaitLeader()
	if r.proxy != "" {
		s.startProxy()
		s.startApplication()
		return s
	}
	// One address has to be enough for the workers, even that of the first engine to fail. The CLI learns no others.
	t.Setenv("HEDDLE_ENGINE", "http://"+leader.name+".test:7400")
	s.startApplication()
	t.Setenv("HEDDLE_ENGINE", "http://a.test:7400,http://b.test:7400,http://c.test:7400")
	return s
}

func (s *site) startPostgres() {
	server, err := pgembed.Start(s.t.Context(), pgembed.Config{Dir: s.path("postgres"), Port: 5432, Volatile: true, Cached: true, Settings: map[string]string{
		"listen_addresses": "127.0.0.1," + hubIP,
		"max_connections":  "100", // the default of Postgres
		"hba_file":         s.write("pg_hba.conf", "host all all all trust\n"),
	}})
	must(s.t, err)
	s.t.Cleanup(func() { must(s.t, server.Stop(context.Background())) })
	s.observer, err = pgx.Connect(s.t.Context(), server.DSN())
	must(s.t, err)
	s.database, err = url.Parse(server.DSN())
	must(s.t, err)
	s.database.Host = "hub.test:5432"
}

func (s *site) startEngine(e *engine) {
	command := []string{program("engine"), "serve", "--postgres", s.database.String(), "--tokens", s.path("tokens"),
		"--listen", e.ip + ":7400", "--advertise", e.name + ".test:7400", "--allow-plaintext"}
	if s.row.discovery {
		command = append(command, "--discover", "--discover-listen", e.ip+":7401")
	} else {
		command = append(command, "--node-id", e.name, "--data-dir", s.path(e.name), "--cluster-expect", "3",
			"--peers", "a.test:7400,b.test:7400,c.test:7400", "--cluster-secret", "the secret of this test")
	}
	e.process = s.start(e.machine, rig.Program{Name: e.name, Args: command, Disk: e.disk})
}

// start runs the command in p.Args on a machine until the test ends.
func (s *site) start(m *machine, p rig.Program) *rig.Process {
	p.Path, p.Args, p.Log = installed.Program(s.t, "nsenter"), m.enter(p.Args...), s.path(p.Name+".log")
	process, err := rig.Start(p)
	must(s.t, err)
	s.t.Cleanup(process.Kill)
	return process
}

func (s *site) await(what string, limit time.Duration, try func() error) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), limit)
	defer cancel()
	if err := await.PollEvery(ctx, time.Second, try); err != nil {
		s.t.Fatalf("waiting for %s: %v", what, err)
	}
}

// awaitLeader waits until all engines are ready, and returns the one that leads.
func (s *site) awaitLeader() (leader *engine) {
	s.t.Helper()
	s.await("three ready engines", await.Patience, func() (err error) {
		for _, e := range s.engines {
			if !e.process.Alive() {
				return await.Abort(fmt.Errorf("%s has exited", e.name))
			}
			if _, err := e.get("/readyz"); err != nil {
				return err
			}
		}
		leader, err = s.leader()
		return err
	})
	return leader
}

func (s *site) leader() (*engine, error) {
	leaders := slices.DeleteFunc(slices.Clone(s.engines), func(e *engine) bool {
		leads, err := e.metric("heddle_leader")
		return err != nil || leads == 0
	})
	if len(leaders) != 1 {
		return nil, fmt.Errorf("%d engines lead", len(leaders))
	}
	return leaders[0], nil
}

// checkLeftovers waits until the failures have left no sockets, Postgres sessions or goroutines behind.
func (s *site) checkLeftovers(goroutinesBefore int) {
	// Raft's pools and the callers now have connections to every engine that has led.
	const goroutinesOfNewConnections = 100
	// Other connections end with a retransmission or the idle timeout of the HTTP server. Both can be two minutes away.
	const cleanupTime = 3 * time.Minute
	began, abandoned := time.Now(), s.network.halfOpen()
	isSession := func(connection string) bool { return strings.HasPrefix(connection, hubIP+":"+s.database.Port()+" ") }
	s.await("the cleanup", cleanupTime, func() error {
		now := s.network.halfOpen()
		abandoned = slices.DeleteFunc(abandoned, func(connection string) bool { return !slices.Contains(now, connection) })
		sessions, goroutines := s.sessions(), s.goroutines()
		state := fmt.Sprintf("%d Postgres sessions, %d goroutines (%d before), half-open connections %q", sessions, goroutines, goroutinesBefore, abandoned)
		if time.Since(began) > time.Minute && slices.ContainsFunc(abandoned, isSession) {
			return await.Abort(errors.New(state))
		}
		if len(abandoned) > 0 || sessions > maxConns*len(s.engines) || goroutines > goroutinesBefore+goroutinesOfNewConnections {
			return errors.New(state)
		}
		s.t.Logf("after %.0f s: %s", time.Since(began).Seconds(), state)
		return nil
	})
}

func (s *site) sessions() (n int) {
	must(s.t, s.observer.QueryRow(s.t.Context(), "SELECT count(*) FROM pg_stat_activity WHERE application_name LIKE 'heddle engine%'").Scan(&n))
	return n
}

func (s *site) goroutines() (sum int) {
	for _, e := range s.engines {
		n, err := e.metric("go_goroutines")
		must(s.t, err)
		sum += n
	}
	return sum
}

func (e *engine) metric(name string) (int, error) {
	text, err := e.get("/metrics")
	if err != nil {
		return 0, err
	}
	_, text, _ = strings.Cut(text, "\n"+name+" ")
	value, _, _ := strings.Cut(text, "\n")
	return strconv.Atoi(value)
}

func (e *engine) get(path string) (string, error) {
	req, err := http.NewRequestWithContext(e.t.Context(), http.MethodGet, "http://"+e.ip+":7400"+path, nil)
	if err != nil {
		return "", err
	}
	req.Header.Set("Authorization", "Bearer "+os.Getenv("HEDDLE_TOKEN"))
	res, err := (&http.Client{Timeout: 10 * time.Second}).Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if res.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s of %s: %s", path, e.name, body)
	}
	return string(body), err
}

func (s *site) printLogs() {
	if !s.t.Failed() {
		return
	}
	files, _ := filepath.Glob(s.path("*.log")) // the pattern is valid
	for _, file := range files {
		text := s.read(file)
		s.t.Logf("%s:\n%s", filepath.Base(file), text[max(0, len(text)-20_000):])
	}
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

func (s *site) write(name, text string) (path string) {
	must(s.t, os.WriteFile(s.path(name), []byte(text), 0o644))
	return s.path(name)
}

func (s *site) read(path string) string {
	text, err := os.ReadFile(path)
	must(s.t, err)
	return string(text)
}
