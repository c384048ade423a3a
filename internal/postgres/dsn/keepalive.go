package dsn

import (
	"context"

	"github.com/jackc/pgx/v5/pgconn"
)

// setKeepalives makes Postgres end a session about 30 seconds after its client has become unreachable or has abandoned it.
// A connection that is closed during a network outage would otherwise keep its session for two hours.
//
// It changes only the settings that nobody has configured. tcp_user_timeout covers a session with an unacknowledged
// response, which gets no keepalives. It would override the user's own keepalives, so it is set only if there are none.
const setKeepalives = `WITH unset AS (
  SELECT name, wanted FROM pg_catalog.pg_settings JOIN (VALUES
    ('tcp_keepalives_idle', '15'), ('tcp_keepalives_interval', '5'), ('tcp_keepalives_count', '3'), ('tcp_user_timeout', '30000')
  ) AS defaults (name, wanted) USING (name) WHERE source = 'default')
SELECT set_config(name, wanted, false) FROM unset WHERE (name <> 'tcp_user_timeout' OR (SELECT count(*) FROM unset) = 4)`

// SetKeepalives makes Postgres notice if a connection is abandoned. Require and Writable include it. Behind a pooler, it does nothing.
func SetKeepalives(ctx context.Context, conn *pgconn.PgConn) error {
	_, err := sessionOf(ctx, conn)
	return err
}
