package tables

import (
	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// StateSet is a set of the states of jobs, such as those that a search asks for.
type StateSet struct {
	Blocked, Scheduled, Available, Retryable, Running bool
	Outcomes                                          int32 // the states of ended jobs, as the bits of dag.Outcome
}

// NewStateSet returns the set of some states. If there are none, it returns the set of all states.
func NewStateSet(states []heddlev1.State) StateSet {
	if len(states) == 0 {
		return StateSet{Blocked: true, Scheduled: true, Available: true, Retryable: true, Running: true, Outcomes: int32(dag.Always)}
	}
	var set StateSet
	for _, state := range states {
		switch state {
		case heddlev1.State_STATE_BLOCKED:
			set.Blocked = true
		case heddlev1.State_STATE_SCHEDULED:
			set.Scheduled = true
		case heddlev1.State_STATE_AVAILABLE:
			set.Available = true
		case heddlev1.State_STATE_RUNNING:
			set.Running = true
		case heddlev1.State_STATE_RETRYABLE:
			set.Retryable = true
		case heddlev1.State_STATE_SUCCEEDED:
			set.Outcomes |= int32(dag.Succeeded)
		case heddlev1.State_STATE_FAILED:
			set.Outcomes |= int32(dag.Failed)
		case heddlev1.State_STATE_CANCELLED:
			set.Outcomes |= int32(dag.Cancelled)
		case heddlev1.State_STATE_SKIPPED:
			set.Outcomes |= int32(dag.Skipped)
		}
	}
	return set
}

// Open reports whether the set has any state of jobs that have not ended.
func (s StateSet) Open() bool { return s.Blocked || s.Released() }

// Released reports whether the set has any state of released jobs. Those are running, or wait only for their time and
// for a worker.
func (s StateSet) Released() bool { return s.Scheduled || s.Available || s.Retryable || s.Running }

// And returns the states that are in both sets.
func (s StateSet) And(other StateSet) StateSet {
	return StateSet{
		Blocked:   s.Blocked && other.Blocked,
		Scheduled: s.Scheduled && other.Scheduled,
		Available: s.Available && other.Available,
		Retryable: s.Retryable && other.Retryable,
		Running:   s.Running && other.Running,
		Outcomes:  s.Outcomes & other.Outcomes,
	}
}

// Has reports whether a state is in the set.
func (s StateSet) Has(state heddlev1.State) bool {
	switch state {
	case heddlev1.State_STATE_BLOCKED:
		return s.Blocked
	case heddlev1.State_STATE_SCHEDULED:
		return s.Scheduled
	case heddlev1.State_STATE_AVAILABLE:
		return s.Available
	case heddlev1.State_STATE_RUNNING:
		return s.Running
	case heddlev1.State_STATE_RETRYABLE:
		return s.Retryable
	case heddlev1.State_STATE_SUCCEEDED:
		return s.Outcomes&int32(dag.Succeeded) != 0
	case heddlev1.State_STATE_FAILED:
		return s.Outcomes&int32(dag.Failed) != 0
	case heddlev1.State_STATE_CANCELLED:
		return s.Outcomes&int32(dag.Cancelled) != 0
	case heddlev1.State_STATE_SKIPPED:
		return s.Outcomes&int32(dag.Skipped) != 0
	}
	return false
}
