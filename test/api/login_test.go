package api

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/test/harness"
)

func TestPasswordChanges(t *testing.T) {
	t.Parallel()
	dsn := pgtest.DSN(t)
	role, address := pgtest.Role(t, dsn)
	file := filepath.Join(t.TempDir(), "passwords")
	write := func(password string) {
		t.Helper()
		if err := os.WriteFile(file, []byte("*:*:*:*:"+password), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("secret")
	address.User = url.User(role)
	address.RawQuery += "&passfile=" + file
	e := harness.StartEngine(t, harness.EngineConfig(t, address.String()))
	c := Dial(t, e.Addr())

	pgtest.Exec(t, dsn, `ALTER ROLE `+role+` PASSWORD 'another'`)
	pgtest.Exec(t, dsn, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = $1`, role)
	await.Until(t, "the engine is not ready, and says why", func() bool {
		code, body := HTTPGet(t, e.URL()+"/readyz")
		if strings.Contains(body, role) {
			t.Fatalf("/readyz reveals the role: %s", body)
		}
		return code == http.StatusServiceUnavailable && strings.Contains(body, "password authentication failed")
	})
	await.Until(t, "callers are told to try again", func() bool {
		_, err := c.Jobs.List(t.Context(), connect.NewRequest(&heddlev1.JobServiceListRequest{}))
		return connect.CodeOf(err) == connect.CodeUnavailable && strings.Contains(err.Error(), "login")
	})

	write("another")
	await.Until(t, "the engine listens for submissions", func() bool {
		return len(column(t, dsn, `SELECT query FROM pg_stat_activity WHERE usename = '`+role+`' AND query LIKE 'LISTEN%'`)) > 0
	})
	await.Until(t, "the engine is ready, and lists jobs", func() bool {
		code, _ := HTTPGet(t, e.URL()+"/readyz")
		_, err := c.Jobs.List(t.Context(), connect.NewRequest(&heddlev1.JobServiceListRequest{}))
		return code == http.StatusOK && err == nil
	})
}
