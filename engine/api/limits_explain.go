package api

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// ExplainFullResource returns a sentence that says why a job that uses a resource cannot start now.
func ExplainFullResource(r dispatch.Resource, now time.Time) string {
	opensAt := now.Add(time.Duration(r.OpensIn) * time.Microsecond).UTC().Format("2006-01-02 15:04:05 UTC")
	limitName := "its limit"
	if r.By != r.Name {
		limitName = fmt.Sprintf("the limit %q", r.By)
	}
	switch {
	case !r.Full:
		return fmt.Sprintf("the next free capacity of %s is reserved for a job that has waited longer", r.Name)
	case r.Closed:
		return r.Name + errtext.ClosedUntil + opensAt + "; then jobs start one by one"
	case r.Crowded:
		return fmt.Sprintf("the rate limiter is tracking too many resources; %s must wait until some of their rate windows expire", r.Name)
	case r.OpensIn > 0:
		return fmt.Sprintf("%d jobs that use %s have started, and %s is %d in %v; the next one can start at %s",
			r.Started, r.Name, limitName, r.Limit.Rate, time.Duration(r.Limit.Per)*time.Microsecond, opensAt)
	case r.Trial > 0:
		return fmt.Sprintf("%s has just reopened and is ramping up: %d of its jobs may run at once, plus one more for each job that finishes", r.Name, r.Trial)
	}
	return fmt.Sprintf("%s is full: %d running, and %s is %d", r.Name, r.Running, limitName, r.Limit.Running)
}

// closingCauses maps the name of each closed resource to the reason why it was closed.
type closingCauses map[string]string

// readClosingCauses reads the causes from Postgres, unless needed is false. It ignores an error,
// since an explanation is still useful without them.
func readClosingCauses(ctx context.Context, backlogs Backlogs, needed bool) closingCauses {
	if !needed {
		return nil
	}
	closings, _ := backlogs.Closings(ctx)
	causes := make(closingCauses, len(closings))
	for _, c := range closings {
		causes[c.Resource] = c.Cause
	}
	return causes
}

func anyClosed(resources []dispatch.Resource) bool {
	return slices.ContainsFunc(resources, func(r dispatch.Resource) bool { return r.Closed })
}

// explainResource says why a job that uses a resource cannot start, with the cause if it is closed.
func (c closingCauses) explainResource(r dispatch.Resource, now time.Time) string {
	if cause := c[r.Name]; cause != "" && r.Closed {
		return ExplainFullResource(r, now) + "; the cause: " + cause
	}
	return ExplainFullResource(r, now)
}
