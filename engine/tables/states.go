package tables

import (
	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// OutcomeState returns the state in the API of a node that has ended with an outcome.
func OutcomeState(outcome int16) heddlev1.State {
	switch dag.Outcome(outcome) {
	case dag.Succeeded:
		return heddlev1.State_STATE_SUCCEEDED
	case dag.Failed:
		return heddlev1.State_STATE_FAILED
	case dag.Cancelled:
		return heddlev1.State_STATE_CANCELLED
	case dag.Skipped:
		return heddlev1.State_STATE_SKIPPED
	}
	return heddlev1.State_STATE_UNSPECIFIED
}

// BatchState returns the state in the API of a batch or a workflow, from its columns state and outcome.
func BatchState(state, outcome int16) heddlev1.State {
	switch state {
	case StateBlocked:
		return heddlev1.State_STATE_BLOCKED
	case StateReleased:
		return heddlev1.State_STATE_RUNNING
	}
	return OutcomeState(outcome)
}

// endedCodeBase is what the query NodeStates adds to the outcome of a node that has ended.
const endedCodeBase = 10

// DecodeNodeState decodes the column state of the query NodeStates. For an open node, that is the number of a heddlev1.State.
func DecodeNodeState(code int32) heddlev1.State {
	if code > endedCodeBase {
		return OutcomeState(int16(code - endedCodeBase))
	}
	return heddlev1.State(code)
}

// AddToCounts adds n to the field of c that counts the nodes in a state.
func AddToCounts(c *heddlev1.Counts, state heddlev1.State, n int64) {
	switch state {
	case heddlev1.State_STATE_BLOCKED:
		c.Blocked += n
	case heddlev1.State_STATE_SCHEDULED:
		c.Scheduled += n
	case heddlev1.State_STATE_AVAILABLE:
		c.Available += n
	case heddlev1.State_STATE_RUNNING:
		c.Running += n
	case heddlev1.State_STATE_RETRYABLE:
		c.Retryable += n
	case heddlev1.State_STATE_SUCCEEDED:
		c.Succeeded += n
	case heddlev1.State_STATE_FAILED:
		c.Failed += n
	case heddlev1.State_STATE_CANCELLED:
		c.Cancelled += n
	case heddlev1.State_STATE_SKIPPED:
		c.Skipped += n
	}
}
