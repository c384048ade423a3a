package dsn

import (
	"context"
	"net"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/heddle-io/heddle/internal/postgres/sqlstate"
)

// endpoint is one address that a connection has dialed.
type endpoint struct{ network, address string }

// turns is the order in which two connections ask which session they have. A pooler in
// transaction mode hands out either the session that came back last, and then both
// connections meet the same one, or the sessions in turn, and then one connection meets
// two. The rest is for poolers that are busy with other clients.
var turns = []int{0, 0, 1, 1, 0, 1, 0, 0, 1, 0}

// ownSession refuses a pooler that lets connections share sessions. That has to be known
// before anything is set, or other clients would get the engine's settings. No pooler
// tells its mode, so the first connection to each one compares itself with a second.
func (s *Source) ownSession(ctx context.Context, conn *pgconn.PgConn, config *pgconn.Config, at endpoint) error {
	if _, known := s.own.Load(at); known {
		return nil
	}
	second, err := pgconn.ConnectConfig(ctx, only(config, at))
	if err != nil {
		return err
	}
	defer second.Close(ctx)
	conns := [2]*pgconn.PgConn{conn, second}
	var pids [2]string
	for _, i := range turns {
		met, err := sessionOf(ctx, conns[i])
		if err != nil {
			return err
		}
		if met.pid == pids[1-i] || pids[i] != "" && met.pid != pids[i] {
			return refusal(sqlstate.ProtocolViolation, "the address points to a pooler in transaction mode")
		}
		pids[i] = met.pid
	}
	s.own.Store(at, true)
	return nil
}

// only returns a configuration without checks that dials one of its addresses only.
func only(config *pgconn.Config, at endpoint) *pgconn.Config {
	c := config.Copy()
	c.ValidateConnect, c.AfterConnect = nil, nil
	c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if (endpoint{network, address}) != at {
			return nil, net.ErrClosed
		}
		return config.DialFunc(ctx, network, address)
	}
	return c
}

// poolerCodes are the codes that Postgres has for what poolers say in words.
var poolerCodes = []struct{ words, code string }{
	{"unsupported startup parameter", sqlstate.ProtocolViolation},
	{"password authentication failed", "28P01"},
	{"SASL authentication failed", "28P01"},
	{"authentication failed", "28000"},
	{"no such user", "28000"},
	{"Tenant or user not found", "28000"},
	{"tenant/user", "28000"},
	{"login rejected", "28000"},
	{"SSL required", "28000"},
	{"no such database", "3D000"},
	{"no more connections allowed", "53300"},
	{"client connections exceeded", "53300"},
	{"max clients reached", "53300"},
}

// recode gives the error of a pooler the code that Postgres would give it. PgBouncer ends
// connections with one code, for a wrong password as for a server that is restarting. Supavisor uses XX000.
func recode(err *pgconn.PgError) {
	const internalError = "XX000"
	if err.Code != sqlstate.ProtocolViolation && err.Code != internalError || err.Routine != "" { // Postgres names the place in its source
		return
	}
	if err.Code == sqlstate.ProtocolViolation {
		err.Code = "08006"
	}
	for _, p := range poolerCodes {
		if strings.Contains(err.Message, p.words) {
			err.Code = p.code
			return
		}
	}
}
