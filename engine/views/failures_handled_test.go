package views

import (
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/tables"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Nobody is told that failures are over while their flows still owe a refund, however many others have succeeded since.
func TestFailuresGoOnWhileAMarkIsOpen(t *testing.T) {
	s, ctx := openStore(t), t.Context()
	job := submitOne(t, s, lone("flow:sell")).Ready[0].Job
	exec(t, s, moveToHistory, job.Workflow, job.Node)
	exec(t, s, `UPDATE finished_jobs SET outcome = 2, error = 'the bank is down', flags = $1, finished_at = now() - interval '1 hour'`, tables.FlagFlow|tables.FlagBegun)
	exec(t, s, `INSERT INTO flows (workflow_id, node, mark) VALUES ($1, 1, $2)`, job.Workflow, int16(heddlev1.Mark_MARK_UNDO_FAILED))
	if err := s.AddMinutes(ctx, []store.MinuteSum{{Minute: time.Now(), Route: routeOf(t, s, "default", "flow:sell"), Succeeded: 1}}); err != nil {
		t.Fatal(err)
	}
	for _, open := range []bool{true, false} {
		exec(t, s, `UPDATE flows SET mark_open = $1`, open)
		found, err := s.Problems(ctx, model.ProblemSearch{Serves: func(string, string) (bool, bool) { return true, true }})
		if err != nil || len(found.Failures) != 1 {
			t.Fatal(found, err)
		}
		for _, p := range found.All {
			if p.GetOngoing() != open {
				t.Errorf("the mark is open: %v; the problem is %v", open, p)
			}
		}
	}
}
