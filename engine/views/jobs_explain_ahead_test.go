package views

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/storetest"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// Of the jobs that use the same, those count that start first and do not run yet. However
// many there are, only as many are read as are asked for.
func TestAhead(t *testing.T) {
	s := openStore(t)
	ctx := context.Background()
	put := func(key string, priority int16) uid.Job {
		sub := lone("mail")
		sub.Nodes[0].Job.Key, sub.Nodes[0].Job.Priority = key, priority
		submitOne(t, s, sub)
		return uid.Job{Workflow: sub.ID, Node: 1}
	}
	put("", 2)
	running, _, last := put("shop 7", 2), put("shop 7", 2), put("shop 7", 2)
	put("shop 7", 2)
	put("shop 7", 1)
	put("shop 7", 3)
	late := put("shop 7", 1)
	exec(t, s, `UPDATE jobs SET run_at = now() + interval '1 hour' WHERE workflow_id = $1`, late.Workflow)
	s.ShowLeases(heldLeases{running: fsm.Lease{Job: running}})
	ahead := func(most int) int {
		t.Helper()
		n, err := s.CountJobsAhead(ctx, last, most)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	if n := ahead(1001); n != 2 {
		t.Errorf("%d are ahead, want 2: the one before it and the urgent one", n)
	}
	if n := ahead(1); n != 1 {
		t.Errorf("%d of at most 1", n)
	}

	exec(t, s, `INSERT INTO jobs (workflow_id, node, route, state, priority, run_at, turn, attempt, losses, max_attempts, key)
		SELECT workflow_id, g, route, state, priority, run_at - interval '1 s', turn, attempt, losses, max_attempts, key FROM jobs, generate_series(2, 20000) g WHERE workflow_id = $1`, last.Workflow)
	e := &storetest.Explainer{T: t}
	e.On = traceReads(t, s, e)
	s.mainDB = s.readDB
	asked := time.Now()
	if n := ahead(1001); n != 1001 {
		t.Errorf("%d of at most 1001", n)
	}
	t.Log(time.Since(asked))
	if plan := e.Take(); !strings.Contains(plan, "using jobs_ready") || strings.Contains(plan, "Sort") || strings.Contains(plan, "Seq Scan on jobs") {
		t.Errorf("read by\n%s", plan)
	}
}
