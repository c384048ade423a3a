package dsn

import (
	"context"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/postgres/pgembed"
	"github.com/heddle-io/heddle/internal/test/pgtest"
)

func TestAFormerPrimaryIsNotUsed(t *testing.T) {
	replicated := map[string]string{"wal_level": "replica", "max_wal_senders": "4"}
	former := pgtest.Server(t, false, replicated)
	dir, err := os.MkdirTemp("", "heddle-standby-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	promoted, err := pgembed.Standby(t.Context(), pgembed.Config{Dir: dir, Volatile: true, Settings: replicated}, former)
	if err != nil {
		t.Fatal(err)
	}
	sourceOf := func(hosts ...string) *Source {
		address, err := url.Parse(former.DSN())
		if err != nil {
			t.Fatal(err)
		}
		address.Host = strings.Join(hosts, ",")
		source, err := NewSource(address.String(), nil)
		if err != nil {
			t.Fatal(err)
		}
		return source
	}
	want := func(what string, source *Source, hostOrError string) {
		t.Helper()
		var got string
		if conn, err := source.Connect(t.Context(), "heddle", nil); err != nil {
			got = err.Error()
		} else {
			got = "at " + conn.PgConn().Conn().RemoteAddr().String()
			conn.Close(t.Context())
		}
		if !strings.Contains(got, hostOrError) {
			t.Errorf("%s: %s; want %s", what, got, hostOrError)
		}
	}

	running := sourceOf(former.Addr(), promoted.Addr())
	want("at first", running, "at "+former.Addr())
	if err := promoted.Promote(t.Context()); err != nil {
		t.Error(err)
	}
	want("a drill changes nothing", running, "at "+former.Addr())
	former.Kill()
	want("after the failover", running, "at "+promoted.Addr())
	if err := former.Launch(t.Context()); err != nil {
		t.Error(err)
	}
	want("the former primary has booted", running, "at "+promoted.Addr())
	if err := promoted.Stop(context.Background()); err != nil {
		t.Error(err)
	}
	want("only the former primary is up", running, "former primary")
	want("after a restart of the engine", sourceOf(former.Addr(), promoted.Addr()), "at "+former.Addr())

	pgtest.HideTimeline(t, former.DSN())
	want("a server that hides its log", running, "at "+former.Addr())
}
