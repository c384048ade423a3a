package pg

import (
	"net/url"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/pgtest"
)

// A host that takes no writes is not blamed for what the primary refuses, whichever of them is tried first.
func TestReadOnlyHostIsNotBlamed(t *testing.T) {
	dsn := pgtest.DSN(t)
	role, address := pgtest.Role(t, dsn)
	otherDSN := pgtest.Server(t, false, nil).DSN()
	pgtest.Exec(t, otherDSN, `CREATE DATABASE "`+address.Path[1:]+`"`)
	pgtest.Exec(t, otherDSN, "CREATE ROLE "+role+" LOGIN PASSWORD 'secret'")
	pgtest.Exec(t, otherDSN, "ALTER ROLE "+role+" SET default_transaction_read_only = on")
	other, err := url.Parse(otherDSN)
	if err != nil {
		t.Fatal(err)
	}
	orders := []string{address.Host + "," + other.Host, other.Host + "," + address.Host}
	for _, c := range []struct{ change, says string }{
		{"CONNECTION LIMIT 0", "too many connections"},
		{"NOLOGIN", "not permitted to log in"},
		{"PASSWORD 'another'", "password authentication failed"},
	} {
		pgtest.Exec(t, dsn, "ALTER ROLE "+role+" "+c.change)
		for _, hosts := range orders {
			address.Host = hosts
			s := openDSN(t, address.String())
			err := s.Ping(t.Context())
			if err == nil || Code(err) == "25006" || !strings.Contains(s.Trouble(), c.says) {
				t.Errorf("%s at %s: code %q, trouble %q", c.change, hosts, Code(err), s.Trouble())
			}
		}
	}
}
