package views

import (
	"context"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/layout"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// After an append, a graph with up to this many nodes and edges is laid out again when somebody
// looks at it. In a larger graph, all appended nodes go on one card.
const (
	maxLayoutNodes = 20_000
	maxLayoutEdges = 10 * maxLayoutNodes
)

// layoutGraph is a graph that was read from the database, as package layout needs it.
type layoutGraph struct {
	// These four slices are indexed by node.
	batches     []dag.ID // the batch around the node
	kindIndexes []int32  // an index into kindNames
	names       []string
	isBatch     []bool

	kindNames []string
	edges     []db.EdgesOfGraphRow
}

func (g *layoutGraph) Len() int                   { return len(g.batches) - 1 }
func (g *layoutGraph) Batch(id dag.ID) dag.ID     { return g.batches[id] }
func (g *layoutGraph) IsBatch(id dag.ID) bool     { return g.isBatch[id] }
func (g *layoutGraph) Name(id dag.ID) string      { return g.names[id] }
func (g *layoutGraph) Kind(id dag.ID) int32       { return g.kindIndexes[id] }
func (g *layoutGraph) KindName(kind int32) string { return g.kindNames[kind] }
func (g *layoutGraph) NumEdges() int              { return len(g.edges) }

func (g *layoutGraph) Edge(i int) dag.Edge {
	e := &g.edges[i]
	return dag.Edge{Parent: dag.ID(e.Parent), Child: dag.ID(e.Child), On: dag.Outcome(e.OnSet)}
}

var _ layout.Structure = (*layoutGraph)(nil)

// updateLayout computes and stores the cards of a graph with n nodes. If the graph is too large, it
// only makes sure that its first nodes have cards. Nodes and edges are only ever added to a graph,
// so reading them needs no lock.
func (v *Views) updateLayout(ctx context.Context, id uid.Workflow, n int32, hasCards bool) (err error) {
	var g *layoutGraph
	if n <= maxLayoutNodes {
		g, err = v.readLayoutGraph(ctx, id, n)
	}
	switch {
	case g != nil:
		err = v.writer.LayOut(ctx, id, g)
	case err == nil && !hasCards:
		_, err = v.layOutFirstNodes(ctx, id, n)
	}
	return err
}

// layOutFirstNodes stores the cards that a graph would have had if somebody had looked at it while it was small.
// None of the first n nodes may be a call of a flow.
func (v *Views) layOutFirstNodes(ctx context.Context, id uid.Workflow, n int32) (stored bool, err error) {
	n = min(n, tables.MaxNodesWithLazyCards)
	g, _, err := v.readSpans(ctx, id, []db.MemberSpansRow{{Lo: 1, Hi: n}})
	if g == nil {
		return false, err
	}
	return true, v.writer.LayOut(ctx, id, g)
}

// readLayoutGraph reads a graph that is expected to have n nodes. It returns nil if the graph has
// another number of nodes, or too many edges.
func (v *Views) readLayoutGraph(ctx context.Context, id uid.Workflow, n int32) (*layoutGraph, error) {
	var edges []db.EdgesOfGraphRow
	var nodes []db.NodesOfGraphRow
	var additions []db.AdditionsRow
	err := v.inSnapshot(ctx, func(q *db.Queries) (err error) {
		nodes, err = q.NodesOfGraph(ctx, db.NodesOfGraphParams{WorkflowID: id, MaxRows: maxLayoutNodes + 1})
		if err != nil {
			return err
		}
		additions, err = q.Additions(ctx, db.AdditionsParams{ID: id})
		if err != nil {
			return err
		}
		edges, err = q.EdgesOfGraph(ctx, db.EdgesOfGraphParams{WorkflowID: id, MaxRows: maxLayoutEdges + 1})
		return err
	})
	if err != nil || len(nodes) != int(n) || len(edges) > maxLayoutEdges {
		return nil, err // if nodes were appended just now, the next read lays them out
	}
	g, err := v.newLayoutGraph(ctx, nodes, edges)
	if g != nil {
		g.drawAdditions(additions)
	}
	return g, err
}

// newLayoutGraph makes a graph from rows. It returns nil unless the nodes are numbered from 1 without gaps.
func (v *Views) newLayoutGraph(ctx context.Context, nodes []db.NodesOfGraphRow, edges []db.EdgesOfGraphRow) (*layoutGraph, error) {
	n := int32(len(nodes))
	g := &layoutGraph{
		batches:     make([]dag.ID, n+1),
		kindIndexes: make([]int32, n+1),
		names:       make([]string, n+1),
		isBatch:     make([]bool, n+1),
		kindNames:   []string{""},
		edges:       edges,
	}
	kindByRoute := map[int32]int32{0: 0}
	kindByName := map[string]int32{"": 0}
	seen := make([]bool, n+1)
	for _, node := range nodes {
		if node.Node < 1 || node.Node > n || seen[node.Node] || node.Batch >= node.Node {
			return nil, nil
		}
		kind, known := kindByRoute[node.Route]
		if !known {
			name, err := v.writer.Route(ctx, node.Route)
			if err != nil {
				return nil, err
			}
			kind, known = kindByName[name.Kind]
			if !known {
				kind = int32(len(g.kindNames))
				g.kindNames = append(g.kindNames, name.Kind)
				kindByName[name.Kind] = kind
			}
			kindByRoute[node.Route] = kind
		}
		seen[node.Node] = true
		g.batches[node.Node] = dag.ID(node.Batch)
		g.kindIndexes[node.Node] = kind
		g.names[node.Node] = node.Name
		g.isBatch[node.Node] = node.IsBatch
	}
	for _, e := range g.edges {
		if e.Parent < 1 || e.Parent > n || e.Child < 1 || e.Child > n {
			return nil, nil
		}
	}
	return g, nil
}

// drawAdditions adds lines from each job to the first nodes that it has added to the graph.
// The lines are only drawn; they are not edges of the workflow.
func (g *layoutGraph) drawAdditions(additions []db.AdditionsRow) {
	hasLine := map[int32]bool{} // added nodes that already follow the job, or another node that it added
	for _, e := range g.edges {
		if a, added := db.AdditionOf(additions, e.Child); added && (e.Parent >= a.FirstNode || e.Parent == a.ByNode) {
			hasLine[e.Child] = true
		}
	}
	for _, a := range additions {
		on := dag.Succeeded
		if a.AtOnce {
			on = dag.Always
		}
		for node := a.FirstNode; node < a.FirstNode+a.Nodes && int(node) < len(g.batches); node++ {
			if !hasLine[node] && g.batches[node] == g.batches[a.ByNode] {
				g.edges = append(g.edges, db.EdgesOfGraphRow{Parent: a.ByNode, Child: node, OnSet: int16(on)})
			}
		}
	}
}
