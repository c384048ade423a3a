package main

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/internal/postgres/pgembed"
)

// postgres is the one server that all peers share, with default durability.
type postgres struct {
	server *pgembed.Server
	dir    string
	n      int
	// monitor stays connected, because a backend that ends would blur the CPU times.
	monitor *pgxpool.Pool
	// tracksStatements is true if pg_stat_statements is loaded.
	tracksStatements bool
}

func startPostgres(ctx context.Context, tracksStatements bool) (*postgres, error) {
	dir, err := os.MkdirTemp("", "heddle-bench-")
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(dir, 0o755); err != nil {
		return nil, err
	}
	settings := map[string]string{
		"shared_buffers": "1GB", "max_wal_size": "8GB", "checkpoint_timeout": "15min", "max_connections": "300", "wal_compression": "off",
	}
	setup := "ALTER ROLE CURRENT_USER SET search_path = public" // as engine dev does
	if tracksStatements {
		settings["shared_preload_libraries"] = "pg_stat_statements"
		setup += "; CREATE EXTENSION pg_stat_statements SCHEMA public"
	}
	s, err := pgembed.Start(ctx, pgembed.Config{Dir: dir, Logger: slog.New(slog.DiscardHandler), Settings: settings})
	if err != nil {
		return nil, err
	}
	p := &postgres{server: s, dir: dir, tracksStatements: tracksStatements}
	if err := p.exec(ctx, setup); err != nil {
		p.stop()
		return nil, err
	}
	p.monitor, err = pgxpool.New(ctx, s.DSN())
	if err != nil {
		p.stop()
		return nil, err
	}
	return p, nil
}

func (p *postgres) stop() {
	if p.monitor != nil {
		p.monitor.Close()
	}
	if err := p.server.Stop(context.Background()); err != nil {
		slog.Error("stop postgres", "error", err)
	}
	os.RemoveAll(p.dir)
}

// dsn is the address of one of the server's databases.
func (p *postgres) dsn(name string) (string, error) {
	u, err := url.Parse(p.server.DSN())
	if err != nil {
		return "", err
	}
	u.Path = "/" + name
	return u.String(), nil
}

// database creates one, as a copy of another unless from is empty; drop removes it.
func (p *postgres) database(ctx context.Context, from string) (dsn string, drop func(), err error) {
	p.n++
	name := fmt.Sprintf("bench_%d", p.n)
	create := "CREATE DATABASE " + name
	if from != "" {
		create += " TEMPLATE " + from + " STRATEGY file_copy"
	}
	if err := p.exec(ctx, create); err != nil {
		return "", nil, err
	}
	dsn, err = p.dsn(name)
	if err != nil {
		return "", nil, err
	}
	return dsn, func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := p.exec(ctx, "DROP DATABASE "+name+" WITH (FORCE)"); err != nil {
			slog.Error("drop database", "error", err)
		}
		if err := p.exec(ctx, "CHECKPOINT"); err != nil { // so that no peer pays for another's dirty pages
			slog.Error("checkpoint", "error", err)
		}
	}, nil
}

func (p *postgres) exec(ctx context.Context, sql string) error {
	conn, err := pgx.Connect(ctx, p.server.DSN())
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, sql)
	return err
}

// wal is the position in the log, in bytes.
func (p *postgres) wal(ctx context.Context) (int64, error) {
	var at int64
	err := p.monitor.QueryRow(ctx, "select (pg_current_wal_lsn() - '0/0'::pg_lsn)::int8").Scan(&at)
	return at, err
}
