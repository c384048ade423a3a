package wire

import (
	"fmt"
	"math"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// maxNodeNumber is the highest number a node can have.
const maxNodeNumber = math.MaxInt32

// convertEdge converts an edge whose ends must be between low and high. Neither end may be 0, which
// is the root. An edge without outcomes waits for success.
func convertEdge(m *heddlev1.Edge, low, high int32) (dag.Edge, error) {
	if p := m.GetParent(); p < low || p > high || p == 0 {
		return dag.Edge{}, Invalid("parent", "%d is not a node of the graph%s", p, describeRange(low, high))
	}
	if c := m.GetChild(); c < low || c > high || c == 0 {
		return dag.Edge{}, Invalid("child", "%d is not a node of the graph%s", c, describeRange(low, high))
	}
	if m.GetOn() > uint32(dag.Always) {
		return dag.Edge{}, Invalid("on", "%d is not in 1..%d", m.GetOn(), dag.Always)
	}
	on := dag.Outcome(m.GetOn())
	if on == 0 {
		on = dag.Succeeded
	}
	return dag.Edge{Parent: dag.ID(m.GetParent()), Child: dag.ID(m.GetChild()), On: on}, nil
}

// describeRange returns the end of an error message that says which nodes an edge may name.
func describeRange(low, high int32) string {
	switch {
	case low > high || high == 0:
		return ", which has none"
	case high == maxNodeNumber:
		return ""
	}
	return fmt.Sprintf(" (%d to %d)", low, high)
}

// convertOutcomes combines the outcomes that an edge waits for into one set. An empty list means success.
func convertOutcomes(on []heddlev1.Outcome) (dag.Outcome, error) {
	var set dag.Outcome
	for _, o := range on {
		switch o {
		case heddlev1.Outcome_OUTCOME_SUCCEEDED, heddlev1.Outcome_OUTCOME_FAILED,
			heddlev1.Outcome_OUTCOME_CANCELLED, heddlev1.Outcome_OUTCOME_SKIPPED:
			set |= dag.Outcome(o)
		default:
			return 0, Invalid("on", "%d is not an outcome", int32(o))
		}
	}
	if set == 0 {
		set = dag.Succeeded
	}
	return set, nil
}

// parentRef is a parent that a node names by its path, in the field after.
type parentRef struct {
	// node is the parent's depth-first number among the new nodes, from 1. If isExisting is true, it
	// is instead the number of a node that the workflow already has.
	node       dag.ID
	isExisting bool
	on         dag.Outcome
}

// convertParentRef finds the parent that m names. It searches the new nodes first, and then calls
// findExisting, unless that is nil.
func convertParentRef(m *heddlev1.ParentRef, order *graphOrder, findExisting func(path string) (dag.ID, error)) (parentRef, error) {
	on, err := convertOutcomes(m.GetOn())
	if err != nil {
		return parentRef{}, err
	}
	if position, ok := order.byPath[m.GetPath()]; ok {
		return parentRef{node: dag.ID(order.numberOf[position]), on: on}, nil
	}
	if err := checkRequiredText("path", m.GetPath(), maxPathBytes); err != nil {
		return parentRef{}, err
	}
	if findExisting == nil {
		return parentRef{}, Invalid("path", "%q is not the path of a node of the graph", m.GetPath())
	}
	node, err := findExisting(m.GetPath())
	if err != nil {
		return parentRef{}, err
	}
	if node == dag.Root {
		return parentRef{}, Invalid("path", "%q is the workflow itself, which no node can wait for", m.GetPath())
	}
	return parentRef{node: node, isExisting: true, on: on}, nil
}
