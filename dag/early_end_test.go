package dag_test

import (
	"slices"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/dagtest"
)

// inBothListOrders plays an event on a new graph twice: with its lists of members and edges as submitted, and reversed.
func inBothListOrders(t *testing.T, graph, event string, check func(*testing.T, *flowCase)) {
	t.Helper()
	for name, arrange := range map[string]func(*dagtest.Sim){"forward": func(*dagtest.Sim) {}, "reversed": reverseLists} {
		t.Run(graph+"/"+name, func(t *testing.T) {
			p := played(t, graph, "")
			arrange(p.sim)
			if err := p.play(event); err != nil {
				t.Fatal(err)
			}
			check(t, p)
		})
	}
}

func reverseLists(sim *dagtest.Sim) {
	for _, n := range sim.Nodes() {
		slices.Reverse(sim.Members(n.ID))
		slices.Reverse(sim.Out(n.ID))
	}
}

func TestDisorderDoesNotDependOnListOrder(t *testing.T) {
	for _, c := range []struct {
		graph, event string
		want         bool
	}{
		{"a b<a", "c:wf", false},               // a node is cancelled together with its parent
		{"a b<a c<a,b", "a-", false},           // a node is skipped together with its other parent
		{"a B(m<a:f n<m:a)<a", "a+", false},    // a member is skipped while its batch is released
		{"a! b<a", "c:wf", true},               // the cancel spares the parent
		{"a b c<a,b", "a-", true},              // the other parent has not finished
		{"a b B(m<a:f n<m:a)<a,b", "a+", true}, // the batch has not been released
	} {
		inBothListOrders(t, c.graph, c.event, func(t *testing.T, p *flowCase) {
			if got := p.sim.Node(dag.Root).Disordered; got != c.want {
				t.Errorf("after %s, Disordered is %t; want %t", c.event, got, c.want)
			}
		})
	}
}

// The end of a makes the cleanup u ready. It also skips t, which fires the second edge into u while b is unfinished.
func TestCleanupSeesEarlyEndOfSameEvent(t *testing.T) {
	inBothListOrders(t, "a b t<a:f,b u!<1/a,t:a", "a+", func(t *testing.T, p *flowCase) {
		if u := p.sim.Node(p.id("u")); !u.AwaitsUpstream {
			t.Errorf("the cleanup should wait for b: %+v", u)
		}
	})
}
