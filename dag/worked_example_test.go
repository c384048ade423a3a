package dag_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/dagtest"
)

// The worked example of DESIGN.md, in the notation of testdata/cases.txt, and the events up to each of its steps.
const (
	exampleGraph = "deploy verify<deploy drain<deploy:f restore<drain grace?<restore purge<grace notify(chat email)<deploy:x report<notify"
	exampleStep0 = "deploy- drain> chat>"
	exampleStep1 = exampleStep0 + " r:deploy"
	exampleStep2 = exampleStep1 + " drain+ chat+"
	exampleStep3 = exampleStep2 + " restore+"
)

// TestWorkedExample compares the table of states in DESIGN.md with what the rules decide.
func TestWorkedExample(t *testing.T) {
	page, err := os.ReadFile("DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}
	g, ids, err := dagtest.Parse(exampleGraph)
	if err != nil {
		t.Fatal(err)
	}
	names := map[dag.ID]string{}
	for name, id := range ids {
		names[id] = "`" + name + "`"
	}
	rows := make([]string, len(g.Nodes))
	for _, events := range []string{exampleStep0, exampleStep1, exampleStep2, exampleStep3, exampleStep3 + " deploy+", exampleStep3 + " deploy-"} {
		var sim *dagtest.Sim
		open := func(g *dag.Graph) (_ dagtest.Engine, err error) {
			sim, err = dagtest.New(g, 0)
			return sim, err
		}
		if err := (dagtest.Case{Graph: exampleGraph, Events: events}).Run(open, func() error { return sim.Drain(1) }); err != nil {
			t.Fatalf("%s: %v", events, err)
		}
		for i, n := range sim.Nodes()[1:] {
			rows[i] += " " + describeState(n, names[sim.Blocker(n.ID)]) + " |"
		}
	}
	lines := strings.Split(strings.ReplaceAll(string(page), "\r", ""), "\n")
	for i, states := range rows {
		if row := "| " + names[dag.ID(i+1)] + " |" + states; !slices.Contains(lines, row) {
			t.Errorf("DESIGN.md lacks this row, which the rules produce:\n%s", row)
		}
	}
}

// describeState returns the state of a node in the words of that table.
func describeState(n dag.Node, blocker string) string {
	switch {
	case n.AwaitsUpstream:
		return "waits for " + blocker
	case n.Queued:
		return "queued"
	case n.State == dag.Blocked:
		return "blocked"
	case n.State == dag.Ended:
		return n.Outcome.String()
	case n.Running || n.IsBatch || n.Wait:
		return "running"
	}
	return "ready"
}

// TestChangesToTheWorkedExample plays the table of small changes that follows the example in DESIGN.md.
func TestChangesToTheWorkedExample(t *testing.T) {
	for _, c := range []dagtest.Case{
		{Name: "drain has not started", Events: "deploy- chat> r:deploy [deploy=R,drain=Q] deploy+", Expect: "drain=K"},
		{
			Name:   "restore fails",
			Events: exampleStep2 + " restore- [deploy=R,grace=K,purge=K] deploy+ verify+ email+ report+ [restore=F,wf=F] r:wf",
			Expect: "restore=K,wf=S",
		},
		{Name: "deploy is dismissed", Events: exampleStep0 + " d:deploy [verify=R,email=R,drain=N] drain+", Expect: "restore=K,grace=K,purge=K"},
		{Name: "deploy is cancelled", Events: exampleStep3 + " c:deploy", Expect: "email=R,grace=R"},
	} {
		t.Run(c.Name, func(t *testing.T) {
			c.Graph = exampleGraph
			if err := runCase(c, 0); err != nil {
				t.Error(err)
			}
		})
	}
}
