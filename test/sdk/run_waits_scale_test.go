package sdk

import (
	"context"
	"flag"
	"slices"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

var (
	waiterCount = flag.Int("waiters", 1200, "how many runs wait for one in TestManyRunWaits")
	targetCount = flag.Int("targets", 600, "for how many runs one waits in TestManyRunWaits")
)

// The times in the log should grow as the sizes do.
func TestManyRunWaits(t *testing.T) {
	t.Parallel()
	nothing := heddle.NewKind[int, int]("nothing")
	play := func(t *testing.T, submit func(s *scene)) {
		p, db := openWithTables(t)
		if *waiterCount+*targetCount > 10_000 {
			p.ctx = t.Context() // the usual time limit may be too short
		}
		s := &scene{place: p, db: db}
		began := time.Now()
		submit(s)
		s.until("the leader to examine the waits", func() bool { return s.count(`SELECT (max(due_at) IS NULL)::int FROM run_waits`) == 1 })
		t.Logf("submitted and examined in %v", time.Since(began))
		if n := s.count(`SELECT count(*) FROM finished_jobs`); n != 0 {
			t.Fatalf("%d nodes have ended before their targets", n)
		}
		began = time.Now()
		s.work(heddle.WorkerConfig{Slots: 200}, func(w *heddle.Worker) {
			nothing.Handle(w, func(_ context.Context, n int) (int, error) { return n, nil })
		})
		var lastID string
		s.ok(db.QueryRow(s.ctx, `SELECT id::text FROM workflows ORDER BY id DESC LIMIT 1`).Scan(&lastID))
		s.ends(s.c.Run(lastID), heddle.Succeeded)
		s.until("all runs to end", func() bool { return s.count(`SELECT count(*) FROM (SELECT FROM jobs LIMIT 1) open`) == 0 })
		t.Logf("ended in %v", time.Since(began))
		if n := s.count(`SELECT count(*) FROM finished_jobs WHERE outcome <> 1 OR result IS DISTINCT FROM '7'`); n != 0 {
			t.Errorf("%d nodes have not succeeded with their result", n)
		}
	}
	t.Run("many wait for one", func(t *testing.T) {
		play(t, func(s *scene) {
			w := heddle.NewWorkflow("continuation")
			w.Add(nothing.Job(7)).After(w.Add(heddle.Ended(s.submit(nothing.Job(7)).ID())))
			for part := range slices.Chunk(slices.Repeat([]heddle.Work{w}, *waiterCount), 1000) {
				must(s.c.SubmitAll(s.ctx, part...))
			}
		})
	})
	t.Run("one waits for many", func(t *testing.T) {
		play(t, func(s *scene) {
			w := heddle.NewWorkflow("report")
			report := w.Add(nothing.Job(7))
			for _, target := range must(s.c.SubmitAll(s.ctx, slices.Repeat([]heddle.Work{nothing.Job(7)}, *targetCount)...)) {
				report.After(w.Add(heddle.Ended(target.ID())))
			}
			s.submit(w)
		})
	})
}
