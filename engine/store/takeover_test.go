package store

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/uid"
)

// A cluster that does not own the database neither waits for the owner's
// transactions nor ends them.
func TestForeignTakeoverHurtsNobody(t *testing.T) {
	s, ctx := openStore(t), context.Background()
	reign := newReign(t, s)
	tx, err := s.urgentPool.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(ctx)
	if err := db.New(tx).Fence(ctx, db.FenceParams{Epoch: int64(reign.Epoch), Timeline: reign.Timeline}); err != nil {
		t.Fatal(err)
	}
	var foreign *takeover.ForeignError
	if _, err := s.Takeover(ctx, uid.Workflow{2}, reign.Epoch+1); !errors.As(err, &foreign) || !errors.Is(err, takeover.ErrForeign) {
		t.Fatalf("another cluster takes over: %v", err)
	}
	if foreign.Owner != (uid.Workflow{1}) || foreign.Cluster != (uid.Workflow{2}) {
		t.Errorf("refused with %+v", foreign)
	}
	if err := tx.Commit(ctx); err != nil {
		t.Errorf("the owner's transaction: %v", err)
	}
}

// A transaction of an older reign that is another role's, and may not be ended, is
// waited for: the server ends it when it has been idle for a while.
func TestTakeoverFromAnotherRole(t *testing.T) {
	ctx := context.Background()
	admin := pgtest.DSN(t)
	role := fmt.Sprint("other_", time.Now().UnixNano())
	pgtest.Exec(t, admin, "CREATE ROLE "+role+" LOGIN PASSWORD 'other'")
	t.Cleanup(func() { pgtest.Exec(t, admin, "DROP ROLE "+role) })
	s := openStore(t) // dropped first, with what the role may do in it
	reign := newReign(t, s)
	u, err := url.Parse(s.dsn)
	if err != nil {
		t.Fatal(err)
	}
	// With the rights of the tables' owner, who is a superuser: those are only ended by
	// each other.
	exec(t, s, "GRANT "+u.User.Username()+" TO "+role)
	u.User = url.UserPassword(role, "other")
	other, err := openAt(ctx, pg.Config{DSN: u.String()})
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	w, err := s.begin(ctx, &reign)
	if err != nil {
		t.Fatal(err)
	}
	defer w.close()
	if err := w.send(ctx); err != nil {
		t.Fatal(err)
	}
	pg.KeepAliveOf(w.conn.Conn()).Limit(0) // the old leader has gone, so no ping arrives
	if floor, err := other.Takeover(ctx, uid.Workflow{1}, reign.Epoch+1); err != nil || floor != 0 {
		t.Errorf("floor %d, %v", floor, err)
	}
}

// The database is taken from its owner, and from nobody else.
func TestDisown(t *testing.T) {
	s, ctx := openStore(t), context.Background()
	reign := newReign(t, s)
	if done, err := s.Disown(ctx, uid.Workflow{3}, true); err != nil || done {
		t.Errorf("taken from who does not own it: %v, %v", done, err)
	}
	if _, err := s.Takeover(ctx, uid.Workflow{2}, reign.Epoch+1); !errors.Is(err, takeover.ErrForeign) {
		t.Errorf("after that: %v", err)
	}
	if done, err := s.Disown(ctx, uid.Workflow{1}, true); err != nil || !done {
		t.Errorf("taken from its owner: %v, %v", done, err)
	}
	if floor, err := s.Takeover(ctx, uid.Workflow{2}, reign.Epoch+1); err != nil || floor != 0 {
		t.Errorf("after that: floor %d, %v", floor, err)
	}
	if _, err := s.Takeover(ctx, uid.Workflow{1}, reign.Epoch+2); !errors.Is(err, takeover.ErrForeign) {
		t.Errorf("the owner before: %v", err)
	}
}

// An engine records lost commits only once, so a takeover at the same moment must not overwrite the record.
func TestTakeoverKeepsConcurrentRecordOfLostCommits(t *testing.T) {
	s, ctx := openStore(t), t.Context()
	reign := newReign(t, s)
	if _, err := s.TakeBearings(ctx, reign, takeover.ClockTracker{}); err != nil {
		t.Fatal(err)
	}
	tx, err := s.mainPool.Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer tx.Rollback(ctx)
	if _, err := tx.Exec(ctx, `UPDATE bearings SET moved = $1, moved_at = now()`, model.LostCommits); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if _, err := s.TakeBearings(ctx, reign, takeover.ClockTracker{}); err != nil {
			t.Error(err)
		}
	}()
	waitForLock(t, s, done)
	if err := tx.Commit(ctx); err != nil {
		t.Error(err)
	}
	<-done
	if queryInt(t, s, `SELECT count(*) FROM bearings WHERE moved = $1`, model.LostCommits) != 1 {
		t.Error("the takeover has overwritten the record of lost commits")
	}
}
