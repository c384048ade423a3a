package live

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// An overview shows at most maxOverviewProblems. A cause of failures is small if it has fewer than
// minJobsOfLargeCause jobs, and only maxSmallCausesPerKind of those are shown for each kind. Otherwise a kind whose
// errors all differ would hide the other problems.
const (
	maxOverviewProblems   = 100
	maxSmallCausesPerKind = 8
	minJobsOfLargeCause   = 10
)

// Problems returns what was wrong a moment ago. Callers share the result and may not change it.
func (p *Pages) Problems(ctx context.Context) (*model.Problems, error) { return p.problems.Recent(ctx) }

// Share returns a value that is read like those of the pages: on demand, and once for all who ask.
func Share[T any](p *Pages, every time.Duration, read func(context.Context) (T, error)) *pace.Reading[T] {
	return newReading(p, every, read)
}

// shownProblems chooses the problems of an overview, in their order.
func shownProblems(all []*heddlev1.Problem) (shown []*heddlev1.Problem) {
	small := map[string]int{}
	for _, p := range all {
		if p.GetFailures() != nil && !model.IsTolerated(p) && p.GetCount().GetN() < minJobsOfLargeCause {
			small[p.GetSubject()]++
			if small[p.GetSubject()] > maxSmallCausesPerKind {
				continue
			}
		}
		shown = append(shown, p)
		if len(shown) == maxOverviewProblems {
			break
		}
	}
	return shown
}

// countProblems does not count the groups of tolerated failures.
func countProblems(all []*heddlev1.Problem) (n int32) {
	for _, p := range all {
		if !model.IsTolerated(p) {
			n++
		}
	}
	return n
}
