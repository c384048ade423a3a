package wire

import (
	"math"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// maxNodeNumber is the highest number a node can have.
const maxNodeNumber = math.MaxInt32

// convertEdge converts an edge by numbers between low and high; 0 is no end of one.
func convertEdge(e *heddlev1.Edge, low, high int32) (dag.Edge, error) {
	if p := e.GetParent(); p < low || p > high || p == 0 {
		return dag.Edge{}, invalid("parent", "%d is not a node of the graph%s", p, describeRange(low, high))
	}
	if c := e.GetChild(); c < low || c > high || c == 0 {
		return dag.Edge{}, invalid("child", "%d is not a node of the graph%s", c, describeRange(low, high))
	}
	if e.GetOn() > uint32(dag.Always) {
		return dag.Edge{}, invalid("on", "%d is not in 1..%d", e.GetOn(), dag.Always)
	}
	on := dag.Outcome(e.GetOn())
	if on == 0 {
		on = dag.Succeeded
	}
	return dag.Edge{Parent: dag.ID(e.GetParent()), Child: dag.ID(e.GetChild()), On: on}, nil
}

// describeRange words the numbers that an edge may name.
func describeRange(low, high int32) string {
	switch {
	case low > high || high == 0:
		return ", which has none"
	case high == math.MaxInt32:
		return ""
	}
	return " (" + itoa(low) + " to " + itoa(high) + ")"
}

// convertOutcomes adds up the outcomes that fire an edge; none: succeeded.
func convertOutcomes(on []heddlev1.Outcome) (dag.Outcome, error) {
	var set dag.Outcome
	for _, o := range on {
		switch o {
		case heddlev1.Outcome_OUTCOME_SUCCEEDED, heddlev1.Outcome_OUTCOME_FAILED,
			heddlev1.Outcome_OUTCOME_CANCELLED, heddlev1.Outcome_OUTCOME_SKIPPED:
			set |= dag.Outcome(o)
		default:
			return 0, invalid("on", "%d is not an outcome", int32(o))
		}
	}
	if set == 0 {
		set = dag.Succeeded
	}
	return set, nil
}

// convertParentRef converts a parent named by its path; the child is filled in by the
// caller. existing finds nodes outside the graph; nil: there are none.
func convertParentRef(p *heddlev1.ParentRef, s *graphOrder, existing func(path string) (dag.ID, error)) (dag.Edge, error) {
	on, err := convertOutcomes(p.GetOn())
	if err != nil {
		return dag.Edge{}, err
	}
	if g, ok := s.byPath[p.GetPath()]; ok {
		return dag.Edge{Parent: dag.ID(s.numberOf[g]), On: on}, nil
	}
	if err := checkRequiredText("path", p.GetPath(), maxPathBytes); err != nil {
		return dag.Edge{}, err
	}
	if existing == nil {
		return dag.Edge{}, invalid("path", "%q is not the path of a node of the graph", p.GetPath())
	}
	id, err := existing(p.GetPath())
	if err != nil {
		return dag.Edge{}, err
	}
	if id == dag.Root {
		return dag.Edge{}, invalid("path", "%q is the workflow itself, which no node can wait for", p.GetPath())
	}
	return dag.Edge{Parent: -id, On: on}, nil
}
