package dag_test

import (
	"testing"

	"github.com/heddle-io/heddle/dag"
)

// The cleanup u becomes ready early in a skip, cancel or stop, because t ends. Only a later step releases j, upstream of t.
func TestCleanupWaitsForAJobThatALaterStepReleases(t *testing.T) {
	for _, c := range []struct{ graph, events string }{
		{"a B(m n o)<a j<o:k t<m,j u!<t:a", "a-"},
		{"a B(m C(n o p))<a j<B:k t<m,j u!<t:a", "a-"},
		{"a B(m C(D(n o p)))<a j<C:k t<m,j u!<t:a", "a-"},
		{"a O(B(m C(n o p))<a) j<O:a t<m,j u!<t:a", "a-"},
		{"w? O(B(m C(n o p))<w) j<O:a t<m,j u!<t:a", "c:B"},
		{"B(m n o?) j<o:a t<m,j u!<t:a", "c:B"},
		{"B(m n o?) j<o:a t<m,j u!<t:a", "C:B"},
		{"w? B(m n o<w) j<o:a t<m,j u!<t:a", "c:B"},
		{"w? B(m n o)<w j<o:a t<m,j u!<t:a", "c:B"},
		{"w? B(m C(D(n o p)<w)) j<o:a t<m,j u!<t:a", "c:B"},
		{"w? B(m C(D(n o p)))<w j<C:a t<m,j u!<t:a", "c:B"},
		{"w? B&(f o<w) j<o:a t<f,j u!<t:a", "f-"},
		{"w? O(B&(f o<w)) j<O:a t<f,j u!<t:a", "f-"},
		{"w? B&(f m n o<w) j<o:a t<m,j u!<t:a", "f-"},
		{"w? B&(f m n C(o)<w) j<o:a t<m,j u!<t:a", "f-"},
		{"B(m t<m,j n o? j!<o:a u!<t:a)", "c:wf"},
	} {
		t.Run(c.graph+" "+c.events, func(t *testing.T) {
			p := &flowCase{}
			p.sim, p.ids = simulate(t, c.graph, 2)
			p.playOn(t, c.events)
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

// B has no cascade of its own, so only its mark shows that the retry has stopped its cancel.
func TestWaiterIsExaminedWhenAPendingCancelIsStopped(t *testing.T) {
	expectBlockers(t, "w? x B(C(n o p))<w j<B:a t<x,j u!<t:a", []blockerAfter{{"c:B", ""}, {"x-", "B"}, {"r:B", ""}})
}

// B has no cascade of its own, so only its counters show that the retry has stopped its skip.
func TestWaiterIsExaminedWhenAPendingSkipIsStopped(t *testing.T) {
	expectBlockers(t, "a x B(m C(n o p))<a j<B:k t<x,j u!<t:a", []blockerAfter{{"a-", ""}, {"x-", "B"}, {"r:a", "a"}})
}

// blockerAfter names the node that the cleanup u waits for after an event, or none.
type blockerAfter struct{ event, blocker string }

// expectBlockers plays events and checks the blocker after each. Unlike playOn, it leaves the steps of cascades pending.
func expectBlockers(t *testing.T, graph string, steps []blockerAfter) {
	t.Helper()
	p := &flowCase{}
	p.sim, p.ids = simulate(t, graph, 2)
	for _, step := range steps {
		if err := p.play(step.event); err != nil {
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
