package dsn

import (
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/heddle-io/heddle/internal/postgres/sqlstate"
	"github.com/heddle-io/heddle/internal/test/pgtest"
)

func TestTheLastGoodHostIsTriedFirst(t *testing.T) {
	address, err := url.Parse(pgtest.DSN(t))
	if err != nil {
		t.Fatal(err)
	}
	server := address.Host
	address.Host, address.RawQuery = "db1:5432,db2:5432,db3:5432", "sslmode=disable"
	var dialed []string
	alive := "ip-of-db2:5432"
	source, err := NewSource(address.String(), func(_ context.Context, config *pgx.ConnConfig) error {
		config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{"ip-of-" + host}, nil }
		config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			dialed = append(dialed, address[len("ip-of-"):][:len("db1")])
			if address != alive {
				return nil, errors.New("no answer")
			}
			return new(net.Dialer).DialContext(ctx, network, server)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	want := func(hosts ...string) {
		t.Helper()
		dialed = nil
		conn, err := source.Connect(t.Context(), "heddle", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close(t.Context())
		if got := slices.Compact(dialed); !slices.Equal(got, hosts) {
			t.Errorf("dialed %v, want %v", got, hosts)
		}
	}
	want("db1", "db2")
	want("db2")
	alive = "ip-of-db3:5432"
	want("db2", "db1", "db3")
	want("db3")
}

// refuseLogin answers the startup message on a connection with an error, as a pooler does.
func refuseLogin(conn net.Conn, code, message string) {
	defer conn.Close()
	backend := pgproto3.NewBackend(conn, conn)
	if _, err := backend.ReceiveStartupMessage(); err == nil {
		backend.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: code, Message: message})
		_ = backend.Flush()
	}
}

func TestARefusedLoginIsTemporaryUnlessCredentialsOrSettingsAreWrong(t *testing.T) {
	for _, c := range []struct {
		code, message string
		isTemporary   bool
	}{
		{"XX000", "MaxClientsInSessionMode: max clients reached", true},
		{"XX000", "could not write init file", true},
		{"EMAXC", "max client connections reached", true},
		{"XX000", "Tenant or user not found", false},
		{"28P01", "password authentication failed", false},
		{"3D000", `database "x" does not exist`, false},
		{"42704", `unrecognized configuration parameter "x"`, false},
		{"22023", `invalid value for parameter "work_mem"`, false},
		{"0A000", "unsupported frontend protocol", false},
	} {
		source, err := NewSource("postgres://heddle@127.0.0.1/heddle?sslmode=disable", func(_ context.Context, config *pgx.ConnConfig) error {
			config.DialFunc = func(context.Context, string, string) (net.Conn, error) {
				near, far := net.Pipe()
				go refuseLogin(far, c.code, c.message)
				return near, nil
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		_, err = source.Connect(t.Context(), "heddle", nil)
		if refusal := sqlstate.Find(err); refusal == nil || sqlstate.Of(refusal.SQLState()).Passes() != c.isTemporary {
			t.Errorf("%s %s: %v; temporary should be %t", c.code, c.message, err, c.isTemporary)
		}
	}
}

// The driver cancels the failed check of one host from another goroutine, while it connects to the next host.
func TestACancelRequestDoesNotChangeWhichHostIsChecked(t *testing.T) {
	address, err := url.Parse(pgtest.DSN(t))
	if err != nil {
		t.Fatal(err)
	}
	server := address.Host
	address.Host, address.RawQuery = "10.0.0.1:5432,10.0.0.2:5432", "sslmode=disable"
	source, err := NewSource(address.String(), nil)
	if err != nil {
		t.Fatal(err)
	}
	config, err := source.Next(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != "10.0.0.2:5432" {
			return nil, errors.New("no answer")
		}
		return new(net.Dialer).DialContext(ctx, network, server)
	}
	source.Require(config, "heddle", nil)
	check := config.ValidateConnect
	config.ValidateConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		_, _ = config.DialFunc(context.WithoutCancel(ctx), "tcp", "10.0.0.1:5432")
		return check(ctx, conn)
	}
	conn, err := pgx.ConnectConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	if got, want := source.lastHost.Load(), (hostPort{"10.0.0.2", 5432}); got == nil || *got != want {
		t.Errorf("the last good host is %v, want %v", got, want)
	}
}
