package pg

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/heddle-io/heddle/internal/network/dialer"
	"github.com/heddle-io/heddle/internal/postgres/dsn"
	"github.com/heddle-io/heddle/internal/postgres/sqlstate"
)

// beforeConnect sets how the engine dials, and then lets the program change that.
func (s *Server) beforeConnect(ctx context.Context, config *pgx.ConnConfig) error {
	config.DialFunc = systemDialer.DialContext
	config.LookupFunc = dialer.LookupHost // Answers must not mistake a slow name server for a silent Postgres
	if config.ConnectTimeout == 0 {
		config.ConnectTimeout = connectTime
	}
	if s.config.BeforeConnect == nil {
		return nil
	}
	return s.config.BeforeConnect(ctx, config)
}

// next returns how to make the next connection, whatever it is for.
func (s *Server) next(ctx context.Context) (*pgx.ConnConfig, error) {
	config, err := s.source.Next(ctx)
	if failed := (*pgconn.PgError)(nil); errors.As(err, &failed) {
		if s.complaint.refusal() == nil { // the complaint is for everybody's eyes, and lacks the cause
			s.log.Warn("cannot prepare a connection to postgres", "error", err)
		}
		s.complaint.hear(failed)
	}
	return config, err
}

// require makes a connection one for the engine's statements. renew is as in
// complaint.listen.
func (s *Server) require(config *pgx.ConnConfig, settings map[string]string, renew func()) {
	s.source.Require(config, s.config.Schema, settings)
	config.OnNotice = noteWarning
	s.complaint.listen(config, renew)
}

// toAsk returns how to make a connection that only finds out whether a server would serve.
// What one host refuses on it is no complaint: another one may serve.
func (s *Server) toAsk(ctx context.Context) (*pgx.ConnConfig, error) {
	config, err := s.next(ctx)
	if err != nil {
		return nil, err
	}
	config.DialFunc = s.monitor.through(config.DialFunc)
	dsn.Name(config, s.config.Schema)
	config.ValidateConnect, config.AfterConnect = dsn.Writable, nil
	return config, nil
}

// tryLogin returns nil if a new connection can be made at this moment. It begins and ends
// the complaint about a refused login.
func (s *Server) tryLogin(ctx context.Context) error {
	config, err := s.toAsk(ctx)
	if err != nil {
		return err
	}
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		if refused := (*pgconn.PgError)(nil); errors.As(sqlstate.Find(err), &refused) && refusesLogin(refused) {
			s.complaint.hear(refused)
		}
		return err
	}
	s.complaint.connected()
	return conn.Close(ctx)
}

// LoginIsRefused reports whether Postgres has refused this engine's latest login. It does no I/O.
func (s *Server) LoginIsRefused() bool { return s.complaint.refusal() != nil }

// LogIn returns nil if Postgres gives a new connection now. It does not repeat a login that is known to be
// refused, because tend already does that.
func (s *Server) LogIn(ctx context.Context) error {
	if err := s.complaint.refusal(); err != nil {
		return err
	}
	return s.tryLogin(ctx)
}

// ConnectToListen opens a connection outside the pools that waits for notifications:
// that the server says nothing on it is no silence.
func (s *Server) ConnectToListen(ctx context.Context) (*pgx.Conn, error) {
	config, err := s.next(ctx)
	if err != nil {
		return nil, err
	}
	s.require(config, nil, func() {})
	return pgx.ConnectConfig(ctx, config)
}
