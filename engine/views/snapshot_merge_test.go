package views

import (
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// A view that has its snapshot, and has not read the history yet, keeps its rows from moving.
func TestSnapshotBesideAMerge(t *testing.T) {
	s := openStore(t)
	ctx := t.Context()
	id := endedLone(t, s, 20)
	err := s.inSnapshot(ctx, func(q *db.Queries) error {
		if _, err := q.ListGroups(ctx, id); err != nil {
			return err
		}
		if err := s.MergeOldDays(ctx, 3*24*time.Hour); err != nil {
			return err
		}
		n, err := q.CountFinished(ctx, db.CountFinishedParams{First: id, Last: uid.First(time.Now())})
		if n != 1 {
			t.Errorf("the snapshot has %d ended jobs, want 1", n)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
