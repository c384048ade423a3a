// Package pgembed runs a PostgreSQL server of the program's own, kept in a data
// directory: for `engine dev`, the examples and the tests. It owns the server
// process it starts (one child, one goroutine that waits for it) and the files
// below Config.Dir.
//
// It uses the PostgreSQL installed on the machine. If there is none, it downloads
// one into a cache that all processes of the user share. The download runs in a
// goroutine that continues if Start is cancelled.
//
// PostgreSQL refuses to run as root, so for root all its programs run as the user
// postgres or nobody. That user must be able to enter Config.Dir.
package pgembed

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
)

// Config says where and how the server runs.
type Config struct {
	// Dir holds the data, the password and the server's log. It is created if
	// missing and found again by a later start. Required.
	Dir string
	// Port on 127.0.0.1. 0: a free one, which is kept with the data. If another
	// program has it at a later start, that start takes another one.
	Port int
	// Settings of postgresql.conf that differ from the defaults.
	Settings map[string]string
	// Volatile skips every fsync: for tests and throw-away data only.
	Volatile bool
	// Cached copies the data of a new server from the user's cache, where the first
	// such start leaves them: initdb takes longer than most tests. All these servers
	// have the same password.
	Cached bool
	// Logger; nil: slog.Default.
	Logger *slog.Logger
}

// ErrInUse is returned by Start when another live process holds Dir.
var ErrInUse = errors.New("data directory is in use")

const (
	role     = "heddle"
	database = "heddle"
	// launchSetting gets a new value at each start of a server.
	launchSetting = "pgembed.launch"
	// startTimeout includes crash recovery of a large log.
	startTimeout = 2 * time.Minute
	stopTimeout  = 30 * time.Second
)

// Server is a running server.
type Server struct {
	cfg      Config
	bin      string
	cred     *credential
	lock     *os.File
	password string
	port     int
	pick     func() (int, error) // a port, where none is configured
	cmd      *exec.Cmd
	exited   chan struct{} // closed when the process of cmd has ended
}

// Start runs the server and returns when it accepts connections. A server that
// an earlier process left behind in Dir when it crashed is stopped first.
func Start(ctx context.Context, cfg Config) (*Server, error) {
	if cfg.Dir == "" {
		return nil, errors.New("pgembed: Dir is empty")
	}
	s, err := newServer(cfg)
	if err != nil {
		return nil, err
	}
	s.pick = s.picker()
	if err := s.start(ctx); err != nil {
		s.lock.Close()
		return nil, fmt.Errorf("pgembed: %w", err)
	}
	return s, nil
}

// newServer creates and locks cfg.Dir, and chooses the user that the server runs as.
func newServer(cfg Config) (*Server, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	dir, err := filepath.Abs(cfg.Dir)
	if err != nil {
		return nil, fmt.Errorf("pgembed: directory %q: %w", cfg.Dir, err)
	}
	cfg.Dir = dir
	cred, err := unprivileged()
	if err != nil {
		return nil, fmt.Errorf("pgembed: %w", err)
	}
	if err := mkdirReachable(dir); err != nil {
		return nil, fmt.Errorf("pgembed: create directory: %w", err)
	}
	if err := checkReachable(dir, cred); err != nil {
		return nil, fmt.Errorf("pgembed: %w; choose a data directory elsewhere or, for a temporary one, set TMPDIR=/tmp", err)
	}
	lock, err := lockFile(filepath.Join(dir, "lock"))
	if err != nil {
		return nil, err
	}
	return &Server{cfg: cfg, cred: cred, lock: lock, port: cfg.Port}, nil
}

func (s *Server) start(ctx context.Context) (err error) {
	s.bin, err = binaries(ctx, s.data(), s.cred)
	if err != nil {
		return err
	}
	if err := s.stopOrphan(ctx); err != nil {
		return err
	}
	if err := s.initialise(ctx); err != nil {
		return err
	}
	return s.Launch(ctx)
}

func (s *Server) data() string { return filepath.Join(s.cfg.Dir, "data") }

