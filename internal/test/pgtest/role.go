package pgtest

import (
	"net/url"
	"testing"
)

// Role creates an ordinary role that may create schemas in the database of dsn, and drops
// it at the end of the test. It returns its name, and an address with its password.
func Role(t testing.TB, dsn string) (name string, address *url.URL) {
	t.Helper()
	address, err := url.Parse(dsn)
	if err != nil {
		t.Fatal(err)
	}
	name = newName()
	Exec(t, dsn, `CREATE ROLE `+name+` LOGIN PASSWORD 'secret'`)
	t.Cleanup(func() {
		Exec(t, dsn, `DROP OWNED BY `+name+` CASCADE`)
		Exec(t, dsn, `DROP ROLE `+name)
	})
	Exec(t, dsn, `GRANT CREATE ON DATABASE `+address.Path[1:]+` TO `+name)
	if address.RawQuery == "" {
		address.RawQuery = "sslmode=prefer" // callers append to it
	}
	address.User = url.UserPassword(name, "secret")
	return name, address
}
