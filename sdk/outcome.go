package heddle

import (
	"strings"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Outcome is how a node ended. Outcomes combined with | form a set.
type Outcome = dag.Outcome

// The outcomes, and common sets of outcomes for use with [Node.On].
const (
	Succeeded Outcome = dag.Succeeded
	Failed    Outcome = dag.Failed
	Cancelled Outcome = dag.Cancelled
	// Skipped means that the node never ran because its dependencies can no longer be met, or that its handler returned
	// [Skip].
	Skipped Outcome = dag.Skipped

	// Finished is every outcome except Skipped.
	Finished Outcome = dag.Finished
	// Always is every outcome.
	Always Outcome = dag.Always
	// NotSucceeded is every outcome but success. It is also met if a handler had nothing to do and returned [Skip], so
	// attach a rollback to the Failed outcome of a batch instead.
	NotSucceeded Outcome = dag.NotSucceeded
)

// State is the state of a workflow, batch or job as shown to people.
type State string

// The states. A workflow is never blocked or skipped. A batch is never scheduled, available or retryable.
const (
	StateBlocked   State = "blocked"
	StateScheduled State = "scheduled"
	StateAvailable State = "available"
	StateRunning   State = "running"
	StateRetryable State = "retryable"
	StateSucceeded State = "succeeded"
	StateFailed    State = "failed"
	StateCancelled State = "cancelled"
	StateSkipped   State = "skipped"
)

// Outcome returns the outcome of a node in state s, or zero if the node has not finished.
func (s State) Outcome() Outcome {
	switch s {
	case StateSucceeded:
		return Succeeded
	case StateFailed:
		return Failed
	case StateCancelled:
		return Cancelled
	case StateSkipped:
		return Skipped
	}
	return 0
}

func stateOf(s heddlev1.State) State {
	if s == heddlev1.State_STATE_UNSPECIFIED {
		return ""
	}
	return State(strings.ToLower(strings.TrimPrefix(s.String(), "STATE_")))
}
