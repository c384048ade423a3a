package wire

import heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"

// NumberGraph rewrites a graph that has passed its check. Afterwards its nodes are in depth-first order, and name
// each other by number. Only parents that are not in the graph keep their paths.
func NumberGraph(graph *heddlev1.Graph, isAppended bool) error {
	order, err := orderNodes(graph.GetNodes(), graphKind(isAppended))
	if err != nil || order.byPath == nil {
		return err
	}
	sign := int32(1)
	if isAppended {
		sign = -1
	}
	for _, edge := range graph.GetEdges() {
		if position := sign * edge.Parent; position > 0 {
			edge.Parent = sign * order.numberOf[position]
		}
		edge.Child = sign * order.numberOf[sign*edge.Child]
	}
	sorted := make([]*heddlev1.NodeSpec, len(graph.Nodes))
	for i, position := range order.depthFirst {
		node := graph.Nodes[position-1]
		var existing []*heddlev1.ParentRef
		for _, ref := range node.GetAfter() {
			parent, err := convertParentRef(ref, order, nil)
			if err != nil { // the check has passed, so the path leads out of the graph
				existing = append(existing, ref)
				continue
			}
			graph.Edges = append(graph.Edges, &heddlev1.Edge{Parent: sign * int32(parent.node), Child: sign * int32(i+1), On: uint32(parent.on)})
		}
		node.After = existing
		node.In = ""
		node.Container = sign * order.numberOf[order.containerOf[position]]
		sorted[i] = node
	}
	graph.Nodes = sorted
	return nil
}
