package pgembed

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
)

// Standby makes a copy of a running server in cfg.Dir, which must be empty or
// missing, and runs it as a server that follows that one. The other server
// takes part in replication with its defaults. Promote makes it a server of its
// own; until then it can be read.
func Standby(ctx context.Context, cfg Config, of *Server) (*Server, error) {
	s, err := newServer(cfg)
	if err != nil {
		return nil, err
	}
	s.pick, s.bin, s.password = freePort, of.bin, of.password
	err = s.copy(ctx, of)
	if err == nil {
		err = s.Launch(ctx)
	}
	if err != nil {
		s.lock.Close()
		return nil, fmt.Errorf("pgembed: standby: %w", err)
	}
	return s, nil
}

// copy makes the data directory from that of a running server, as the manual says
// in "Making a Base Backup Using the Low Level API": few distributions of the
// binaries bring pg_basebackup.
func (s *Server) copy(ctx context.Context, of *Server) (err error) {
	if _, err := os.Stat(s.data()); err == nil {
		return fmt.Errorf("%s already exists", s.data())
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(s.data()))
		}
	}()
	conn, err := pgx.Connect(ctx, of.dsn("postgres"))
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	// The slot keeps the log that is written meanwhile. It ends with the connection.
	if _, err := conn.Exec(ctx, "select pg_create_physical_replication_slot('copy_' || pg_backend_pid(), true, true), pg_backup_start('standby', true)"); err != nil {
		return err
	}
	if err := copyTree(s.data(), of.data(), func(name string) bool { return name != "pg_wal" }); err != nil {
		return err
	}
	var label string
	if err := conn.QueryRow(ctx, "select labelfile from pg_backup_stop(false)").Scan(&label); err != nil {
		return err
	}
	if err := copyTree(filepath.Join(s.data(), "pg_wal"), filepath.Join(of.data(), "pg_wal"), nil); err != nil {
		return err
	}
	from := fmt.Sprintf("primary_conninfo = 'host=127.0.0.1 port=%d user=%s password=%s'\n", of.port, role, of.password)
	for name, text := range map[string]string{"backup_label": label, "standby.signal": "", "postgresql.auto.conf": from} {
		if err := os.WriteFile(filepath.Join(s.data(), name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	if err := os.WriteFile(filepath.Join(s.cfg.Dir, "password"), []byte(s.password+"\n"), 0o600); err != nil {
		return err
	}
	return s.own(s.data())
}

// Promote makes a standby a server that can be written, on a timeline of its
// own, and returns when it can. The server it has followed is not asked.
func (s *Server) Promote(ctx context.Context) error {
	conn, err := pgx.Connect(ctx, s.dsn("postgres"))
	if err != nil {
		return fmt.Errorf("pgembed: promote: %w", err)
	}
	defer conn.Close(context.WithoutCancel(ctx))
	var done bool
	if err := conn.QueryRow(ctx, "select pg_promote(true, 60)").Scan(&done); err != nil {
		return fmt.Errorf("pgembed: promote: %w", err)
	}
	if !done {
		return errors.New("pgembed: the standby was not promoted within 60 s")
	}
	return nil
}

// Unfollow has a standby receive nothing more: what is committed from now on is lost when
// it is promoted.
func (s *Server) Unfollow(ctx context.Context) error {
	return s.set(ctx, "primary_conninfo", "", "select not exists (select from pg_stat_wal_receiver)")
}

// WaitForStandby makes every COMMIT wait for a standby from now on, and returns
// once one follows.
func (s *Server) WaitForStandby(ctx context.Context) error {
	return s.synchronous(ctx, "*", "select exists (select from pg_stat_replication where sync_state = 'sync')")
}

// WaitForNobody ends what WaitForStandby began: COMMITs that wait are answered.
func (s *Server) WaitForNobody(ctx context.Context) error {
	return s.synchronous(ctx, "", "select true")
}

func (s *Server) synchronous(ctx context.Context, names, until string) error {
	return s.set(ctx, "synchronous_standby_names", names, until)
}

// set changes a setting, and waits until a query says that it has had its effect.
func (s *Server) set(ctx context.Context, name, value, until string) error {
	conn, err := pgx.Connect(ctx, s.dsn("postgres"))
	if err != nil {
		return fmt.Errorf("pgembed: %w", err)
	}
	defer conn.Close(context.WithoutCancel(ctx))
	for _, sql := range []string{"alter system set " + name + " = '" + value + "'", "select pg_reload_conf()"} {
		if _, err := conn.Exec(ctx, sql); err != nil {
			return fmt.Errorf("pgembed: %s: %w", sql, err)
		}
	}
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for done := false; !done; {
		if err := conn.QueryRow(ctx, until).Scan(&done); err != nil {
			return fmt.Errorf("pgembed: %s: %w", until, err)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("pgembed: wait for the setting %s = '%s' to take effect: %w", name, value, ctx.Err())
		}
	}
	return nil
}

// Addr is the server's address, as host:port.
func (s *Server) Addr() string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(s.port)) }
