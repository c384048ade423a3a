package wire

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// convertGraph converts the nodes and edges of a new workflow.
func (l Limits) convertGraph(g *heddlev1.Graph, d *jobDefaults, sub *model.Submission) error {
	nodes, s, err := l.convertNodes(g, d, false)
	if err != nil {
		return err
	}
	edges := make([]dag.Edge, 0, len(g.GetEdges()))
	for i, e := range g.GetEdges() {
		x, err := convertEdge(e, 1, int32(len(nodes)))
		if err != nil {
			return withinItem("edges", i, err)
		}
		x.Parent, x.Child = dag.ID(s.numberOf[x.Parent]), dag.ID(s.numberOf[x.Child])
		edges = append(edges, x)
	}
	for i, spec := range g.GetNodes() {
		for j, p := range spec.GetAfter() {
			x, err := convertParentRef(p, s, nil)
			if err != nil {
				return withinItem("nodes", i, withinItem("after", j, err))
			}
			x.Child = dag.ID(s.numberOf[i+1])
			edges = append(edges, x)
		}
	}
	for _, x := range edges {
		nodes[x.Parent-1].Children++
		nodes[x.Child-1].Parents++
	}
	if err := validateGraph(sub.Root, nodes, edges); err != nil {
		return err
	}
	sub.Nodes, sub.Edges = nodes, edges
	return nil
}

// convertNodes converts the nodes of a graph into depth-first order. In a grown graph
// their containers are negative.
func (l Limits) convertNodes(g *heddlev1.Graph, d *jobDefaults, grown bool) ([]model.NewNode, *graphOrder, error) {
	if err := known(g); err != nil {
		return nil, nil, err
	}
	if err := l.CheckNodeCount(len(g.GetNodes())); err != nil {
		return nil, nil, err
	}
	s, err := orderNodes(g.GetNodes(), grown)
	if err != nil {
		return nil, nil, err
	}
	nodes := make([]model.NewNode, len(g.GetNodes()))
	jobs := make([]model.Job, len(g.GetNodes()))
	for i, given := range s.depthFirst {
		spec := g.GetNodes()[given-1]
		if err := l.convertNode(spec, d, &jobs[i], &nodes[i]); err != nil {
			return nil, nil, withinNode(int(given-1), spec, err)
		}
		container := s.numberOf[s.containerOf[given]]
		if grown {
			container = -container
		}
		nodes[i].Container = dag.ID(container)
	}
	return nodes, s, nil
}
