package wire

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Then converts the graph that a handler has returned. It is Append without paths of existing nodes.
func (l Limits) Then(graph *heddlev1.Graph) (*model.Chunk, error) {
	return l.Append(graph, nil)
}

// Append checks and converts a graph that is added to a workflow. In the result, the new nodes are
// -1, -2, ... in depth-first order, and existing nodes have their own numbers. findExisting returns
// the existing node at a path. If it is nil, the graph can name such nodes only by number.
// The store checks the graph as a whole, such as for cycles, when it gives the nodes their numbers.
func (l Limits) Append(graph *heddlev1.Graph, findExisting func(path string) (dag.ID, error)) (*model.Chunk, error) {
	if len(graph.GetNodes()) == 0 {
		return nil, Invalid("nodes", "is empty")
	}
	nodes, order, err := l.convertNodes(graph, new(jobDefaults), appendedGraph)
	if err != nil {
		return nil, err
	}
	edges := make([]dag.Edge, 0, len(graph.GetEdges()))
	for i, message := range graph.GetEdges() {
		edge, err := order.convertAppendedEdge(message)
		if err != nil {
			return nil, withinItem("edges", i, err)
		}
		edges = append(edges, edge)
	}
	for i, spec := range graph.GetNodes() {
		for j, message := range spec.GetAfter() {
			parent, err := convertParentRef(message, order, findExisting)
			if err != nil {
				return nil, withinItem("nodes", i, withinItem("after", j, err))
			}
			edge := dag.Edge{Parent: parent.node, Child: dag.ID(-order.numberOf[i+1]), On: parent.on}
			if !parent.isExisting {
				edge.Parent = -parent.node
			}
			edges = append(edges, edge)
		}
	}
	for _, edge := range edges {
		nodes[-edge.Child-1].Parents++
		if edge.Parent < 0 {
			nodes[-edge.Parent-1].Children++
		}
	}
	parts, err := convertParts(graph.GetParts(), order)
	if err != nil {
		return nil, Within("parts", err)
	}
	return &model.Chunk{Nodes: nodes, Edges: edges, Parts: parts}, nil
}

// convertAppendedEdge converts an edge of an appended graph, and gives its new nodes their
// depth-first numbers. The child must be new, while the parent may be an existing node.
func (o *graphOrder) convertAppendedEdge(m *heddlev1.Edge) (dag.Edge, error) {
	if child := m.GetChild(); child >= 0 {
		return dag.Edge{}, Invalid("child", "%d is not a new node; appended edges must lead to new nodes (-1 to -%d)", child, len(o.depthFirst))
	}
	edge, err := convertEdge(m, -int32(len(o.depthFirst)), maxNodeNumber)
	if err != nil {
		return edge, err
	}
	edge.Child = dag.ID(-o.numberOf[-edge.Child])
	if edge.Parent < 0 {
		edge.Parent = dag.ID(-o.numberOf[-edge.Parent])
	}
	return edge, nil
}
