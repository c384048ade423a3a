package store

import (
	"slices"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/uid"
)

func TestOwnersGoWithTheirRuns(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	expired, keepsKey, deleted, young := endedGraph(t, s, 5), endedLone(t, s, 5), endedLone(t, s, 0), endedLone(t, s, 1)
	var claims []model.Claim
	for _, id := range []uid.Workflow{expired, keepsKey, deleted, young} {
		exec(t, s, `INSERT INTO run_owners VALUES ($1, 'web')`, id)
		claims = append(claims, model.Claim{By: &model.Restriction{Caller: "web"}, Run: id})
	}
	exec(t, s, `INSERT INTO unique_keys (key, work, workflow_id, expires_at) VALUES ('k', 'job k', $1, 'infinity')`, keepsKey)
	if _, err := s.Retain(t.Context(), 3*24*time.Hour); err != nil {
		t.Fatal(err)
	}
	if err := s.Delete(t.Context(), deleted); err != nil {
		t.Fatal(err)
	}
	got, err := s.DecideClaims(t.Context(), claims)
	if want := []model.Reach{model.NoSuchRun, model.InReach, model.NoSuchRun, model.InReach}; !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	if n := queryInt(t, s, `SELECT count(*) FROM run_owners`); n != 2 {
		t.Errorf("%d rows are left, want 2", n)
	}
}
