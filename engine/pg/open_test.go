package pg

import (
	"fmt"
	"os"
	"testing"

	"go.uber.org/goleak"

	"github.com/heddle-io/heddle/internal/test/pgtest"
)

func TestMain(m *testing.M) {
	code := pgtest.Main(m)
	if code == 0 {
		if err := goleak.Find(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

// open opens an empty database of its own.
func open(t testing.TB) *Server {
	t.Helper()
	return openDSN(t, pgtest.DSN(t))
}

func openDSN(t testing.TB, dsn string) *Server {
	t.Helper()
	return openWith(t, Config{DSN: dsn})
}

func openWith(t testing.TB, config Config) *Server {
	t.Helper()
	s, err := Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

func exec(t testing.TB, s *Server, sql string) {
	t.Helper()
	if _, err := s.Main.Exec(t.Context(), sql); err != nil {
		t.Fatal(err)
	}
}
