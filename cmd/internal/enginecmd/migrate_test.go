//go:build slow

package enginecmd

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/schema"
)

func TestMigrateDownSaysWhatItCosts(t *testing.T) {
	dsn := pgtest.DSN(t)
	all, err := schema.Up(t.Context(), dsn, "")
	if err != nil {
		t.Fatal(err)
	}
	const waiting = "0199f000-0000-7000-8000-000000000001"
	pgtest.Exec(t, dsn, `SET search_path = heddle;
		INSERT INTO limits (match) VALUES ('a'), ('b');
		INSERT INTO steps (workflow_id, ran_us, node, turn, name) VALUES ('`+waiting+`', 0, 1, 0, 'charge');
		INSERT INTO unique_keys (key, workflow_id, next_id, work) VALUES ('k', '`+waiting+`', '`+waiting+`', 'job k');
		INSERT INTO jobs (workflow_id, run_at, node, route, state, priority, max_attempts) VALUES ('`+waiting+`', now(), 1, -1, 1, 2, 1)`)
	down := func(to, wantCode int, flag string, says ...string) {
		t.Helper()
		code, out, errs := call(nil, strings.Fields("migrate down --postgres "+dsn+" --to "+strconv.Itoa(to)+" "+flag)...)
		for _, want := range says {
			if code != wantCode || !strings.Contains(out+errs, want) {
				t.Errorf("to version %d %s: exit code %d, want %d and %q in:\n%s%s", to, flag, code, wantCode, want, out, errs)
			}
		}
	}
	costs := []string{"  stored steps: 1\n  limits: 2\n  unique keys: 1\n  submissions that wait for a unique key: 1\n", waiting, "cancel them"}

	config, err := pgx.ParseConfig(dsn)
	if err != nil {
		t.Fatal(err)
	}
	config.RuntimeParams["application_name"] = schema.ApplicationName(schema.Default)
	engine, err := pgx.ConnectConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close(context.Background())
	down(5, 1, "--dry-run", append(costs, "would roll back: 6 ", "engines are connected")...)
	down(5, 1, "", append(costs, "--yes", "stop all engines")...)
	down(15, 0, "--dry-run", "drops no data")
	engine.Close(t.Context())

	down(5, 1, "--yes", costs...)
	if _, err := schema.DownWithoutLoss(t.Context(), dsn, "", len(all)-14); !errors.Is(err, schema.ErrLoss) {
		t.Errorf("with stored steps: %v", err)
	}
	down(15, 0, "", "rolled back: 16 ")
	down(15, 0, "", "nothing to do")
	down(16, 1, "", "--to is 16", "from 0 to 15")
	down(-1, 1, "", "--to is -1")
	down(5, 1, "--steps 1", "not both")
	pgtest.Exec(t, dsn, `DELETE FROM heddle.jobs`)
	down(5, 1, "", "limits: 2", "--yes")
	down(5, 0, "--yes", "limits: 2", "rolled back: 6 ")
	down(0, 0, "", "rolled back: 1 ")
}
