package store

import (
	"errors"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/dagtest"
	"github.com/heddle-io/heddle/internal/uid"
)

// The running job h has the number job. After StopAwaiting, no waiter may be left that it blocks.
func TestLongAttemptsThatDelayARepair(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	for _, c := range []struct {
		name, graph, events string
		job                 int32
		isAwaited           bool
	}{
		{"a retried job", "s h<s:f", "s- h> r:s", 2, true},
		{"a retried batch", "S(s) h<S:f", "s- h> r:S", 3, true},
		{"the skip of its batch", "s U(h v)<s:f", "s- h> d:s", 3, true},
		{"a cleanup", "h t<h u!<t:a", "h> c:t", 1, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			e := &storeEngine{ctx: t.Context(), s: s, reign: reign}
			e.play(t, dagtest.Case{Graph: c.graph, Events: c.events, Expect: "h=N"})
			job := uid.Job{Workflow: e.id, Node: c.job}
			awaited, err := s.AwaitedJobs(t.Context())
			if _, isAwaited := awaited[job]; err != nil || isAwaited != c.isAwaited {
				t.Fatalf("the awaited jobs are %v: %v", awaited, err)
			}
			_, storeErr := s.StopAwaiting(t.Context(), reign, job, nil, e.held())
			_, simErr := e.Sim.Apply(dag.Event{Kind: dag.StopAwaiting, Node: dag.ID(c.job)})
			if err := errors.Join(storeErr, simErr, e.drain(), compareBlockers(s, e.id, e.Sim)); err != nil {
				t.Fatal(err)
			}
			if hasWaiters := e.Node(dag.Root).NumWaiters > 0; hasWaiters == c.isAwaited {
				t.Errorf("the run has waiters: %t", hasWaiters)
			}
			if err := e.report(dag.Event{Node: dag.ID(c.job), Outcome: dag.Succeeded}); err != nil {
				t.Errorf("the job cannot finish: %v", err)
			}
		})
	}
}
