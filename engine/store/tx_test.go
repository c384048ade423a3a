package store

import (
	"context"
	"testing"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/uid"
)

// lockRun starts a transaction by locking a workflow.
func lockRun(t *testing.T, tx *pipelinedTx, id uid.Workflow) {
	t.Helper()
	tx.queue(db.LockWorkflowsSQL, []uid.Workflow{id})
	if err := tx.send(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// lastSign is when the last session that is idle in a transaction has become so, in
// microseconds; 0: none is.
func lastSign(t *testing.T, s *opened) int64 {
	t.Helper()
	return queryInt(t, s, `SELECT coalesce(max((extract(epoch FROM state_change) * 1000000)::int8), 0) FROM pg_stat_activity WHERE datname = current_database() AND state = 'idle in transaction'`)
}

// A transaction is kept alive between its round trips, however little it has read.
func TestTimeToThink(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	ctx := context.Background()
	out := submitOne(t, s, graphOf([]model.NewNode{job("a"), job("b")}))
	tx, err := s.begin(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer tx.close()
	for range 2 {
		lockRun(t, tx, out.ID)
		begun := lastSign(t, s)
		await.Until(t, "a sign of life", func() bool { return lastSign(t, s) > begun })
	}
	if err := tx.commit(ctx); err != nil {
		t.Fatal(err)
	}
}

// Of a node that has gone, what it has locked is free in a few
// seconds, for whoever leads then and whether he may end it or not.
func TestThoughtsOfANodeThatHasGone(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	out := submitOne(t, s, graphOf([]model.NewNode{job("a"), job("b")}))
	way := newSevered(t, s.dsn)
	gone, err := openAt(t.Context(), pg.Config{DSN: way.dsn})
	if err != nil {
		t.Fatal(err)
	}
	tx, err := gone.begin(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	lockRun(t, tx, out.ID)
	way.cut()
	if _, err := s.Cancel(t.Context(), reign, out.ID, 0, false, nil); err != nil {
		t.Errorf("a command that waits for it: %v", err)
	}
	way.close()
	tx.close()
	gone.Close()
}
