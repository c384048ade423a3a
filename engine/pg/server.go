// Package pg (internal to the engine, not API) is the connection to Postgres: the pools
// with their settings, how long the server has been silent, errors that leave a COMMIT in
// doubt, and the database's clock. It knows no tables.
//
// Open starts a goroutine that gives up what waits for a silent server, and one that
// opens and closes the connections of the pools; Close waits for them. Everything may be used by several goroutines.
package pg

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/internal/gen/server"
	"github.com/heddle-io/heddle/internal/postgres/dsn"
	"github.com/heddle-io/heddle/internal/thresholds"
	"github.com/heddle-io/heddle/schema"
)

// Config says which database and how.
type Config struct {
	// DSN of the database, as pgx reads it.
	DSN string
	// BeforeConnect may change how each connection is made. If nil, DSN says it all.
	BeforeConnect dsn.Hook
	// Schema is the Postgres schema of Heddle's tables. Empty: "heddle".
	Schema string
	// MaxConns bounds the connections of Server.Main. 0: 8; at least 3.
	MaxConns int32
	// FlushConns bounds the connections of Server.Flush. 0: 8.
	FlushConns int32
	// ControlConns bounds the connections of Server.Control. If 0, that is the same pool as Server.Flush.
	ControlConns int32
	// ReadConns bounds the connections of Server.Read. 0: 4.
	ReadConns int32
	// ReadTimeout ends a statement on one of those. 0: 5 s.
	ReadTimeout time.Duration
	// IdleTime is how long a connection that nobody needs stays open while the node does
	// not lead. If 0, it is as long as on a leader: half an hour, unless DSN says otherwise.
	IdleTime time.Duration
	// Leads reports whether the node leads. It then keeps the connections that it needs
	// to go on when Postgres has no more to give. If nil, it never leads.
	Leads func() bool
	// AnswerTime is how long the server has for an answer over a new connection,
	// after it has left everything unanswered for twice as long. Otherwise what
	// waits for it is given up. 0: 1 s.
	AnswerTime time.Duration
	// Logger takes what changes the state of the system. Nil: none.
	Logger *slog.Logger
}

// Server is the way to a server of Postgres.
type Server struct {
	// Main is for streamed submissions, background work, and the reads of commands and handlers.
	Main *pgxpool.Pool
	// Flush is for what must never wait for those: the scheduler's own reads and
	// writes, group commit, and what an engine needs to start and to say how it is.
	// Engines that do not lead mostly have no other connection. Work that callers can
	// multiply, such as commands, must limit how many of its connections it takes.
	Flush *pgxpool.Pool
	// Control has a connection for each check by which a leader stays in office: the write
	// check and the seat's beat. Nothing else may use it.
	Control *pgxpool.Pool
	// Read is for what people look at. It writes nothing.
	Read *pgxpool.Pool
	// Clock is the database's.
	Clock *Clock
	// Thresholds are those of the engine that uses this database.
	Thresholds thresholds.Set

	config    Config
	log       *slog.Logger
	source    *dsn.Source
	monitor   *monitor
	managers  []*poolManager
	sql       *server.Queries // over Flush
	onConnect atomic.Pointer[func(context.Context, *pgx.Conn) error]
	complaint complaint
	// unreadyAt is nil until NoteUnready is called.
	unreadyAt atomic.Pointer[time.Time]
	// lastClose is when a pool last closed a connection, or nil if none has.
	lastClose atomic.Pointer[time.Time]

	watching context.Context // ends after all that may wait for the server
	endWatch context.CancelFunc
	watcher  sync.WaitGroup
	question sharedCall

	endTending context.CancelFunc
	tender     sync.WaitGroup
	short      bool // the tender has said that a leader lacks connections
}

