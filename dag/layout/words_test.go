package layout_test

import (
	"fmt"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/layout"
)

// addChain adds jobs that run one after the other.
func addChain(g *dag.Graph, jobs ...dag.Def) {
	for i, job := range jobs {
		g.Nodes = append(g.Nodes, job)
		if id := dag.ID(len(g.Nodes)); i > 0 {
			g.Edges = append(g.Edges, dag.Edge{Parent: id - 1, Child: id, On: dag.Succeeded})
		}
	}
}

// Jobs with too many names for a card each are grouped, and named, by their first words.
func TestManyNamesAreGroupedByFirstWords(t *testing.T) {
	for _, c := range []struct{ format, want string }{
		{"stg_%s__%c", "stg_stripe…*20@0 test*20@1 stg_shop…*20@0 test*20@1"},
		{"%s.%c@example.org", "run*40@0 test*40@1"},
		{"2026-12-31 %[2]c%[1]s", "run*40@0 test*40@1"},
	} {
		var g dag.Graph
		for _, source := range []string{"stripe", "shop"} {
			for i := range 20 {
				addChain(&g, dag.Def{Name: fmt.Sprintf(c.format, source, 'a'+i), Kind: "run"}, dag.Def{Kind: "test"})
			}
		}
		if got := show(layout.Group(build(t, &g))); got != c.want {
			t.Errorf("%s: cards are %s, want %s", c.format, got, c.want)
		}
	}
}

func TestMergeKeepsAsManyWordsAsFit(t *testing.T) {
	var g dag.Graph
	for _, name := range []string{"stg_stripe__refunds", "stg_stripe__orders", "stg_shop__orders", "seed_regions", "seed_rates"} {
		g.Nodes = append(g.Nodes, dag.Def{Name: name, Kind: "run"})
	}
	p := layout.Group(build(t, &g))
	for limit, want := range map[int]string{
		4: "stg_stripe…*2@0 stg_shop__orders*1@0 seed_regions*1@0 seed_rates*1@0",
		3: "stg…*3@0 seed…*2@0",
		1: "run*5@0",
	} {
		if m, _ := p.Merge(limit); show(m) != want || m.Merged != layout.ByRankAndKind {
			t.Errorf("limit %d: cards are %s, merged by %q; want %s", limit, show(m), m.Merged, want)
		}
	}
}

func TestMergeKeepsTheBatchAroundALongChain(t *testing.T) {
	var g dag.Graph
	addChain(&g, dag.Def{Name: "first", Kind: "run"}, dag.Def{Name: "steps", IsBatch: true})
	var steps []dag.Def
	for i := range 100 {
		steps = append(steps, dag.Def{Name: fmt.Sprint("step ", i), Kind: "run", Batch: 2})
	}
	addChain(&g, steps...)
	g.Nodes = append(g.Nodes, dag.Def{Name: "last", Kind: "run"})
	g.Edges = append(g.Edges, dag.Edge{Parent: 2, Child: dag.ID(len(g.Nodes)), On: dag.Succeeded})
	m, _ := layout.Group(build(t, &g)).Merge(6)
	if want := "first*1@0 steps*1@1 steps/step…*33@1 steps/step…*34@34 steps/step…*33@68 last*1@101"; show(m) != want {
		t.Errorf("cards are %s, want %s", show(m), want)
	}
}
