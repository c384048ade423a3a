package retry

import (
	"fmt"
	"time"
)

// A job that was turned away so often, and for so long, fails: nothing says that it will ever
// get through. Both must hold, since a provider with a daily quota may well turn a job
// away on two days, between which it only waited for its turn.
const (
	ThrottledTimes = 5
	throttledFor   = 24 * time.Hour
)

// Throttled says whether a job fails that a resource has turned away so often since its last
// attempt that counted, the last time with an error, and with which error then.
func Throttled(resource string, times int, since, now time.Time, last string) (failure string, fails bool) {
	if times < ThrottledTimes || now.Sub(since) < throttledFor {
		return "", false
	}
	return fmt.Sprintf("%s has throttled the job %d times since %s; find the cause, then retry the job. Last error: %s",
		resource, times, since.UTC().Format("2006-01-02 15:04:05 UTC"), last), true
}
