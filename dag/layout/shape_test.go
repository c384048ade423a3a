package layout_test

import (
	"fmt"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/layout"
)

// sketch builds a graph whose nodes are added in depth-first order.
type sketch struct{ dag.Graph }

func (s *sketch) add(def dag.Def, parents ...dag.ID) dag.ID {
	s.Nodes = append(s.Nodes, def)
	id := dag.ID(len(s.Nodes))
	for _, parent := range parents {
		s.Edges = append(s.Edges, dag.Edge{Parent: parent, Child: id, On: dag.Succeeded})
	}
	return id
}

func (s *sketch) batch(in dag.ID, name string, parents ...dag.ID) dag.ID {
	return s.add(dag.Def{Name: name, Batch: in, IsBatch: true}, parents...)
}

// chain adds one job of each kind to a batch, each after the one before.
func (s *sketch) chain(in dag.ID, kinds ...string) {
	var parents []dag.ID
	for _, kind := range kinds {
		parents = []dag.ID{s.add(dag.Def{Kind: kind, Batch: in}, parents...)}
	}
}

func (s *sketch) files(in dag.ID, n int, kinds ...string) {
	for range n {
		s.chain(s.batch(in, fmt.Sprintf("file %d", len(s.Nodes))), kinds...)
	}
}

func TestMergeBatches(t *testing.T) {
	const unchanged = ""
	names := []string{"acme", "bolt", "core", "dyna", "echo"}
	for name, c := range map[string]struct {
		draw  func(*sketch)
		cards string
	}{
		"four batches": {func(s *sketch) { s.files(0, 4, "get", "load") }, unchanged},
		"five batches": {func(s *sketch) { s.files(0, 5, "get", "load") }, "file…*5@0 file…/get*5@0 file…/load*5@1"},
		"two shapes": {func(s *sketch) {
			s.files(0, 5, "get", "load")
			s.files(0, 6, "get")
		}, "file…*5@0 file…/get*5@0 file…/load*5@1 file…*6@0 file…/get*6@0"},
		"two parents stay apart": {func(s *sketch) {
			s.files(s.batch(0, "day 1"), 5, "get")
			s.files(s.batch(0, "day 2"), 7, "get")
		}, "day 1*1@0 day 1/file…*5@0 file…/get*5@0 day 2*1@0 day 2/file…*7@0 file…/get*7@0"},
		"a few inner batches stay apart": {func(s *sketch) {
			for _, name := range names {
				item := s.batch(0, name)
				s.chain(s.batch(item, "copy 1"), "put")
				s.chain(s.batch(item, "copy 2"), "put")
			}
		}, "5 batches*5@0 5 batches/copy 1*5@0 copy 1/put*5@0 5 batches/copy 2*5@0 copy 2/put*5@0"},
		"stages of different sizes": {func(s *sketch) {
			for i, name := range names {
				item := s.batch(0, name)
				for range i + 1 {
					s.chain(item, "put")
				}
			}
		}, "5 batches*5@0 5 batches/put*15@0"},
		"jobs named after their item, also outside it": {func(s *sketch) {
			for _, name := range names {
				item := s.batch(0, name+".csv")
				s.add(dag.Def{Name: "get " + name, Kind: "k", Batch: item})
				s.add(dag.Def{Name: "tell " + name, Kind: "k"}, item)
			}
		}, "5 batches*5@0 5 batches/get…*5@0 tell…*5@1"},
		"many job names are data": {func(s *sketch) {
			for i := range 13 {
				s.add(dag.Def{Name: string(rune('n'+i)) + "@example.com", Kind: "send", Batch: s.batch(0, "")})
			}
		}, "13 batches*13@0 13 batches/send*13@0"},
		"a few job names are tasks": {func(s *sketch) {
			for i, name := range names {
				s.add(dag.Def{Name: name, Kind: "shell", Batch: s.batch(0, fmt.Sprint("step ", i))})
			}
		}, unchanged},
		"different edges inside": {func(s *sketch) {
			s.files(0, 5, "get", "load")
			s.Edges[0].On = dag.Failed
		}, unchanged},
		"batches in sequence": {func(s *sketch) {
			var parents []dag.ID
			for _, name := range names {
				parents = []dag.ID{s.batch(0, name, parents...)}
				s.chain(parents[0], "put")
			}
		}, unchanged},
	} {
		t.Run(name, func(t *testing.T) {
			var s sketch
			c.draw(&s)
			p := layout.Group(build(t, &s.Graph))
			merged, targets := p.MergeBatches()
			if c.cards == unchanged && merged != p || c.cards != unchanged && show(merged) != c.cards {
				t.Fatalf("the cards are %s, want %q", show(merged), c.cards)
			}
			sizes := make([]int32, len(merged.Cards))
			for i, target := range targets {
				sizes[target] += p.Cards[i].Size
			}
			for i, card := range merged.Cards {
				if card.Size != sizes[i] {
					t.Errorf("card %d has %d nodes, but %d lead to it", i, card.Size, sizes[i])
				}
			}
		})
	}
}
