package pg

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

// What somebody has to mend is said, with the cure. The faults of what is written
// and what passes in a moment are not.
func TestTrouble(t *testing.T) {
	s := open(t)
	exec(t, s, `CREATE SCHEMA heddle`)
	exec(t, s, `CREATE FUNCTION fail(code text) RETURNS void LANGUAGE plpgsql AS $$ BEGIN RAISE 'it was %', code USING ERRCODE = code; END $$`)
	fail := func(code string) {
		t.Helper()
		if _, err := s.Flush.Exec(t.Context(), `SELECT fail($1)`, code); Code(err) != code {
			t.Fatal(err)
		}
	}
	for _, code := range []string{"23505", "40001", "HD001"} {
		fail(code)
		if says := s.Trouble(); says != "" {
			t.Errorf("%s: %s", code, says)
		}
	}
	fail("42501")
	if says := s.Trouble(); !strings.HasPrefix(says, "postgres: it was 42501; grant ") {
		t.Errorf("a right is missing: %q", says)
	}
	if err := s.Ping(t.Context()); err != nil {
		t.Errorf("a right is missing, and writes go on: %v", err)
	}
	fail("53100")
	if err := s.Ping(t.Context()); Code(err) != "53100" {
		t.Errorf("the disk is full: %v", err)
	}
}

// Of several hosts, one may refuse: that is nobody's trouble once another takes the
// connection.
func TestTroubleOfConnecting(t *testing.T) {
	var c complaint
	for _, refused := range []*pgconn.PgError{{Code: "25006"}, {Code: "28P01", Severity: "FATAL"}} {
		c.hear(refused)
		if c.last() != refused {
			t.Errorf("%s was not heard", refused.Code)
		}
		c.connected()
		if c.last() != nil {
			t.Errorf("%s counts although a connection was made", refused.Code)
		}
	}
	c.hear(&pgconn.PgError{Code: "42501"})
	c.connected()
	if c.last() == nil {
		t.Error("a connection has mended a missing right")
	}
}
