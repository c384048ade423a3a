//go:build slow

package engine

import (
	"testing"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/uid"
)

// The rules and the retention of the audit apply even if all other runs are kept forever.
func TestTheLeaderAppliesRetentionRules(t *testing.T) {
	t.Parallel()
	e, client := newEngine(t, func(c *Config) {
		c.Retention = 0
		c.RetentionRules = []RetentionRule{{Outcome: "succeeded", Keep: MinRetention}}
	})
	client.Put(enginetest.Lone("mail", "", nil))
	at := time.Now().AddDate(0, 0, -100)
	exec := func(sql string, args ...any) {
		if _, err := e.pg.Main.Exec(t.Context(), sql, args...); err != nil {
			t.Fatal(err)
		}
	}
	exec(`SELECT heddle_ensure_partitions($1::date - 1, $1::date + 1)`, at)
	exec(`INSERT INTO audit_trail (at, type, author, action) VALUES ($1, 'read', 'ada', 'read payloads')`, at)
	for _, outcome := range []dag.Outcome{dag.Succeeded, dag.Failed} {
		id := uid.First(at)
		id[15] = byte(outcome)
		exec(`INSERT INTO finished_jobs (workflow_id, run_at, finished_at, node, route, turn, outcome, priority, attempt, max_attempts, key)
			SELECT $1, $2, $2, 1, route, 1, $3, 2, 1, 1, '' FROM jobs`, id, at, int(outcome))
	}
	e = restart(t, e, e.cfg)
	await.Until(t, "only the failure and the young entry are left", func() bool {
		var left string
		err := e.pg.Main.QueryRow(t.Context(), `SELECT concat(ARRAY(SELECT outcome FROM finished_jobs), ARRAY(SELECT action FROM audit_trail))`).Scan(&left)
		return err == nil && left == "{2}{submit}"
	})
}
