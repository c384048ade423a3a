package api

import heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"

// mayBeLeased reports whether a job with that stored state may in fact be running. Postgres does
// not know about leases, so a running job keeps the state that it had before.
func mayBeLeased(s heddlev1.State) bool {
	return s == heddlev1.State_STATE_AVAILABLE || s == heddlev1.State_STATE_RETRYABLE || s == heddlev1.State_STATE_SCHEDULED
}

// hasEnded reports whether a node or workflow in that state has ended.
func hasEnded(s heddlev1.State) bool { return s >= heddlev1.State_STATE_SUCCEEDED }
