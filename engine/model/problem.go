package model

import (
	"context"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// LostCommits is how the table bearings says that a failover has lost commits. Released engines show it as they show any
// other reason why the database counts as copied or restored. The problem lasts for LostCommitsNotice.
// The text is stored and compared, so do not reword it.
const (
	LostCommits       = "the new Postgres primary lacks commits that the previous primary had acknowledged"
	LostCommitsNotice = 24 * time.Hour
)

// ProblemSearch says how to look for problems.
type ProblemSearch struct {
	// Serves reports whether a connected worker polls a queue, and whether one of those handles a kind.
	Serves func(queue, kind string) (polled, handled bool)
	// WithoutKey leaves out the jobs with this key. If empty, all jobs count.
	WithoutKey string
	// SchedulesOutOfScope returns those of the named schedules that the caller may not see. If nil, it may see all.
	SchedulesOutOfScope func(ctx context.Context, names []string) (map[string]bool, error)
	// Congestion says what running work keeps a due job from starting. If it is nil, no queue counts as stalled.
	Congestion func(due *heddlev1.Job) Congestion
	// StalledAfter is how long a queue must have stood still to be a problem.
	StalledAfter time.Duration
	// Expiries are the tokens and certificates that expire soon, or have just expired.
	Expiries []Expiry
}

// Congestion is what keeps a due job from starting until other jobs end. It is zero if nothing does, or if time alone will help.
type Congestion struct {
	// Cause says what is taken, as a part of a sentence.
	Cause string
	// Holders are some of the running jobs that take it.
	Holders []uid.Job
}

// Expiry is the end of a token or a certificate.
type Expiry struct {
	// Subject is the name of the token or the engine. What names the thing in a sentence, and WayOut says what to do.
	Subject, What, WayOut string
	// At is when it expires, and WarnFrom when that has become a problem.
	At, WarnFrom time.Time
	// OnlyIfSubmitting is true for a token that this engine has not seen. It counts if runs were submitted under its name.
	OnlyIfSubmitting bool
	// Queues are those of a token's scope. A caller with a scope hears only of tokens whose queues are all its own.
	Queues []string
}

// Problems are what is wrong at one moment.
type Problems struct {
	At time.Time
	// All has every problem, in the order of heddle.v1.Overview.
	All []*heddlev1.Problem
	// Failures are all groups of failures, the most frequent first.
	Failures []*heddlev1.FailureGroup
	// FailedRuns and MoreFailedRuns are as in heddle.v1.Overview.
	FailedRuns     []*heddlev1.FailedRuns
	MoreFailedRuns int32
	// Partial means that there were too many recent failures, stuck flows or open marks to read them all.
	Partial bool
}

// DeclinedGrace is how long work may wait for newer code before it causes an alert. Shorter waits are part of a rolling deploy.
const DeclinedGrace = 10 * time.Minute

// MayAlert reports whether one of the problems counts for notifications and metrics.
func (found *Problems) MayAlert(p *heddlev1.Problem) bool {
	if p.GetType() == heddlev1.ProblemType_PROBLEM_TYPE_DECLINED {
		return found.At.Sub(p.GetFirst().AsTime()) >= DeclinedGrace
	}
	return p.GetOngoing()
}
