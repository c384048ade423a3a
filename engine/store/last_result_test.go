package store

import (
	"testing"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/retention"
	"github.com/heddle-io/heddle/internal/uid"
)

func TestRetentionKeepsLastResults(t *testing.T) {
	t.Parallel()
	const keep = 3 * 24 * time.Hour
	for name, retain := range map[string]func(*opened) (int64, error){
		"plain": func(s *opened) (int64, error) { return s.Retain(t.Context(), keep) },
		"by rules": func(s *opened) (int64, error) {
			return s.RetainByRules(t.Context(), retention.Policy{Default: keep, Rules: []retention.Rule{{Queue: "billing", Keep: retention.Forever}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := openStore(t)
			stays := map[uid.Workflow]bool{}
			// Schedule 0 starts jobs, and 1 graphs. The jobs of schedule 2 never ask.
			for schedule, queues := range [][]string{{"mail"}, {"mail", "shop"}, {"mail"}} {
				for i, outcome := range []dag.Outcome{dag.Succeeded, dag.Succeeded, dag.Failed} {
					run := endedIn(t, s, 22-i, outcome, queues...)
					exec(t, s, `UPDATE finished_jobs SET result = '1' WHERE workflow_id = $1 AND outcome = 1`, run)
					exec(t, s, `INSERT INTO schedule_fires (schedule, fire_at, decided_at, fate, run) VALUES ($1, to_timestamp($2::int4), now(), 1, $3)`, schedule, i, run)
					stays[run] = i == 1 && schedule < 2
					if i > 0 || schedule == 2 {
						continue
					}
					if _, err := s.LastResult(t.Context(), uid.Job{Workflow: run, Node: 1}, "work", ""); err != nil {
						t.Fatal(err)
					}
				}
			}
			for _, hasSchedules := range []bool{true, false} {
				if _, err := retain(s); err != nil {
					t.Fatal(err)
				}
				for run, want := range stays {
					if kept := queryInt(t, s, rowsOf, run) > 0; kept != (want && hasSchedules) {
						t.Errorf("with schedules: %v; a last result: %v; kept: %v", hasSchedules, want, kept)
					}
				}
				if err := s.queries.DeleteFires(t.Context(), []int64{0, 1}); err != nil {
					t.Fatal(err)
				}
			}
			if n := queryInt(t, s, `SELECT count(*) FROM last_results`); n != 0 {
				t.Errorf("%d rows outlive their schedules", n)
			}
		})
	}
}
