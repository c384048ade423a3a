package views

import (
	"context"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/layout"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// Up to so many nodes and edges a graph to which was appended is laid out anew
// when somebody looks at it. In a larger one what was appended stands in one
// card.
const (
	layoutNodes = 20_000
	layoutEdges = 10 * layoutNodes
)

// structure is a graph as it was read, for the layout. Node numbers are places.
type structure struct {
	batches []dag.ID
	kind    []int32
	names   []string
	isBatch []bool
	kinds   []string
	edges   []db.EdgesOfGraphRow
}

func (g *structure) Len() int                   { return len(g.batches) - 1 }
func (g *structure) Batch(id dag.ID) dag.ID     { return g.batches[id] }
func (g *structure) IsBatch(id dag.ID) bool     { return g.isBatch[id] }
func (g *structure) Name(id dag.ID) string      { return g.names[id] }
func (g *structure) Kind(id dag.ID) int32       { return g.kind[id] }
func (g *structure) KindName(kind int32) string { return g.kinds[kind] }
func (g *structure) NumEdges() int              { return len(g.edges) }

func (g *structure) Edge(i int) dag.Edge {
	e := &g.edges[i]
	return dag.Edge{Parent: dag.ID(e.Parent), Child: dag.ID(e.Child), On: dag.Outcome(e.OnSet)}
}

var _ layout.Structure = (*structure)(nil)

// layOutAgain has the cards of a graph of n nodes made anew and stored, unless that
// is not to be done. What a graph consists of is only ever added to: it is read
// without a lock.
func (v *Views) layOutAgain(ctx context.Context, id uid.Workflow, n int32, hasCards bool) (err error) {
	var g *structure
	if n <= layoutNodes {
		g, err = v.readStructure(ctx, id, n)
	}
	switch {
	case g != nil:
		err = v.writer.LayOut(ctx, id, g)
	case err == nil && !hasCards:
		_, err = v.layOutFirst(ctx, id, n)
	}
	return err
}

// layOutFirst stores the cards that a graph would have had if somebody had looked at it while it was small.
// Its first n nodes are no calls of flows.
func (v *Views) layOutFirst(ctx context.Context, id uid.Workflow, n int32) (stored bool, err error) {
	n = min(n, tables.MaxNodesWithLazyCards)
	g, _, err := v.readSpans(ctx, id, []db.MemberSpansRow{{Lo: 1, Hi: n}})
	if g == nil {
		return false, err
	}
	return true, v.writer.LayOut(ctx, id, g)
}

// readStructure reads the first n nodes of a graph, all there are; nil if it has
// too many edges, or not all of its nodes are there.
func (v *Views) readStructure(ctx context.Context, id uid.Workflow, n int32) (*structure, error) {
	var edges []db.EdgesOfGraphRow
	var nodes []db.NodesOfGraphRow
	var additions []db.AdditionsRow
	err := v.snapshot(ctx, func(q *db.Queries) (err error) {
		nodes, err = q.NodesOfGraph(ctx, db.NodesOfGraphParams{WorkflowID: id, MaxRows: layoutNodes + 1})
		if err != nil {
			return err
		}
		additions, err = q.Additions(ctx, db.AdditionsParams{ID: id})
		if err != nil {
			return err
		}
		edges, err = q.EdgesOfGraph(ctx, db.EdgesOfGraphParams{WorkflowID: id, MaxRows: layoutEdges + 1})
		return err
	})
	if err != nil || len(nodes) != int(n) || len(edges) > layoutEdges {
		return nil, err // more nodes than n: appended just now, for the next one who looks
	}
	g, err := v.newStructure(ctx, nodes, edges)
	if g != nil {
		g.drawAdditions(additions)
	}
	return g, err
}

// newStructure makes the structure of nodes that are numbered from 1 without gaps; nil if they are not.
func (v *Views) newStructure(ctx context.Context, nodes []db.NodesOfGraphRow, edges []db.EdgesOfGraphRow) (*structure, error) {
	n := int32(len(nodes))
	g := &structure{
		batches: make([]dag.ID, n+1), kind: make([]int32, n+1), names: make([]string, n+1), isBatch: make([]bool, n+1), kinds: []string{""}, edges: edges,
	}
	kindOf := map[int32]int32{0: 0}
	number := map[string]int32{"": 0}
	seen := make([]bool, n+1)
	for _, node := range nodes {
		if node.Node < 1 || node.Node > n || seen[node.Node] || node.Batch >= node.Node {
			return nil, nil
		}
		kind, known := kindOf[node.Route]
		if !known {
			name, err := v.writer.Route(ctx, node.Route)
			if err != nil {
				return nil, err
			}
			kind, known = number[name.Kind]
			if !known {
				kind = int32(len(g.kinds))
				g.kinds, number[name.Kind] = append(g.kinds, name.Kind), kind
			}
			kindOf[node.Route] = kind
		}
		seen[node.Node] = true
		g.batches[node.Node], g.kind[node.Node], g.names[node.Node], g.isBatch[node.Node] = dag.ID(node.Batch), kind, node.Name, node.IsBatch
	}
	for _, e := range g.edges {
		if e.Parent < 1 || e.Parent > n || e.Child < 1 || e.Child > n {
			return nil, nil
		}
	}
	return g, nil
}

// drawAdditions adds lines from jobs to the first nodes of what they have added. These are no edges of the workflow.
func (g *structure) drawAdditions(additions []db.AdditionsRow) {
	tied := map[int32]bool{} // it follows the job already, or another of its nodes
	for _, e := range g.edges {
		if a, added := db.AdditionOf(additions, e.Child); added && (e.Parent >= a.FirstNode || e.Parent == a.ByNode) {
			tied[e.Child] = true
		}
	}
	for _, a := range additions {
		on := dag.Succeeded
		if a.AtOnce {
			on = dag.Always
		}
		for node := a.FirstNode; node < a.FirstNode+a.Nodes && int(node) < len(g.batches); node++ {
			if !tied[node] && g.batches[node] == g.batches[a.ByNode] {
				g.edges = append(g.edges, db.EdgesOfGraphRow{Parent: a.ByNode, Child: node, OnSet: int16(on)})
			}
		}
	}
}
