// Package dsn makes connections to Postgres on which the engine can rely, out of
// the address that somebody has configured. It is the one place that decides what
// a connection must be: its server can be written, it has the settings that the
// statements need and a session of its own to keep them, and rows come in the binary
// format. Each new connection is asked whether that holds.
package dsn

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"net"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/heddle-io/heddle/internal/postgres/sqlstate"
)

// ApplicationName is what the connections of engines that have their tables in a
// Postgres schema call themselves in pg_stat_activity. Postgres cuts long names off
// and keeps only ASCII, in a way that depends on its release. A name that it would
// change ends with a checksum instead, so that each schema has one of its own.
func ApplicationName(schema string) string {
	const longest = 63
	name := PlainApplicationName(schema)
	ascii := strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, name)
	if ascii == name && len(name) <= longest {
		return name
	}
	sum := fmt.Sprintf(" %08x", crc32.ChecksumIEEE([]byte(schema)))
	return ascii[:min(len(ascii), longest-len(sum))] + sum
}

// PlainApplicationName is what engines of earlier versions ask for, whatever the
// server makes of it.
func PlainApplicationName(schema string) string { return "heddle engine " + schema }

// LockTimeout is how long a statement of an engine waits for a lock.
const LockTimeout = "5s"

// settings of every connection. What a role, a database or the address itself
// sets does not count. The fence and the probes are wrong under a stricter
// isolation than read committed, and a COMMIT in doubt is told by a warning only.
func settings(schema string) map[string]string {
	return map[string]string{
		"search_path":                         pgx.Identifier{schema}.Sanitize(),
		"application_name":                    ApplicationName(schema),
		"default_transaction_isolation":       "read committed",
		"client_min_messages":                 "warning",
		"plan_cache_mode":                     "auto",
		"jit":                                 "off",
		"lock_timeout":                        LockTimeout,
		"statement_timeout":                   "0", // it would end what takes long for good
		"idle_in_transaction_session_timeout": "30s",
		"idle_session_timeout":                "0",
		"transaction_timeout":                 "0", // since PostgreSQL 17
		"standard_conforming_strings":         "on",
		"timezone":                            "UTC",
	}
}

// Name has a connection log in under the engine's name, and without those settings of the
// address that do not count: a pooler would refuse them.
func Name(config *pgx.ConnConfig, schema string) {
	for name := range settings(schema) {
		delete(config.RuntimeParams, name)
	}
	config.RuntimeParams["application_name"] = ApplicationName(schema)
}

// Require makes a configuration from Next one for the tables in a Postgres schema. special
// settings replace or complete those that all connections have. The configuration then
// makes one connection at a time.
func (s *Source) Require(config *pgx.ConnConfig, schema string, special map[string]string) {
	want := settings(schema)
	maps.Copy(want, special)
	Name(config, schema)

	// The address may ask for rows as text, which the store does not read.
	config.DefaultQueryExecMode = pgx.QueryExecModeCacheStatement
	config.StatementCacheCapacity = statementCache
	config.OnNotification = nil // the driver keeps them for WaitForNotification

	plain := config.Config.Copy()
	noteGood := s.watchLookups(&config.Config)
	// The driver dials and validates a connection with one context. It may meanwhile dial another host, with another context, to cancel a query.
	var dialed sync.Map // from the context to its last endpoint
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		dialed.Store(ctx, endpoint{network, address})
		return plain.DialFunc(ctx, network, address)
	}
	// Instead of target_session_attrs: only one server will do. If a connection does not
	// pass, the driver tries the next host of the address.
	config.ValidateConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		last, _ := dialed.LoadAndDelete(ctx)
		at, _ := last.(endpoint)
		met, err := sessionOf(ctx, conn)
		if err != nil {
			return err
		}
		if err := met.serves(want["default_transaction_read_only"] != "on"); err != nil {
			return err
		}
		if err := s.timelines.check(ctx, conn, plain); err != nil {
			return err
		}
		if !met.direct(conn) {
			if err := s.ownSession(ctx, conn, plain, at); err != nil {
				return err
			}
		}
		if err := settle(ctx, conn, want, !met.direct(conn)); err != nil {
			return err
		}
		noteGood(at)
		return nil
	}
}

// statementCache is the number of prepared statements of a connection.
const statementCache = 512

// keeps reports whether a connection is of use after an error. The driver closes
// it otherwise.
func keeps(conn *pgconn.PgConn, err *pgconn.PgError) bool {
	recode(err)
	isLoggingIn := conn != nil && conn.TxStatus() == 0 // the server has not yet said that it is ready
	if isLoggingIn && sqlstate.SaysNothing(err.Code) {
		err.Code = sqlstate.ConnectionRejected
	}
	return !Ends(err) && !sqlstate.Of(err.Code).Renew
}

// Ends reports whether the server has ended the connection with an error. A server
// translates the severity into its language and sends the original beside it; a
// pooler knows only one.
func Ends(err *pgconn.PgError) bool {
	severity := cmp.Or(err.SeverityUnlocalized, err.Severity)
	return severity == "FATAL" || severity == "PANIC"
}
