package thresholds

import "github.com/heddle-io/heddle/dag"

// Graphs has the thresholds of the graph view.
type Graphs struct {
	// LayoutNodes is the size up to which the cards of a graph are stored again after it has grown.
	LayoutNodes int32
	// The cards of a larger graph show its stages if it has at most StageNodes nodes, and StageLinks edges and batches.
	// Otherwise they show its outer batches.
	StageNodes int32
	StageLinks int
}

var defaultGraphs = Graphs{LayoutNodes: 20_000, StageNodes: int32(dag.DefaultLimits.Nodes), StageLinks: 500_000}
