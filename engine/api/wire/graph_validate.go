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
	// CheckNodeCount has limited the number of nodes already.
	return graphError(graph.Validate(dag.Limits{Nodes: math.MaxInt32, NameBytes: maxTextBytes}))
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
