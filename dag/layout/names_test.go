package layout_test

import (
	"fmt"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/layout"
)

// Jobs of one kind that have names of their own are steps of their own. Copies
// share a card with the name that they have in common.
func TestNamesTellStepsFromCopies(t *testing.T) {
	named := func(format string, n int) (defs []dag.Def) {
		for i := range n {
			defs = append(defs, dag.Def{Name: fmt.Sprintf(format, i+1), Kind: "run"})
		}
		return defs
	}
	people := []dag.Def{}
	for i := range 13 {
		people = append(people, dag.Def{Name: "to " + string(rune('a'+i)), Kind: "mail"})
	}
	for _, c := range []struct {
		name  string
		nodes []dag.Def
		want  string
	}{
		{"two steps", []dag.Def{{Name: "PREPARE.GUNZIP_GTF", Kind: "run"}, {Name: "PREPARE.GUNZIP_FASTA", Kind: "run"}}, "PREPARE.GUNZIP_GTF*1@0 PREPARE.GUNZIP_FASTA*1@0"},
		{"copies", named("chr21_part%04d", 40), "chr21_part*40@0"},
		{"steps of copies", append(named("sort %d", 3), named("index %d", 2)...), "sort*3@0 index*2@0"},
		{"copies by person", people, "mail*13@0"},
		{"a few recipients", []dag.Def{{Name: "ada@example.org", Kind: "mail"}, {Name: "bob@example.com", Kind: "mail"}}, "mail*2@0"},
		{"names with an at sign", []dag.Def{{Name: "deploy@test", Kind: "run"}, {Name: "react@19.1", Kind: "run"}}, "deploy@test*1@0 react@19.1*1@0"},
		{"no names", []dag.Def{{Kind: "run"}, {Kind: "run"}}, "run*2@0"},
		{"a name among none", []dag.Def{{Kind: "run"}, {Kind: "run"}, {Name: "last", Kind: "run"}}, "run*2@0 last*1@0"},
		{"many numbers", named("2026-12-%d of 31", 3), "2026-12-… of 31*3@0"},
	} {
		if got := show(layout.Group(build(t, &dag.Graph{Nodes: c.nodes}))); got != c.want {
			t.Errorf("%s: cards are %s, want %s", c.name, got, c.want)
		}
	}
}

// Where what follows tells jobs apart, few of them are left in each group, and
// their names count.
func TestNamesCountInEachGroup(t *testing.T) {
	var g dag.Graph
	for i := range 14 {
		g.Nodes = append(g.Nodes, dag.Def{Name: "step " + string(rune('a'+i)), Kind: "run"})
	}
	for i := range 7 {
		g.Nodes = append(g.Nodes, dag.Def{Kind: fmt.Sprint("merge", i)})
		g.Edges = append(g.Edges, dag.Edge{Parent: dag.ID(2*i + 1), Child: dag.ID(15 + i), On: dag.Succeeded}, dag.Edge{Parent: dag.ID(2*i + 2), Child: dag.ID(15 + i), On: dag.Succeeded})
	}
	p := layout.Group(build(t, &g))
	if len(p.Cards) != 21 || p.Cards[13].Label != "step n" {
		t.Errorf("cards are %s", show(p))
	}
}

// Of many samples that go through the same steps, each in a way of its own, the
// copies of a step share a card. Names that are only numbered do not join anything.
func TestCopiesOfStepsAreJoinedWhereThereAreVeryMany(t *testing.T) {
	for _, c := range []struct {
		names []string
		want  int
	}{
		{[]string{"align %d", "sort %d", "index %d", "count %d", "plot %d"}, 6 + 25},
		{[]string{"task 1%d", "task 2%d", "task 3%d", "task 4%d", "task 5%d"}, 1 + 25 + 5*25},
	} {
		g := dag.Graph{Nodes: []dag.Def{{Kind: "end"}}}
		for sample := range 25 {
			for i, name := range c.names {
				id := dag.ID(len(g.Nodes) + 1)
				g.Nodes = append(g.Nodes, dag.Def{Name: fmt.Sprintf(name, 100+sample), Kind: "run"})
				if i > 0 {
					g.Edges = append(g.Edges, dag.Edge{Parent: id - 1, Child: id, On: dag.Succeeded})
				}
			}
			// What follows the last step differs from sample to sample.
			g.Nodes = append(g.Nodes, dag.Def{Kind: fmt.Sprint("report", sample)})
			last := dag.ID(len(g.Nodes))
			g.Edges = append(g.Edges, dag.Edge{Parent: last - 1, Child: last, On: dag.Succeeded})
		}
		if p := layout.Group(build(t, &g)); len(p.Cards) != c.want {
			t.Errorf("%d cards, want %d: %s", len(p.Cards), c.want, show(p))
		}
	}
}
