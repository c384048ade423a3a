package retry

import heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"

// Renewed returns how many attempts a job has in all once the attempt after so many others has stored a step. That
// attempt has got further than they did, so it counts as the first one. A job that always finds a new step stops
// at MaxAttempts.
func Renewed(p *heddlev1.RetryPolicy, before int) int { return min(before+Attempts(p), MaxAttempts) }
