package enginetest

import (
	"context"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/test/await"
)

// DBSession is a Postgres session beside those of the engine, with which a test holds locks or changes rows.
type DBSession struct {
	t    *testing.T
	Conn *pgx.Conn
}

// ConnectDB opens a session, and closes it at the end of the test.
func ConnectDB(t *testing.T, dsn string) *DBSession {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close(context.Background()) })
	return &DBSession{t, conn}
}

// Exec runs a statement that must succeed.
func (h *DBSession) Exec(sql string, args ...any) {
	if _, err := h.Conn.Exec(context.Background(), sql, args...); err != nil {
		h.t.Error(err)
	}
}

// AwaitWaiters waits until n sessions of the database are waiting for a lock on a "row", a "table" or an "advisory lock".
func (h *DBSession) AwaitWaiters(what string, n int) {
	h.t.Helper()
	await.Until(h.t, fmt.Sprintf("%d sessions that wait for a %s", n, what), func() bool {
		// In a transaction, pg_stat_activity would go on listing only the sessions that its first read has found.
		h.Exec(`SELECT pg_stat_clear_snapshot()`)
		var count int
		err := h.Conn.QueryRow(context.Background(), `SELECT count(*) FROM pg_stat_activity
			WHERE datname = current_database() AND wait_event_type = 'Lock' AND wait_event = ANY($1)
			  AND query NOT LIKE '-- name: CheckWrites %'`, waitEvents[what]).Scan(&count)
		if err != nil {
			h.t.Fatal(err)
		}
		return count >= n
	})
}

var waitEvents = map[string][]string{"row": {"transactionid", "tuple"}, "table": {"relation"}, "advisory lock": {"advisory"}}
