package wire

import (
	"errors"
	"math"
	"strings"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
)

// validateGraph lets package dag check a new graph as a whole, such as for cycles.
func validateGraph(root model.NewBatch, nodes []model.NewNode, edges []dag.Edge) error {
	graph := dag.Graph{
		Nodes: make([]dag.Def, len(nodes)), Edges: edges,
		Tolerance: root.Tolerance, Open: root.Open,
	}
	for i := range nodes {
		graph.Nodes[i] = nodes[i].Def()
	}
	return graphError(graph.Validate(graphLimits()))
}

// firstAppendedNumber stands in for the number of the first appended node, which only the store
// knows. It just has to be higher than the numbers of all existing nodes.
const firstAppendedNumber = 1 << 30

// validateAppendedGraph lets package dag check an appended graph by itself. The store checks later
// whether it fits the workflow.
func validateAppendedGraph(nodes []model.NewNode, edges []dag.Edge) error {
	graph := dag.Graph{Nodes: make([]dag.Def, len(nodes)), Edges: edges}
	for i := range nodes {
		graph.Nodes[i] = nodes[i].Def()
	}
	_, _, err := graph.Grow(dag.Into{Batch: dag.Root, First: firstAppendedNumber}, graphLimits())
	return graphError(err)
}

// graphLimits returns the limits for package dag. They do not bound the number of nodes, because
// CheckNodeCount has done that already.
func graphLimits() dag.Limits {
	return dag.Limits{Nodes: math.MaxInt32, NameBytes: maxTextBytes}
}

// graphError converts an error of package dag, which has one line for each fault, to a *FieldError of
// one line. It returns nil for nil.
func graphError(err error) error {
	if err == nil {
		return nil
	}
	var faults []string
	for line := range strings.Lines(err.Error()) {
		faults = append(faults, strings.TrimPrefix(strings.TrimSpace(line), dag.ErrInvalid.Error()+": "))
	}
	return &FieldError{Problem: strings.Join(faults, "; "), Cause: errors.Join(err)}
}