// initialise creates the cluster, unless it is there. It is made under another
// name and renamed when complete, so that a crash leaves no half of one.
func (s *Server) initialise(ctx context.Context) error {
	pwfile := filepath.Join(s.cfg.Dir, "password")
	if _, err := os.Stat(filepath.Join(s.data(), "PG_VERSION")); err == nil {
		pw, err := os.ReadFile(pwfile)
		if err != nil {
			return fmt.Errorf("cannot read the password of the data directory: %w", err)
		}
		s.password = strings.TrimSpace(string(pw))
		return nil
	}
	fresh := filepath.Join(s.cfg.Dir, "data.new")
	if err := os.RemoveAll(fresh); err != nil {
		return err
	}
	var err error
	if s.cfg.Cached {
		err = s.copyCached(ctx, fresh, pwfile)
	} else {
		err = s.initdb(ctx, fresh, pwfile)
	}
	if err != nil {
		return err
	}
	return os.Rename(fresh, s.data())
}

// initdb makes the data of a new cluster, and its password.
func (s *Server) initdb(ctx context.Context, fresh, pwfile string, more ...string) error {
	var secret [16]byte
	rand.Read(secret[:])
	s.password = hex.EncodeToString(secret[:])
	if err := os.WriteFile(pwfile, []byte(s.password+"\n"), 0o600); err != nil {
		return err
	}
	if err := os.Mkdir(fresh, 0o700); err != nil {
		return err
	}
	if s.cred != nil {
		for _, p := range []string{fresh, pwfile} {
			if err := os.Chown(p, int(s.cred.Uid), int(s.cred.Gid)); err != nil {
				return err
			}
		}
	}
	args := []string{"-D", fresh, "-U", role, "-A", "scram-sha-256", "--pwfile", pwfile, "-E", "UTF8", "--no-locale"}
	args = append(args, more...)
	if s.cfg.Volatile {
		args = append(args, "--no-sync")
	}
	cmd := exec.CommandContext(ctx, filepath.Join(s.bin, "initdb"+exe()), args...)
	cmd.SysProcAttr = childAttr(s.cred)
	cmd.Dir = s.cfg.Dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("initdb: %w: %s", err, lastLine(out))
	}
	if s.cred != nil { // initdb needed it; from here on it is read as root
		return os.Chown(pwfile, 0, 0)
	}
	return nil
}

// errLeftovers: processes of a server that was killed have not ended yet.
var errLeftovers = errors.New("processes of the previous server are still running")

// errPort: somebody else listens there.
var errPort = errors.New("postgres cannot listen on its port")

// Launch starts the process on a cluster that was stopped or killed: Start
// calls it; tests call it after Kill. The port stays the same. After a kill the
// backends that were left behind end by themselves in a moment, which it waits
// for.
func (s *Server) Launch(ctx context.Context) error {
	leftovers := time.NewTimer(stopTimeout)
	defer leftovers.Stop()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	picked := s.port == 0
	for {
		err := s.launch(ctx)
		switch {
		case errors.Is(err, errLeftovers):
		case errors.Is(err, errPort) && picked: // it was free a moment ago
			s.port = 0
		default:
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return err
		case <-leftovers.C:
			return err
		}
	}
}

func (s *Server) launch(ctx context.Context) error {
	if s.port == 0 {
		port, err := s.pick()
		if err != nil {
			return err
		}
		s.port = port
	}
	launch := rand.Text()
	settings := map[string]string{
		launchSetting:             launch,
		"listen_addresses":        "127.0.0.1",
		"port":                    strconv.Itoa(s.port),
		"unix_socket_directories": "",
		"max_connections":         "200",
		"shared_buffers":          "256MB",
		"max_wal_size":            "4GB",
		"wal_compression":         "on",
		"logging_collector":       "off",
		"log_checkpoints":         "off",
	}
	if s.cfg.Volatile {
		settings["fsync"], settings["synchronous_commit"], settings["full_page_writes"] = "off", "off", "off"
		settings["shared_buffers"] = "64MB"
	}
	for k, v := range s.cfg.Settings {
		settings[k] = v
	}
	args := []string{"-D", s.data()}
	for k, v := range settings {
		args = append(args, "-c", k+"="+v)
	}
	logPath := s.LogFile()
	logFile, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer logFile.Close()
	before, err := logFile.Stat()
	if err != nil {
		return err
	}
	cmd := exec.Command(filepath.Join(s.bin, "postgres"+exe()), args...)
	cmd.Stdout, cmd.Stderr = logFile, logFile
	cmd.Dir = s.data()
	cmd.SysProcAttr = childAttr(s.cred)
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start postgres: %w", err)
	}
	exited := make(chan struct{})
	go func() { cmd.Wait(); close(exited) }() // ends with the process, which Stop and Kill wait for
	s.cmd, s.exited = cmd, exited
	if err := s.ready(ctx, launch, logPath, before.Size()); err != nil {
		s.signal(syscall.SIGQUIT)
		<-exited
		return err
	}
	if s.cfg.Port == 0 {
		if err := s.keepPort(); err != nil {
			s.signal(syscall.SIGINT)
			<-exited
			return err
		}
	}
	s.cfg.Logger.Debug("postgres started", "dir", s.cfg.Dir, "port", s.port)
	return nil
}

