//go:build slow

package engine

import (
	"context"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/test/enginetest"
)

// A submission that the database refuses for a reason of its own stays in the
// inbox, and keeps nobody else's there.
func TestInboxWithOneThatHasToWait(t *testing.T) {
	t.Parallel()
	dsn := enginetest.Database(t)
	e := startEngine(t, testConfig(t, dsn))
	conn, err := pgx.Connect(t.Context(), dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close(context.Background()) })
	exec := func(sql string, args ...any) {
		t.Helper()
		if _, err := conn.Exec(t.Context(), sql, args...); err != nil {
			t.Fatal(err)
		}
	}
	exec("SET search_path = heddle")
	exec(`CREATE FUNCTION busy() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'busy' USING ERRCODE = '42501'; END $$`)
	exec(`CREATE TRIGGER busy BEFORE INSERT ON jobs FOR EACH ROW WHEN (NEW.key = 'busy') EXECUTE FUNCTION busy()`)
	put := func(key string) {
		t.Helper()
		sub := enginetest.Lone("k", "", nil)
		sub.GetJob().Key = key
		body, err := proto.Marshal(sub)
		if err != nil {
			t.Fatal(err)
		}
		exec("INSERT INTO submissions (workflow_id, part, parts, body) VALUES ($1, 0, 1, $2)", [16]byte(uuid.MustParse(sub.GetId())), body)
	}
	put("busy")
	if n, err := e.leader.Import(t.Context()); n != 0 || err == nil || !strings.Contains(err.Error(), "busy") {
		t.Errorf("%d imported, %v", n, err)
	}
	// The engine imports by itself, too: what counts is what lies where afterwards.
	imported := func(want string) {
		t.Helper()
		_, failed := e.leader.Import(t.Context())
		var keys string
		if err := conn.QueryRow(t.Context(), "SELECT coalesce(string_agg(key, ' ' ORDER BY key), '') FROM jobs").Scan(&keys); err != nil {
			t.Fatal(err)
		}
		if keys != want {
			t.Errorf("imported %q, want %q (%v)", keys, want, failed)
		}
	}
	put("free")
	imported("free")
	exec("DROP TRIGGER busy ON jobs")
	imported("busy free")
}
