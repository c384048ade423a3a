package heddle

import (
	"errors"
	"slices"

	"github.com/heddle-io/heddle/dag"
)

var errCopiedGroup = errors.New("jobs were added to a copy of a Group, Batch or Workflow, and would be missing; pass a pointer, such as &batch.Group")

// check returns all mistakes of the graph whose outermost group is g: those that were found while it was built, and those
// that only the whole graph shows, such as cycles. It does not read the sequences, whose jobs have no edges.
func (g *Group) check() error {
	b := g.builder
	b.mu.Lock()
	defer b.mu.Unlock()
	errs := slices.Clip(b.errs)
	switch {
	case g.countItems() != len(b.nodes)+len(b.sequences):
		errs = append(errs, errCopiedGroup)
	case len(b.nodes) > 0:
		errs = append(errs, b.graph(g).Validate(dag.Limits{}))
	}
	return errors.Join(append(errs, checkHeaders(b.headers))...)
}

// countItems counts the nodes and sequences in the group and its batches.
func (g *Group) countItems() int {
	count := len(g.items)
	for _, item := range g.items {
		if item.node != nil && item.node.members != nil {
			count += item.node.members.countItems()
		}
	}
	return count
}

// graph returns the nodes and edges in the form that package dag validates, numbered depth first.
func (b *builder) graph(top *Group) *dag.Graph {
	numbers := make([]dag.ID, len(b.nodes))
	g := &dag.Graph{Nodes: make([]dag.Def, 0, len(b.nodes))}
	var walk func(items []groupItem, container dag.ID)
	walk = func(items []groupItem, container dag.ID) {
		for _, it := range items {
			n := it.node
			if n == nil {
				continue
			}
			def := dag.Def{Batch: container, IsBatch: n.members != nil, Hold: n.hold, Cleanup: n.cleanup, Producer: n.producer}
			if def.IsBatch {
				def.Open = n.batch.Open
				if checkConcurrency(n.batch.Concurrency) == nil { // otherwise it is among b.errs already
					def.Concurrency = int32(n.batch.Concurrency)
				}
			} else {
				def.Kind = n.job.kind
			}
			// A bad or repeated name is left out, because it is among b.errs already.
			if n.container.names[n.name] == n && checkName("name", n.name) == nil {
				def.Name = n.name
			}
			if n.join == joinAny || n.join == joinAtLeast {
				def.Join = int32(n.joinCount)
				if n.waitsForExisting() {
					def.Join = 0 // its edges from existing nodes are not in this graph, so the count would seem too high
				}
			}
			g.Nodes = append(g.Nodes, def)
			numbers[n.index] = dag.ID(len(g.Nodes))
			if n.members != nil {
				walk(n.members.items, numbers[n.index])
			}
		}
	}
	walk(top.items, dag.Root)
	for _, n := range b.nodes {
		for _, p := range n.parents {
			if p.node != nil {
				g.Edges = append(g.Edges, dag.Edge{Parent: numbers[p.node.index], Child: numbers[n.index], On: p.on})
			}
		}
	}
	return g
}

// waitsForExisting reports whether one of the node's parents comes from Existing.
func (n *Node) waitsForExisting() bool {
	for _, p := range n.parents {
		if p.node == nil {
			return true
		}
	}
	return false
}
