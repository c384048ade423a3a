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

// readMuch has a transaction lock a workflow and read so much that it gives signs
// of life while it is decided about.
func readMuch(t *testing.T, tx *pipelinedTx, id uid.Workflow) {
	t.Helper()
	rows := 0
	tx.queue(db.LockWorkflowsSQL, []uid.Workflow{id})
	const numbers db.Query[db.OpenMembersView] = `SELECT generate_series(1, $1::int4)`
	queueQuery(tx, numbers, int32(keepAliveFromRows)).forEach(func(db.OpenMembersView) { rows++ })
	if err := tx.send(context.Background()); err != nil || rows != keepAliveFromRows {
		t.Fatalf("%d rows, %v", rows, err)
	}
}

// lastSign is when the last session that is idle in a transaction has become so, in
// microseconds; 0: none is.
func lastSign(t *testing.T, s *opened) int64 {
	t.Helper()
	return queryInt(t, s, `SELECT coalesce(max((extract(epoch FROM state_change) * 1000000)::int8), 0) FROM pg_stat_activity WHERE datname = current_database() AND state = 'idle in transaction'`)
}

// A transaction that has read much gives signs of life while it is decided about:
// the server would end it as idle, and it would meet the same end each time.
func TestTimeToThink(t *testing.T) {
	s := openStore(t)
	ctx := context.Background()
	out := submitOne(t, s, graphOf([]model.NewNode{job("a"), job("b")}))
	tx, err := s.begin(ctx, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer tx.close()
	readMuch(t, tx, out.ID)
	for range 2 {
		begun := lastSign(t, s)
		await.Until(t, "a sign of life", func() bool { return lastSign(t, s) > begun })
		most := ""
		const setting db.Query[db.TakenNamesView] = `SELECT NULL, NULL, current_setting('idle_in_transaction_session_timeout')`
		queueQuery(tx, setting).forEach(func(r db.TakenNamesView) { most = r.Name() })
		if err := tx.send(ctx); err != nil || most != encodeTimeout.String() {
			t.Fatalf("%v to put a write together, %v", most, err)
		}
	}
	if err := tx.commit(ctx); err != nil {
		t.Fatal(err)
	}
}

// Of a node that has gone, what it has locked and read much about is free in a few
// seconds, for whoever leads then and whether he may end it or not.
func TestThoughtsOfANodeThatHasGone(t *testing.T) {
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
	for range 2 { // the second time it has been large already
		readMuch(t, tx, out.ID)
	}
	way.cut()
	if _, err := s.Cancel(t.Context(), reign, out.ID, 0, false, nil); err != nil {
		t.Errorf("a command that waits for it: %v", err)
	}
	way.close()
	tx.close()
	gone.Close()
}