// Open makes the pools. They connect when they are used.
func Open(ctx context.Context, config Config) (*Server, error) {
	if config.Schema == "" {
		config.Schema = schema.Default
	}
	if config.MaxConns == 0 {
		config.MaxConns = 8
	}
	if config.FlushConns == 0 {
		config.FlushConns = 8
	}
	if config.ReadConns == 0 {
		config.ReadConns = 4
	}
	if config.ReadTimeout == 0 {
		config.ReadTimeout = 5 * time.Second
	}
	if config.AnswerTime == 0 {
		config.AnswerTime = time.Second
	}
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Server{Thresholds: thresholds.For(config.DSN), config: config, monitor: newMonitor(), log: config.Logger}
	var err error
	s.source, err = dsn.NewSource(config.DSN, s.beforeConnect)
	if err != nil {
		return nil, err
	}
	for _, p := range []struct {
		pool         **pgxpool.Pool
		conns, needs int32
		settings     map[string]string
	}{
		// A submission beside the leader's background work.
		{&s.Main, config.MaxConns, 3, mainSettings()},
		// The log, group commit and the scheduler's reads, all at once.
		{&s.Flush, config.FlushConns, 3, flushSettings()},
		{&s.Control, config.ControlConns, config.ControlConns, flushSettings()},
		{&s.Read, config.ReadConns, 1, readSettings(config.ReadTimeout)},
	} {
		if p.conns == 0 {
			continue
		}
		*p.pool, err = s.openPool(ctx, p.conns, p.needs, p.settings)
		if err != nil {
			s.closePools()
			return nil, err
		}
	}
	s.Control = cmp.Or(s.Control, s.Flush)
	s.sql = server.New(s.Flush)
	s.Clock = &Clock{sql: server.New(s.Flush)}
	s.watching, s.endWatch = context.WithCancel(context.WithoutCancel(ctx))
	s.watcher.Go(s.watch)
	var tending context.Context
	tending, s.endTending = context.WithCancel(s.watching)
	s.tender.Go(func() { s.tend(tending) })
	return s, nil
}

func (s *Server) openPool(ctx context.Context, conns, needs int32, settings map[string]string) (pool *pgxpool.Pool, err error) {
	c := s.source.Pool()
	c.MaxConns = conns
	isReadOnly := settings["default_transaction_read_only"] == "on"
	c.BeforeConnect = func(ctx context.Context, config *pgx.ConnConfig) error {
		next, err := s.next(ctx)
		if err != nil {
			return err
		}
		if next.Tracer == nil {
			next.Tracer = config.Tracer
		}
		next.DialFunc = s.monitor.through(next.DialFunc)
		s.require(next, settings, pool.Reset)
		if !isReadOnly { // a reader may wait for a stalled client, so it relies on its longer idle timeout
			keepTransactionsAlive(next)
		}
		*config = *next
		return nil
	}
	c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		useArrays(conn.TypeMap())
		if onConnect := s.onConnect.Load(); onConnect != nil {
			return (*onConnect)(ctx, conn)
		}
		return nil
	}
	m := newPoolManager(c, needs, &s.lastClose)
	pool, err = pgxpool.NewWithConfig(ctx, c)
	if err != nil {
		return nil, err
	}
	m.pool, s.managers = pool, append(s.managers, m)
	return pool, nil
}

// OnConnect sets a function that runs on each new connection before it is used. An error closes the connection.
func (s *Server) OnConnect(f func(context.Context, *pgx.Conn) error) { s.onConnect.Store(&f) }

// ResetPools closes all pooled connections, or those in use once they are released. Later statements get new ones.
func (s *Server) ResetPools() {
	for _, m := range s.managers {
		m.pool.Reset()
	}
}

// Close closes the connections. It waits for what uses them.
func (s *Server) Close() {
	s.endTending()
	s.tender.Wait()
	s.closePools()
	s.endWatch()
	s.watcher.Wait()
	s.question.close()
}

func (s *Server) closePools() {
	for _, m := range s.managers {
		m.pool.Close()
	}
}
