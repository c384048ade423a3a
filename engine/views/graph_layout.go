package views

import (
	"context"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/layout"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// linksPerLayoutNode times thresholds.LayoutNodes bounds the edges and batches of a small graph.
	linksPerLayoutNode = 10
	// maxInheritedLines bounds the lines that a later page takes over from the first one.
	maxInheritedLines = 16
)

// layoutGraph is a graph that was read from the database, as package layout needs it.
type layoutGraph struct {
	// These five slices are indexed by node.
	batches     []dag.ID // the batch around the node
	kindIndexes []int32  // an index into kindNames
	names       []string
	isBatch     []bool
	isProducer  []bool

	kindNames   []string
	indexOfKind map[string]int32
	edges       []dag.Edge
}

func (g *layoutGraph) Len() int                   { return len(g.batches) - 1 }
func (g *layoutGraph) Batch(id dag.ID) dag.ID     { return g.batches[id] }
func (g *layoutGraph) IsBatch(id dag.ID) bool     { return g.isBatch[id] }
func (g *layoutGraph) Name(id dag.ID) string      { return g.names[id] }
func (g *layoutGraph) Kind(id dag.ID) int32       { return g.kindIndexes[id] }
func (g *layoutGraph) KindName(kind int32) string { return g.kindNames[kind] }
func (g *layoutGraph) NumEdges() int              { return len(g.edges) }
func (g *layoutGraph) Edge(i int) dag.Edge        { return g.edges[i] }

var _ layout.Structure = (*layoutGraph)(nil)

// newLayoutGraph returns a graph that has only its root.
func newLayoutGraph() *layoutGraph {
	g := &layoutGraph{indexOfKind: map[string]int32{}}
	g.addNode(dag.Root, "", &db.NodesOfSpansRow{})
	return g
}

func (g *layoutGraph) addNode(batch dag.ID, kind string, row *db.NodesOfSpansRow) {
	index, isKnown := g.indexOfKind[kind]
	if !isKnown {
		index = int32(len(g.kindNames))
		g.kindNames, g.indexOfKind[kind] = append(g.kindNames, kind), index
	}
	g.batches, g.kindIndexes = append(g.batches, batch), append(g.kindIndexes, index)
	g.names, g.isBatch, g.isProducer = append(g.names, row.Name), append(g.isBatch, row.IsBatch), append(g.isProducer, row.IsProducer)
}

// readSmallGraph reads the graph of some spans. It returns nil if that is not small.
func (v *Views) readSmallGraph(ctx context.Context, id uid.Workflow, spans []cardSpan) (*spanGraph, error) {
	if sizeOfSpans(spans) > v.thresholds.LayoutNodes {
		return nil, nil
	}
	return v.readSpans(ctx, id, spans, linksPerLayoutNode*int(v.thresholds.LayoutNodes))
}

// storeLayout computes and stores the cards of a workflow's first n nodes, unless they are too many. None of them may be
// a call of a flow. Nodes and edges are only ever added to a graph, so reading them needs no lock.
func (v *Views) storeLayout(ctx context.Context, id uid.Workflow, n int32) (didStore bool, err error) {
	g, err := v.readSmallGraph(ctx, id, []cardSpan{{1, n}})
	if g == nil || err != nil {
		return false, err
	}
	if wasRenumbered := int(g.numbers[g.Len()]) != g.Len(); wasRenumbered { // stored cards must have the workflow's numbers
		return false, nil
	}
	return true, v.writer.LayOut(ctx, id, g)
}

// storeFirstLayout stores the cards that a graph of n nodes would have had if somebody had looked at it while it was small.
func (v *Views) storeFirstLayout(ctx context.Context, id uid.Workflow, n int32) (didStore bool, err error) {
	return v.storeLayout(ctx, id, min(n, tables.MaxNodesWithLazyCards, v.thresholds.LayoutNodes))
}

// drawAdditions adds lines from each job to the first nodes that it has added to the graph.
// The lines are only drawn; they are not edges of the workflow.
//
// A line from one page of a source to the next would give each page its own rank, and so its own cards. The later page
// therefore gets the lines of the earlier one instead.
func (g *layoutGraph) drawAdditions(additions []db.AdditionsRow) {
	hasLine := make([]bool, len(g.batches)) // added nodes that already follow the job, or another node that it added
	hasParent := make([]bool, len(g.batches))
	linesOf := make(map[dag.ID][]dag.Edge, len(additions)) // of the jobs that have added nodes, without the lines to those
	for _, a := range additions {
		linesOf[dag.ID(a.ByNode)] = nil
	}
	note := func(node dag.ID, e dag.Edge) {
		if lines, hasAdded := linesOf[node]; hasAdded && len(lines) < maxInheritedLines {
			linesOf[node] = append(lines, e)
		}
	}
	for _, e := range g.edges {
		a, wasAdded := db.AdditionOf(additions, int32(e.Child))
		followsAdder := wasAdded && int32(e.Parent) == a.ByNode
		hasLine[e.Child] = hasLine[e.Child] || followsAdder || (wasAdded && int32(e.Parent) >= a.FirstNode)
		hasParent[e.Child] = true
		note(e.Child, e)
		if !followsAdder {
			note(e.Parent, e)
		}
	}
	for _, a := range additions {
		adder, on := dag.ID(a.ByNode), dag.Succeeded
		if a.AtOnce {
			on = dag.Always
		}
		ofAddersKind := 0
		for _, kind := range g.kindIndexes[a.FirstNode : a.FirstNode+a.Nodes] {
			if kind == g.kindIndexes[adder] {
				ofAddersKind++
			}
		}
		for node := dag.ID(a.FirstNode); node < dag.ID(a.FirstNode+a.Nodes); node++ {
			if hasLine[node] || g.batches[node] != g.batches[adder] {
				continue
			}
			lines := []dag.Edge{{Parent: adder, Child: node, On: on}}
			if g.isNextPage(node, adder, ofAddersKind) && !hasParent[node] {
				lines = withNodeReplaced(linesOf[adder], adder, node)
				if g.names[node] == "" {
					g.names[node] = g.names[adder]
				}
			}
			for _, e := range lines {
				g.edges = append(g.edges, e)
				note(node, e)
			}
		}
	}
}

// isNextPage reports whether an added job continues the work of the job that added it. Unless it is a producer, it must have
// no name, which would make it another step. It must also be the only added job of that kind, unlike a crawler's links.
func (g *layoutGraph) isNextPage(node, adder dag.ID, addedOfKind int) bool {
	return g.kindIndexes[node] == g.kindIndexes[adder] && (g.isProducer[node] || (g.names[node] == "" && addedOfKind == 1))
}

// withNodeReplaced returns a copy of some edges, each of which has old at one end.
func withNodeReplaced(edges []dag.Edge, old, replacement dag.ID) []dag.Edge {
	edges = slices.Clone(edges)
	for i := range edges {
		if edges[i].Parent == old {
			edges[i].Parent = replacement
		} else {
			edges[i].Child = replacement
		}
	}
	return edges
}
