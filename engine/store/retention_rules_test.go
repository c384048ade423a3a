package store

import (
	"testing"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/internal/retention"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/uid"
)

// endedIn returns a run that has ended some days ago, with a job in each of the queues.
func endedIn(t *testing.T, s *opened, days int, outcome dag.Outcome, queues ...string) uid.Workflow {
	var nodes []model.NewNode
	for _, queue := range queues {
		n := job("work")
		n.Job.Queue = queue
		nodes = append(nodes, n)
	}
	sub := graphOf(nodes)
	sub.Lone = len(nodes) == 1
	submitOne(t, s, sub)
	for i := range nodes {
		end(t, s, sub.ID, int32(i+1), outcome, "")
	}
	exec(t, s, `UPDATE workflows SET state = 2, outcome = $2 WHERE id = $1`, sub.ID, int(outcome))
	return age(t, s, sub.ID, days)
}

func TestRetainByRules(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	const day = 24 * time.Hour
	policy := retention.Policy{Default: 3 * day, Rules: []retention.Rule{
		{Outcome: dag.Failed, Queue: "*", Keep: 30 * day}, {Queue: "billing", Keep: retention.Forever},
	}}
	staying := map[string]uid.Workflow{
		"failed job":        endedIn(t, s, 20, dag.Failed, "mail"),
		"failed graph":      endedIn(t, s, 20, dag.Failed, "mail", "shop"),
		"graph with a bill": endedIn(t, s, 20, dag.Succeeded, "mail", "billing"),
		"marked job":        endedIn(t, s, 20, dag.Cancelled, "mail"),
		"marked graph":      endedIn(t, s, 20, dag.Cancelled, "mail", "shop"),
		"first of a chain":  endedIn(t, s, 20, dag.Succeeded, "billing"),
		"last of a chain":   endedIn(t, s, 6, dag.Cancelled, "mail"),
		"last of a key":     endedIn(t, s, 6, dag.Succeeded, "mail"),
	}
	going := map[string]uid.Workflow{
		"job":              endedIn(t, s, 20, dag.Succeeded, "mail"),
		"graph":            endedIn(t, s, 20, dag.Succeeded, "mail", "shop"),
		"old failure":      endedIn(t, s, 40, dag.Failed, "mail", "shop"),
		"between the keys": endedIn(t, s, 8, dag.Succeeded, "mail"),
	}
	exec(t, s, `INSERT INTO flows (workflow_id, node, mark, mark_open) VALUES ($1, 1, 2, true), ($2, 1, 2, true)`, staying["marked job"], staying["marked graph"])
	exec(t, s, `INSERT INTO flows (workflow_id, node, origin, continued_by) VALUES ($1, 1, NULL, $2), ($2, 1, $1, NULL)`, staying["first of a chain"], staying["last of a chain"])
	exec(t, s, `INSERT INTO keyed (workflow_id, run, key, work) SELECT id, id, 'order-7', '' FROM unnest($1::uuid[]) id`,
		[]uid.Workflow{staying["failed job"], going["between the keys"], staying["last of a key"]})
	exec(t, s, `INSERT INTO unique_keys (key, workflow_id, work, expires_at) VALUES ('for a year', $1, '', now() + interval '1 year')`, going["job"])
	exec(t, s, `INSERT INTO audit (workflow_id, node, action, note, author) VALUES ($1, 1, 'retry', 'Ada called', 'bo')`, going["old failure"])
	retain := func(runs map[string]uid.Workflow, wantKept bool) {
		t.Helper()
		if _, err := s.RetainByRules(t.Context(), policy); err != nil {
			t.Fatal(err)
		}
		if err := s.MergeOldDays(t.Context(), policy.Shortest()); err != nil {
			t.Fatal(err)
		}
		for name, id := range runs {
			if kept := queryInt(t, s, rowsOf, id) > 0; kept != wantKept {
				t.Errorf("%s is kept: %v", name, kept)
			}
		}
	}
	retain(going, false)
	retain(staying, true) // some are in a merged partition now
	if hasTable(t, s, historyTable, 8) || !hasTable(t, s, historyTable, 6) {
		t.Error("a day must be dropped if, and only if, nothing of it stays")
	}
	if queryInt(t, s, `SELECT count(*) FROM unique_keys`) != 1 {
		t.Error("a key that is still held has gone with its run")
	}
	if queryInt(t, s, `SELECT count(*) FROM audit_trail WHERE author = 'bo' AND note = '' AND runs = ARRAY[$1::uuid]`, going["old failure"]) != 1 {
		t.Error("the audit has not outlived its day")
	}
	policy.Rules = []retention.Rule{{Outcome: dag.Failed, Queue: "*", Keep: 10 * day}}
	exec(t, s, `UPDATE flows SET mark_open = false`)
	retain(staying, false)
}
