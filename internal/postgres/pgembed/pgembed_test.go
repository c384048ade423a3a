package pgembed

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"go.uber.org/goleak"

	"github.com/heddle-io/heddle/internal/test/rounds"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// dir is a directory that another user may enter, removed at the end.
func dir(t *testing.T) string {
	t.Helper()
	rounds.Usual(t)
	d, err := os.MkdirTemp("", "heddle-pgembed-")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(d, 0o755); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(d) })
	return d
}

// writeFile creates a file and its parents, with modes that do not depend on the umask.
func writeFile(t *testing.T, path, content string, mode os.FileMode) {
	t.Helper()
	must(t, mkdirReachable(filepath.Dir(path)))
	must(t, os.WriteFile(path, []byte(content), mode))
	must(t, os.Chmod(path, mode))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func execSQL(t *testing.T, s *Server, sql string) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), s.DSN())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background())
	if _, err := conn.Exec(t.Context(), sql); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
}

func start(t *testing.T, d string) *Server {
	t.Helper()
	s, err := Start(t.Context(), Config{Dir: d, Volatile: true, Cached: true})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func stop(t *testing.T, s *Server) {
	t.Helper()
	if err := s.Stop(context.Background()); err != nil {
		t.Fatal(err)
	}
}

func TestSecondStartFindsTheData(t *testing.T) {
	d := dir(t)
	s := start(t, d)
	execSQL(t, s, "create table kept (n int)")
	if _, err := Start(t.Context(), Config{Dir: d, Volatile: true, Cached: true}); !errors.Is(err, ErrInUse) {
		t.Fatalf("start in a directory in use: %v", err)
	}
	stop(t, s)
	s = start(t, d)
	execSQL(t, s, "insert into kept values (1)")
	stop(t, s)
}

// The port stays with the data, unless another program has it.
func TestPortIsKept(t *testing.T) {
	d := dir(t)
	s := start(t, d)
	first := s.Addr()
	stop(t, s)
	s = start(t, d)
	if s.Addr() != first {
		t.Errorf("first at %s, then at %s", first, s.Addr())
	}
	stop(t, s)
	other, err := net.Listen("tcp", first)
	if err != nil {
		t.Fatal(err)
	}
	s = start(t, d)
	if s.Addr() == first {
		t.Errorf("at the port of another program")
	}
	stop(t, s)
	if err := other.Close(); err != nil {
		t.Fatal(err)
	}
	s = start(t, d)
	if s.Addr() != first {
		t.Errorf("first at %s, then at %s, although it is free again", first, s.Addr())
	}
	stop(t, s)
}

// After an upgrade of the system, the newest binaries are not those of the data.
func TestBinariesFitTheData(t *testing.T) {
	d := dir(t)
	s := start(t, d)
	execSQL(t, s, "create table kept (n int)")
	stop(t, s)
	newer := dir(t)
	for _, name := range []string{"postgres", "initdb"} {
		writeFile(t, filepath.Join(newer, name), "#!/bin/sh\necho 'postgres (PostgreSQL) 99.1'\n", 0o755)
	}
	t.Setenv("PATH", newer+string(os.PathListSeparator)+s.bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	if dir, err := binaries(t.Context(), t.TempDir(), s.cred); err != nil || dir != newer {
		t.Errorf("for new data: %s, %v", dir, err)
	}
	s = start(t, d)
	execSQL(t, s, "insert into kept values (1)")
	stop(t, s)
	if err := os.WriteFile(filepath.Join(d, "data", "PG_VERSION"), []byte("12\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := Start(t.Context(), Config{Dir: d, Volatile: true, Cached: true})
	if err == nil {
		t.Fatal("started with the binaries of another release")
	}
	data := filepath.Join(d, "data")
	for _, part := range []string{"the data in " + data + " was created by PostgreSQL 12", "99 in " + newer, "apt install postgresql-12", "rename that directory"} {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("%q lacks %q", err, part)
		}
	}
	if err := os.Rename(data, data+".old"); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", s.bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	s = start(t, d)
	execSQL(t, s, "create table kept (n int)")
	stop(t, s)
}

// A program that is killed leaves its server running and its lock free. The
// next start must stop that server and take over.
func TestOrphanIsStopped(t *testing.T) {
	d := dir(t)
	s := start(t, d)
	execSQL(t, s, "create table kept (n int)")
	s.lock.Close() // as the system does for a killed program
	next := start(t, d)
	<-s.exited
	execSQL(t, next, "insert into kept values (1)")
	stop(t, next)
}

func TestCrashedServerIsLaunchedAgain(t *testing.T) {
	s := start(t, dir(t))
	execSQL(t, s, "create table kept (n int)")
	conn, err := pgx.Connect(t.Context(), s.DSN())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background())
	watch, err := pgx.Connect(t.Context(), s.DSN())
	if err != nil {
		t.Fatal(err)
	}
	defer watch.Close(context.Background())
	busy := make(chan struct{})
	go func() { // a backend that does not look up while it computes
		defer close(busy)
		_, _ = conn.Exec(t.Context(), "do $$ begin while clock_timestamp() < now() + '1 s' loop end loop; end $$")
	}()
	waiting := "select 1 from pg_stat_activity where state = 'active' and query like 'do %'"
	for one, over := 0, false; one == 0 && !over; {
		_ = watch.QueryRow(t.Context(), waiting).Scan(&one)
		select {
		case <-busy: // this machine stood still meanwhile
			over = true
		default:
		}
	}
	s.Kill()
	<-busy
	if err := s.Launch(t.Context()); err != nil {
		t.Fatal(err)
	}
	execSQL(t, s, "select 1")
	stop(t, s)
}

// Another program may take the port before the server does. Where the port was
// not chosen by the caller, and nobody knows it yet, another one does as well.
func TestPortThatIsTaken(t *testing.T) {
	s := start(t, dir(t))
	s.Kill()
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	taken := other.Addr().(*net.TCPAddr).Port
	s.port = taken
	if err := s.Launch(t.Context()); !errors.Is(err, errPort) {
		t.Fatalf("launched at the port of another program: %v", err)
	}
	s.port, s.pick = 0, func() (int, error) {
		s.pick = freePort
		return taken, nil
	}
	if err := s.Launch(t.Context()); err != nil {
		t.Fatal(err)
	}
	execSQL(t, s, "select 1")
	stop(t, s)
}

// Servers that are copies of each other have the same password. One that answers at the port
// is still not the one that was started.
func TestPortOfAnotherServer(t *testing.T) {
	config := Config{Dir: dir(t), Volatile: true, Cached: true}
	other, err := Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer stop(t, other)
	config.Dir, config.Port = dir(t), other.port
	if _, err := Start(t.Context(), config); !errors.Is(err, errPort) {
		t.Errorf("started at the port of another server: %v", err)
	}
}

// A pid file of a crash that names a live process which is no server of ours
// must neither block the start nor cost that process its life.
func TestForeignPidIsLeftAlone(t *testing.T) {
	d := dir(t)
	s := start(t, d)
	stop(t, s)
	other := exec.CommandContext(t.Context(), "cat") // of the same user, as after a reboot
	other.SysProcAttr = childAttr(s.cred)
	input, err := other.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(d, "data", "postmaster.pid")
	for _, text := range []string{"", "1\n" + filepath.Join(d, "data") + "\n", fmt.Sprintf("%d\n%s\n", other.Process.Pid, filepath.Join(d, "data"))} {
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		stop(t, start(t, d))
	}
	input.Close()
	if err := other.Wait(); err != nil {
		t.Errorf("the other process: %v", err)
	}
}

func TestUnreachableDirectoryIsRefusedToRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		if cred, err := unprivileged(); err != nil || cred != nil {
			t.Fatalf("unprivileged() = %v, %v for an ordinary user", cred, err)
		}
		return
	}
	d := dir(t)
	if err := os.Chmod(d, 0o700); err != nil {
		t.Fatal(err)
	}
	link := filepath.Join(dir(t), "link")
	must(t, mkdirReachable(filepath.Join(d, "open")))
	must(t, os.Symlink(filepath.Join(d, "open"), link))
	for _, data := range []string{d, filepath.Join(d, "below"), link} {
		_, err := Start(t.Context(), Config{Dir: data})
		if err == nil || !strings.Contains(err.Error(), filepath.Base(d)+" (mode 700); choose a data directory elsewhere") {
			t.Errorf("start in %s, which the server's user cannot enter: %v", data, err)
		}
	}
	if cred, _ := unprivileged(); cred == nil || cred.Uid == 0 {
		t.Fatalf("root would run postgres as %v", cred)
	}
}
