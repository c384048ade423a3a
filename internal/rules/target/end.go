package target

import (
	"cmp"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
)

// End is how a wait for another run ends. Its Outcome is zero if the wait goes on.
type End struct {
	Outcome    heddlev1.Outcome
	Result     []byte
	Error      string
	ErrorCodes errcode.Set
}

func failure(text string) End { return End{Outcome: heddlev1.Outcome_OUTCOME_FAILED, Error: text} }

// Search is what is known of a released wait whose run does not exist.
type Search struct {
	// Sought is how long the wait has looked for the run.
	Sought time.Duration
	// HasLimit is true if the wait has a time limit of its own.
	HasLimit bool
	// WasFound is true if the run has existed before.
	WasFound bool
	// HasEarlierRun is true if the key leads to a run of an earlier period. IsScheduled is then true if the schedule of
	// that run will still decide about this period.
	HasEarlierRun, IsScheduled bool
	// LostTime is the time of this period if that schedule has let it pass without a run, and otherwise zero.
	LostTime time.Time
}

// HasOnlyGrace reports whether the wait fails if its run is missing for longer than Grace.
func (s Search) HasOnlyGrace() bool { return !s.HasLimit && !s.IsScheduled }

// End returns whether the wait for t gives up. The first case that applies wins.
func (s Search) End(t *heddlev1.Target) End {
	switch {
	case s.WasFound:
		return failure(Deleted(t))
	case !s.LostTime.IsZero():
		return failure(OfLostPeriod(t, s.LostTime))
	case !s.HasOnlyGrace() || s.Sought < Grace:
		return End{}
	case s.HasEarlierRun:
		return failure(OfEarlierPeriod(t))
	}
	return failure(Missing(t))
}

// Found is what is known of a released wait whose run exists.
type Found struct {
	// IsOwnRun is true if the target is the whole run that the wait is a part of.
	IsOwnRun bool
	// LacksNode is true if the run has no such node, and will not get one.
	LacksNode bool
	// Outcome is that of the target. It is zero while that is open.
	Outcome heddlev1.Outcome
	// MayBeRetried is true while an operation that has retried the wait may yet come to its target.
	MayBeRetried bool
	// Job is the end of the job that answers for the target. For a workflow, that is a job inside it.
	Job End
}

// End returns what the wait takes over from its target t. The first case that applies wins.
func (f Found) End(t *heddlev1.Target) End {
	switch {
	case f.IsOwnRun:
		return failure(OwnRun)
	case f.LacksNode:
		return failure(NoSuchNode(t))
	case f.Outcome == heddlev1.Outcome_OUTCOME_SUCCEEDED:
		return End{Outcome: f.Outcome, Result: f.Job.Result}
	case f.Outcome == 0 || f.MayBeRetried:
		return End{}
	case f.Outcome == heddlev1.Outcome_OUTCOME_SKIPPED: // a skipped wait could not be retried, and its run would succeed
		return End{Outcome: heddlev1.Outcome_OUTCOME_CANCELLED, Error: Unsuccessful(t, f.Outcome)}
	case f.Job.Outcome != f.Outcome:
		return End{Outcome: f.Outcome, Error: Unsuccessful(t, f.Outcome)}
	}
	return End{Outcome: f.Outcome, Error: cmp.Or(f.Job.Error, Unsuccessful(t, f.Outcome)), ErrorCodes: f.Job.ErrorCodes.Inherited()}
}
