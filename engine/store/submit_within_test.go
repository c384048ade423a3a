package store

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/test/await"
)

// All other connections of the leader may be waiting for a lock of the transaction, as when a schedule is paused while it starts a run.
func TestCreateWithinReadsTheClockOnItsOwnConnection(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	submitOne(t, s, lone("mail")) // creates the route and the partitions
	ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
	defer cancel()
	for range s.urgentPool.Stat().MaxConns() - 1 {
		conn, err := s.urgentPool.Acquire(ctx)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(conn.Release)
	}
	err := s.InFencedTx(ctx, reign, func(tx pgx.Tx) error {
		longAgo := time.Now().Add(-time.Minute)
		s.clock.Set(longAgo, longAgo)
		_, err := s.CreateWithin(ctx, tx, []model.Submission{lone("mail")})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
