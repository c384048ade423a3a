package dag_test

import (
	"testing"

	"github.com/heddle-io/heddle/dag"
)

// The skip of B reaches m first, which skips t and so makes the cleanup u ready. Only a later step releases j, upstream of t.
func TestCleanupWaitsForAJobThatAPendingSkipReleases(t *testing.T) {
	for _, graph := range []string{
		"a B(m n o)<a j<o:k t<m,j u!<t:a",
		"a B(m C(n o p))<a j<B:k t<m,j u!<t:a",
		"a B(m C(D(n o p)))<a j<C:k t<m,j u!<t:a",
	} {
		t.Run(graph, func(t *testing.T) {
			p := &flowCase{}
			p.sim, p.ids = simulate(t, graph, 2)
			p.playOn(t, "a-")
			if u := p.sim.Node(p.id("u")); !u.AwaitsUpstream || p.sim.Blocker(u.ID) != p.id("j") {
				t.Fatalf("the cleanup should wait for j: %+v", u)
			}
			p.playOn(t, "j+")
			if u := p.sim.Node(p.id("u")); u.State != dag.Released || u.Queued {
				t.Errorf("the cleanup should be ready: %+v", u)
			}
		})
	}
}

// B has no cascade of its own, so only its counters show that the retry has stopped its skip.
func TestWaiterIsExaminedWhenAPendingSkipIsStopped(t *testing.T) {
	p := &flowCase{}
	p.sim, p.ids = simulate(t, "a x B(m C(n o p))<a j<B:k t<x,j u!<t:a", 2)
	for _, step := range []struct{ event, blocker string }{{"a-", ""}, {"x-", "B"}, {"r:a", "a"}} {
		if err := p.play(step.event); err != nil { // unlike playOn, this leaves the steps pending
			t.Fatal(err)
		}
		if got := p.sim.Blocker(p.id("u")); got != p.ids[step.blocker] {
			t.Fatalf("after %s, the cleanup waits for node %d; want %q", step.event, got, step.blocker)
		}
	}
}

// The batch B is skipped again while the retry is still reopening its members. Reopening m would reopen O, z, and so B again.
func TestPendingResetEndsIfItsBatchIsSkippedAgain(t *testing.T) {
	p := &flowCase{}
	p.sim, p.ids = simulate(t, "a B(m n)<a,z O(z c<m)<a", 2)
	p.playOn(t, "a-")
	if err := p.play("r:a"); err != nil { // unlike playOn, this leaves the steps pending
		t.Fatal(err)
	}
	p.playOn(t, "a- r:a a+ z+ m+ n+ c+")
	if root := p.sim.Node(dag.Root); root.Outcome != dag.Succeeded {
		t.Errorf("the run should have succeeded: %+v", root)
	}
}
