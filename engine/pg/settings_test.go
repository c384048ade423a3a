package pg

import (
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/internal/test/pgtest"
)

// What a database has set for its sessions does not end the engine's statements,
// and is told where it loses what was committed.
func TestSettingsOfTheDatabase(t *testing.T) {
	s := open(t)
	name := pgx.Identifier{s.Main.Config().ConnConfig.Database}.Sanitize()
	exec(t, s, `ALTER DATABASE `+name+` SET statement_timeout = '10s'`)
	var set *Server
	for _, commit := range []string{"on", "off"} {
		exec(t, s, `ALTER DATABASE `+name+` SET synchronous_commit = `+commit)
		set = openDSN(t, s.config.DSN)
		if off, err := set.Losing(t.Context()); err != nil || slices.Contains(off, "synchronous_commit=off") != (commit == "off") {
			t.Errorf("synchronous_commit is %s, off: %q, %v", commit, off, err)
		}
	}
	for _, pool := range []*pgxpool.Pool{set.Main, set.Flush} {
		var limit string
		if err := pool.QueryRow(t.Context(), "SHOW statement_timeout").Scan(&limit); err != nil || limit != "0" {
			t.Errorf("statements end after %q (%v)", limit, err)
		}
	}
}

// To commit without the standby loses as much in a failover as no standby does.
func TestCommitsThatDoNotWaitForTheStandby(t *testing.T) {
	server := pgtest.Server(t, true, map[string]string{"synchronous_commit": "local", "synchronous_standby_names": "b"})
	s := openDSN(t, server.DSN())
	if losing, err := s.Losing(t.Context()); err != nil || !slices.Equal(losing, []string{"synchronous_commit=local"}) {
		t.Errorf("%q, %v", losing, err)
	}
}
