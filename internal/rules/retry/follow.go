package retry

import (
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// NoSignal is the error of a wait for a signal whose limit is over.
const NoSignal = "no signal came in time"

// Expired returns the error of a job that no worker has started in time, on an engine and in sdktest. overdue is true
// if its deadline is over, and false if its wait timeout is. whyBlocked names the limits that kept it waiting, if any.
func Expired(overdue bool, whyBlocked string) string {
	text := "wait timeout exceeded: no worker has started the job"
	if overdue {
		text = "deadline exceeded: the job was not running"
	}
	if whyBlocked != "" {
		text += "; " + whyBlocked
	}
	return text
}

// Unfinished is an attempt that has neither succeeded nor been cancelled, and whose failure is not final.
type Unfinished struct {
	// Counts: it has failed. Otherwise it was put off or given back.
	Counts bool
	// After is the delay that the handler or the engine asks for; nil: the policy's, or none
	// if the attempt does not count.
	After *time.Duration
	Error string
	// Before is how many attempts were counted before it, and Most how many there may be, both over
	// all lives of the job.
	Before, Most int
	Retry        *heddlev1.RetryPolicy
	// Left is the time until the job's deadline, if it has one.
	Left        time.Duration
	HasDeadline bool
}

// Next is what follows such an attempt: another one after Delay, or the failure of the job.
type Next struct {
	Again bool
	Delay time.Duration
	Error string
	// Overdue is true if the job fails because of its deadline.
	Overdue bool
}

// Follow is the one rule for that, on an engine and in sdktest. rnd in [0, 1) places the jitter.
func Follow(u Unfinished, rnd float64) Next {
	var delay time.Duration
	switch {
	case u.Counts && u.Before+1 >= u.Most:
		return Next{Error: u.Error}
	case u.After != nil:
		delay = max(*u.After, 0)
	case u.Counts:
		delay = DelayOfAll(u.Retry, u.Before+1, u.Most, rnd)
	}
	switch {
	case !u.HasDeadline || delay < u.Left:
		return Next{Again: true, Delay: delay, Error: u.Error}
	case u.Error == "": // the next start would lie behind the deadline (T3)
		return Next{Error: "deadline exceeded", Overdue: true}
	}
	return Next{Error: "deadline exceeded; the last attempt: " + u.Error, Overdue: true}
}
