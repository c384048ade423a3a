package dsn

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/test/pgtest"
)

func TestKeepalivesYieldToTheUsersSettings(t *testing.T) {
	const (
		count     = "tcp_keepalives_count=3"
		idle      = " tcp_keepalives_idle=15"
		interval  = " tcp_keepalives_interval=5"
		setByUs   = `SELECT string_agg(name || '=' || setting, ' ' ORDER BY name) FROM pg_settings WHERE name LIKE 'tcp%' AND source = 'session'`
		inherited = " SET tcp_keepalives_idle = 0" // zero asks for the system's default, which is a choice too
	)
	for name, c := range map[string]struct{ parameter, value, alter, want string }{
		"none":     {want: count + idle + interval + " tcp_user_timeout=30000"},
		"address":  {parameter: "tcp_keepalives_idle", value: "600", want: count + interval},
		"options":  {parameter: "options", value: "-c tcp_user_timeout=5000", want: count + idle + interval},
		"role":     {alter: "ROLE CURRENT_USER IN DATABASE %I" + inherited, want: count + interval},
		"database": {alter: "DATABASE %I" + inherited, want: count + interval},
	} {
		t.Run(name, func(t *testing.T) {
			address := pgtest.DSN(t)
			if c.alter != "" {
				pgtest.Exec(t, address, "DO $$ BEGIN EXECUTE format('ALTER "+c.alter+"', current_database()); END $$")
			}
			source, err := NewSource(address, func(_ context.Context, config *pgx.ConnConfig) error {
				if c.parameter != "" {
					config.RuntimeParams[c.parameter] = c.value
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			for purpose, prepare := range map[string]func(*pgx.ConnConfig){
				"statements": func(config *pgx.ConnConfig) { source.Require(config, "heddle", nil) },
				"a probe":    func(config *pgx.ConnConfig) { config.ValidateConnect = Writable },
			} {
				config, err := source.Next(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				prepare(config)
				conn, err := pgx.ConnectConfig(t.Context(), config)
				if err != nil {
					t.Fatal(err)
				}
				var got string
				if err := conn.QueryRow(t.Context(), setByUs).Scan(&got); err != nil || got != c.want {
					t.Errorf("a connection for %s has set %q, want %q (%v)", purpose, got, c.want, err)
				}
				conn.Close(t.Context())
			}
		})
	}
}
