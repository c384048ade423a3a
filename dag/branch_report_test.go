package dag_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/dagtest"
)

// reportingSim keeps the report of the last event.
type reportingSim struct {
	*dagtest.Sim
	branches []dag.BranchNode
}

func (s *reportingSim) Apply(events ...dag.Event) (dag.Decision, error) {
	decision, err := s.Sim.Apply(events...)
	s.branches = decision.Branches
	return decision, err
}

// The tests of engine/store cover more kinds of branch, but neither delays nor batches that need cascades.
func TestBranchesAreReportedRegardlessOfCascades(t *testing.T) {
	for _, c := range []struct{ graph, events, want string }{
		{"s U(u v w)<s:f", "s- r:s", "U:held"},
		{"s U(u v w)<s:f", "s- u> r:s", "U:first:held"},
		{"s U(u v w)<s:f", "s- d:s", "U:skipped"},
		{"s U(u v w)<s:f", "s- u> d:s", "U:continues:skipped"},
		{"s U(u v w)<s:f x<U", "s- u+ r:s", "U:first x:first:follows"},
		{"s u<s:f V(m n)<u w<V", "s- u+ r:s", "V:first:follows w:first:follows"},
		{"s u<s:f delayed<u w<delayed", "s- u> r:s", "u:first delayed:held:follows"},
		{"s u<s:f delayed<u w<delayed", "s- u+ r:s", "delayed:held:follows"},
		{"s u<s:f c!<u", "s- u> d:s", "u:continues c:continues:follows"},
		{"s f<s:f n<1/s,f o<n", "s- f+ r:s", ""},
		{"s u<s:x", "s- r:s", ""},
	} {
		for _, cascadeLimit := range []int32{0, 1} {
			graph, ids, _ := dagtest.Parse(c.graph)
			sim := &reportingSim{}
			open := func(g *dag.Graph) (_ dagtest.Engine, err error) {
				sim.Sim, err = dagtest.New(g, cascadeLimit)
				sim.IsDelayed = func(id dag.ID) bool { return id == ids["delayed"] }
				return sim, err
			}
			if err := (dagtest.Case{Graph: c.graph, Events: c.events}).Run(open, func() error { return sim.Drain(1) }); err != nil {
				t.Fatalf("%s | %s: %v", c.graph, c.events, err)
			}
			var got []string
			for _, b := range sim.branches {
				got = append(got, graph.Nodes[b.ID-1].Name+textIf(b.FinishesFirst, ":first")+textIf(b.Continues, ":continues")+
					textIf(b.IsHeld, ":held")+textIf(b.IsSkipped, ":skipped")+textIf(b.FollowsWork, ":follows"))
			}
			if !slices.Equal(got, strings.Fields(c.want)) {
				t.Errorf("%s | %s, cascade limit %d: %q, want %q", c.graph, c.events, cascadeLimit, got, c.want)
			}
		}
	}
}
