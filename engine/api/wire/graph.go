package wire

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// graphKind says how the messages of a graph number its nodes.
type graphKind bool

const (
	// newGraph is a whole workflow. Its nodes are 1, 2, ...
	newGraph graphKind = false
	// appendedGraph is added to a workflow. Its nodes are -1, -2, ..., since the positive numbers
	// stand for the nodes that the workflow already has.
	appendedGraph graphKind = true
)

// convertGraph checks the nodes and edges of a new workflow, and writes them to sub.
func (l Limits) convertGraph(graph *heddlev1.Graph, defaults *jobDefaults, sub *model.Submission) error {
	if graph.GetParts() != nil {
		return errPartsOutsideAddition
	}
	nodes, order, err := l.convertNodes(graph, defaults, newGraph)
	if err != nil {
		return err
	}
	edges := make([]dag.Edge, 0, len(graph.GetEdges()))
	for i, message := range graph.GetEdges() {
		edge, err := convertEdge(message, 1, int32(len(nodes)))
		if err != nil {
			return withinItem("edges", i, err)
		}
		edge.Parent = dag.ID(order.numberOf[edge.Parent])
		edge.Child = dag.ID(order.numberOf[edge.Child])
		edges = append(edges, edge)
	}
	for i, spec := range graph.GetNodes() {
		for j, message := range spec.GetAfter() {
			parent, err := convertParentRef(message, order, nil)
			if err != nil {
				return withinItem("nodes", i, withinItem("after", j, err))
			}
			edges = append(edges, dag.Edge{Parent: parent.node, Child: dag.ID(order.numberOf[i+1]), On: parent.on})
		}
	}
	for _, edge := range edges {
		nodes[edge.Parent-1].Children++
		nodes[edge.Child-1].Parents++
	}
	if err := validateGraph(sub.Root, nodes, edges); err != nil {
		return err
	}
	sub.Nodes = nodes
	sub.Edges = edges
	return nil
}

// convertNodes checks the nodes of a graph, and returns them in depth-first order. The graphOrder
// translates the request's positions to their new numbers, which the edges need.
func (l Limits) convertNodes(graph *heddlev1.Graph, defaults *jobDefaults, kind graphKind) ([]model.NewNode, *graphOrder, error) {
	if err := CheckKnownFields(graph); err != nil {
		return nil, nil, err
	}
	if err := l.CheckNodeCount(len(graph.GetNodes())); err != nil {
		return nil, nil, err
	}
	order, err := orderNodes(graph.GetNodes(), kind)
	if err != nil {
		return nil, nil, err
	}
	nodes := make([]model.NewNode, len(graph.GetNodes()))
	jobs := make([]model.Job, len(graph.GetNodes()))
	for i, position := range order.depthFirst {
		spec := graph.GetNodes()[position-1]
		if err := l.convertNode(spec, defaults, &jobs[i], &nodes[i]); err != nil {
			return nil, nil, withinNode(int(position-1), spec, err)
		}
		container := order.numberOf[order.containerOf[position]]
		if kind == appendedGraph {
			container = -container
		}
		nodes[i].Container = dag.ID(container)
	}
	return nodes, order, nil
}
