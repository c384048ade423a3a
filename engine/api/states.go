package api

import heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"

// mayBeLeased reports whether a job in that state may be leased.
func mayBeLeased(s heddlev1.State) bool {
	return s == heddlev1.State_STATE_AVAILABLE || s == heddlev1.State_STATE_RETRYABLE || s == heddlev1.State_STATE_SCHEDULED
}

// hasEnded reports whether a node or workflow in that state has ended.
func hasEnded(s heddlev1.State) bool { return s >= heddlev1.State_STATE_SUCCEEDED }
