package heddle

import (
	"errors"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// IsNoRetry reports whether err was made with [NoRetry], so that the job fails permanently. Use it in middleware and in
// tests of handlers.
func IsNoRetry(err error) bool {
	c := controlOf(err)
	return c != nil && c.Ending == heddlev1.Ending_ENDING_FAILED_NO_RETRY
}

// RetryDelay returns the delay that was attached to err with [RetryAfter]. It returns false if there is none, in which
// case the retry policy sets the delay.
func RetryDelay(err error) (time.Duration, bool) {
	c := controlOf(err)
	if c == nil || c.Ending != heddlev1.Ending_ENDING_FAILED {
		return 0, false
	}
	return c.Delay, true
}

// controlOf returns the error from NoRetry, RetryAfter and the like that err wraps, or nil.
func controlOf(err error) *attempt.ControlError {
	var c *attempt.ControlError
	if !errors.As(err, &c) {
		return nil
	}
	return c
}
