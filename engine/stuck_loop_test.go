//go:build slow

package engine

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
)

// A schedule whose row somebody has locked is trouble, and the others go on meanwhile.
func TestLockedScheduleIsTrouble(t *testing.T) {
	t.Parallel()
	dsn := Database(t)
	e := startEngine(t, testConfig(t, dsn))
	for _, name := range []string{"locked", "free"} {
		MustCallJSON(t, "http://"+e.Addr(), "ScheduleService/Put", `{"schedule": {"name": "`+name+`", "cron": "@every 1s", "work": {"job": {"kind": "k"}}}}`)
	}
	conn, err := pgx.Connect(t.Context(), dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background())
	if _, err := conn.Exec(t.Context(), "BEGIN; SELECT FROM heddle.schedules WHERE name = 'locked' FOR UPDATE"); err != nil {
		t.Fatal(err)
	}
	await.NoError(t, "the trouble names the schedule", func() error {
		if trouble := e.leader.Trouble(); !strings.Contains(trouble, "schedule") {
			return fmt.Errorf("it is %q", trouble)
		}
		return nil
	})
	var ahead bool
	err = conn.QueryRow(t.Context(), `SELECT f.decided_to > l.decided_to FROM heddle.schedules f, heddle.schedules l WHERE f.name = 'free' AND l.name = 'locked'`).Scan(&ahead)
	if err != nil || !ahead {
		t.Errorf("the other schedule has not gone on: %v", err)
	}
	conn.Close(t.Context())
	await.Until(t, "the trouble is over", func() bool { return e.leader.Trouble() == "" })
}
