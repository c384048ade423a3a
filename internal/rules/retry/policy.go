// Package retry reads retry policies: how many attempts a job has and how long
// it waits between two of them. It is pure: no clock, no source of randomness,
// no goroutine. Engine, SDK and the users' test engine share it, so that a
// policy means the same everywhere.
package retry

import (
	"errors"
	"fmt"
	"math"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
)

// The defaults of fields that are not set.
const (
	DefaultAttempts = 10
	DefaultFactor   = 2.0
	DefaultJitter   = 0.2
	DefaultMax      = 24 * time.Hour
	// DefaultInitial is the first delay of an exponential backoff and the delay of
	// a fixed one.
	DefaultInitial = time.Second

	// MaxAttempts is the most a policy may ask for.
	MaxAttempts = 1000
	// MaxDelays bounds an explicit list.
	MaxDelays = 100
	// polynomialBase is added to attempt^4 seconds.
	polynomialBase = 15 * time.Second
)

// Attempts gives the number of attempts in all. A nil policy has the default.
func Attempts(p *heddlev1.RetryPolicy) int {
	if n := p.GetAttempts(); n > 0 {
		return int(n)
	}
	return DefaultAttempts
}

// InterruptedText begins the error of a job that fails because of FailsIfInterrupted.
const InterruptedText = "the worker stopped during the job's only attempt, so it may have run"

// FailsIfInterrupted reports whether a job fails if its worker's stop interrupts its handler. Other jobs are given back, and begin
// again. Whoever allows one attempt does not want that.
func FailsIfInterrupted(p *heddlev1.RetryPolicy) bool { return Attempts(p) == 1 }

// Longest is the longest delay that the policy allows.
func Longest(p *heddlev1.RetryPolicy) time.Duration {
	if d := p.GetMax().AsDuration(); d > 0 {
		return d
	}
	return DefaultMax
}

// Delay gives the time between the end of an attempt, counted from 1 within the
// job's present life, and the start of the next one. rnd is a random number in
// [0, 1) that places the delay within the jitter. The answer is never negative
// and never above the policy's maximum.
func Delay(p *heddlev1.RetryPolicy, attempt int, rnd float64) time.Duration {
	attempt = max(attempt, 1)
	limit := Longest(p)
	jitter := DefaultJitter
	if p != nil && p.Jitter != nil {
		jitter = p.GetJitter()
	}
	// Cut before and after the jitter: before, so that a huge power stays
	// finite; after, so that the bound holds.
	seconds := min(base(p, attempt), limit.Seconds())
	seconds *= 1 + jitter*(2*rnd-1)
	return time.Duration(min(max(seconds, 0), limit.Seconds()) * float64(time.Second))
}

// DelayOfAll is Delay for a job whose attempts are counted over all its lives, up
// to most: delays start anew with each life (T2).
func DelayOfAll(p *heddlev1.RetryPolicy, attempt, most int, rnd float64) time.Duration {
	earlier := max(most-Attempts(p), 0)
	return Delay(p, attempt-earlier, rnd)
}

// base gives the delay in seconds, without jitter and bound.
func base(p *heddlev1.RetryPolicy, attempt int) float64 {
	initial := DefaultInitial
	if p.GetInitial() != nil {
		initial = p.GetInitial().AsDuration()
	}
	switch p.GetBackoff() {
	case heddlev1.Backoff_BACKOFF_EXPONENTIAL:
		factor := DefaultFactor
		if initial <= 0 {
			initial = DefaultInitial
		}
		if f := p.GetFactor(); f >= 1 {
			factor = f
		}
		return initial.Seconds() * math.Pow(factor, float64(attempt-1))
	case heddlev1.Backoff_BACKOFF_FIXED:
		return initial.Seconds()
	case heddlev1.Backoff_BACKOFF_LIST:
		if n := len(p.GetDelays()); n > 0 {
			return p.GetDelays()[min(attempt, n)-1].AsDuration().Seconds()
		}
	}
	a := float64(attempt)
	return a*a*a*a + polynomialBase.Seconds()
}

// Fault is what is wrong with one field of a policy.
type Fault struct {
	Field   string // as in the proto, such as "delays[1]"
	Problem string // names the value and what is expected
}

// Validate returns all faults of a policy as one error, or nil.
func Validate(p *heddlev1.RetryPolicy) error {
	var errs []error
	for _, f := range Faults(p) {
		errs = append(errs, fmt.Errorf("retry.%s: %s", f.Field, f.Problem))
	}
	return errors.Join(errs...)
}

// Faults checks a policy, for the engine and the SDK alike. A nil policy is the
// default and valid.
func Faults(p *heddlev1.RetryPolicy) []Fault {
	if p == nil {
		return nil
	}
	var faults []Fault
	fault := func(field, format string, args ...any) {
		faults = append(faults, Fault{Field: field, Problem: fmt.Sprintf(format, args...)})
	}
	duration := func(field string, d *durationpb.Duration) {
		switch v := d.AsDuration(); {
		case d == nil:
		case d.CheckValid() != nil:
			fault(field, "%ds %dns is not a valid duration", d.GetSeconds(), d.GetNanos())
		case v < 0:
			fault(field, "%v is negative", v)
		case v > bounds.Duration:
			fault(field, "%v is longer than %v", v, bounds.Duration)
		}
	}

	if n := p.GetAttempts(); n < 0 || n > MaxAttempts {
		fault("attempts", "%d is not between 1 and %d", n, MaxAttempts)
	}
	duration("initial", p.GetInitial())
	duration("max", p.GetMax())
	if highest := p.GetMax().AsDuration(); highest > 0 && p.GetInitial().AsDuration() > highest {
		fault("initial", "%v is longer than retry.max, %v", p.GetInitial().AsDuration(), highest)
	}
	if f := p.GetFactor(); f != 0 && !(f >= 1 && f <= 1000) {
		fault("factor", "%g is not between 1 and 1000", f)
	}
	if j := p.GetJitter(); !(j >= 0 && j <= 1) {
		fault("jitter", "%g is not between 0 and 1", j)
	}

	backoff, delays := p.GetBackoff(), p.GetDelays()
	name, known := heddlev1.Backoff_name[int32(backoff)]
	switch {
	case !known:
		fault("backoff", "%d is unknown", backoff)
	case backoff == heddlev1.Backoff_BACKOFF_LIST && len(delays) == 0:
		fault("delays", "is empty, but backoff is %s; list at least one delay", name)
	case backoff != heddlev1.Backoff_BACKOFF_LIST && len(delays) > 0:
		fault("delays", "is set, but backoff is not BACKOFF_LIST")
	}
	if len(delays) > MaxDelays {
		fault("delays", "%d delays are over the limit of %d", len(delays), MaxDelays)
		return faults // a list of any length must not make as many faults
	}
	for i, d := range delays {
		duration(fmt.Sprintf("delays[%d]", i), d)
	}
	return faults
}