// ready waits until the server takes connections and its database exists. What
// this start has to say stands in the log from the offset on.
func (s *Server) ready(ctx context.Context, launch, logPath string, from int64) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	// Whoever listens there in place of a server that has ended may never answer.
	lives, end := context.WithCancel(ctx)
	go func(exited <-chan struct{}) {
		defer end()
		select {
		case <-exited:
		case <-ctx.Done():
		}
	}(s.exited)
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		conn, err := s.connectTo(lives, launch)
		if err == nil {
			defer conn.Close(ctx)
			var exists bool
			if err := conn.QueryRow(ctx, "select exists (select from pg_database where datname = $1)", database).Scan(&exists); err != nil {
				return err
			}
			if !exists {
				_, err = conn.Exec(ctx, "create database "+database)
			}
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("postgres did not become ready: %w (%w)", ctx.Err(), err)
		case <-s.exited:
			out, _ := os.ReadFile(logPath)
			out = out[min(from, int64(len(out))):]
			if bytes.Contains(out, []byte("pre-existing shared memory block")) {
				return errLeftovers
			}
			if bytes.Contains(out, []byte("could not create any TCP/IP sockets")) {
				return fmt.Errorf("%w %d", errPort, s.port)
			}
			return fmt.Errorf("postgres exited during startup: %s", lastLine(out))
		case <-tick.C:
		}
	}
}

// connectTo connects to the server of one launch. Another one may have taken the port a moment
// before, and have the same password.
func (s *Server) connectTo(ctx context.Context, launch string) (*pgx.Conn, error) {
	conn, err := pgx.Connect(ctx, s.dsn("postgres"))
	if err != nil {
		return nil, err
	}
	var ours bool
	err = conn.QueryRow(ctx, "select current_setting($1, true) is not distinct from $2", launchSetting, launch).Scan(&ours)
	if err != nil || !ours {
		conn.Close(ctx)
		return nil, cmp.Or(err, errPort)
	}
	return conn, nil
}

// DSN names the server's database "heddle" as a URL.
func (s *Server) DSN() string { return s.dsn(database) }

func (s *Server) dsn(db string) string {
	u := url.URL{Scheme: "postgres", User: url.UserPassword(role, s.password),
		Host: net.JoinHostPort("127.0.0.1", strconv.Itoa(s.port)), Path: "/" + db, RawQuery: "sslmode=disable"}
	return u.String()
}

// LogFile is where the server writes its log.
func (s *Server) LogFile() string { return filepath.Join(s.cfg.Dir, "postgres.log") }

// Pid of the server process.
func (s *Server) Pid() int { return s.cmd.Process.Pid }

// Stop ends the server: sessions are disconnected, data is flushed. After
// 30 s, or when ctx ends, it is ended at once and recovers at the next start.
func (s *Server) Stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	defer s.lock.Close()
	s.signal(syscall.SIGINT)
	select {
	case <-s.exited:
		return nil
	case <-ctx.Done():
		s.signal(syscall.SIGQUIT)
		<-s.exited
		return fmt.Errorf("pgembed: stop: %w", ctx.Err())
	}
}

// KeepRunning starts the server again whenever it has crashed or was killed. It returns when ctx
// ends, or with the error of a start that failed. No other method may be called meanwhile.
func (s *Server) KeepRunning(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.exited:
		}
		if s.cmd.ProcessState.Success() { // somebody has shut it down, perhaps with the machine
			return fmt.Errorf("pgembed: postgres was shut down by another program; see %s", s.LogFile())
		}
		s.cfg.Logger.Warn("postgres has crashed; starting it again", "log", s.LogFile())
		if err := s.Launch(ctx); err != nil && ctx.Err() == nil {
			return fmt.Errorf("pgembed: %w", err)
		}
	}
}

// Kill ends the server as a crash would. Launch starts it again; Stop may
// still be called.
func (s *Server) Kill() {
	s.signal(syscall.SIGKILL)
	<-s.exited
}

func (s *Server) signal(sig syscall.Signal) {
	_ = s.cmd.Process.Signal(sig) // an error means that it has ended already
}

func lastLine(out []byte) string {
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	return lines[len(lines)-1]
}
