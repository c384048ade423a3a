package api

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// FullText says why a resource keeps a job back.
func FullText(r dispatch.Resource, now time.Time) string {
	opens := now.Add(time.Duration(r.OpensIn) * time.Microsecond).UTC().Format("2006-01-02 15:04:05 UTC")
	rule := "its limit"
	if r.By != r.Name {
		rule = fmt.Sprintf("the limit %q", r.By)
	}
	switch {
	case !r.Full:
		return fmt.Sprintf("the next free place at %s is kept for a job that has waited longer", r.Name)
	case r.Closed:
		return fmt.Sprintf("%s is closed until %s; then jobs start one by one", r.Name, opens)
	case r.Crowded:
		return fmt.Sprintf("rates already count the starts of very many resources; %s has to wait until some of them are over", r.Name)
	case r.OpensIn > 0:
		return fmt.Sprintf("%d jobs that use %s have started, and %s is %d in %v; the next one can start at %s",
			r.Started, r.Name, rule, r.Limit.Rate, time.Duration(r.Limit.Per)*time.Microsecond, opens)
	case r.Trial > 0:
		return fmt.Sprintf("%s was closed and has just opened: %d of the jobs that use it may run at once, and one more for each that ends", r.Name, r.Trial)
	}
	return fmt.Sprintf("%s is full: %d running, and %s is %d", r.Name, r.Running, rule, r.Limit.Running)
}

// closingCauses say why resources are closed, by name.
type closingCauses map[string]string

// readClosingCauses reads them if they are needed. If that fails, the answer does without them.
func readClosingCauses(ctx context.Context, backlogs Backlogs, needed bool) closingCauses {
	if !needed {
		return nil
	}
	closings, _ := backlogs.Closings(ctx)
	all := make(closingCauses, len(closings))
	for _, c := range closings {
		all[c.Resource] = c.Cause
	}
	return all
}

func anyClosed(resources []dispatch.Resource) bool {
	return slices.ContainsFunc(resources, func(r dispatch.Resource) bool { return r.Closed })
}

// explainResource is FullText with the cause, if the resource is closed.
func (c closingCauses) explainResource(r dispatch.Resource, now time.Time) string {
	if cause := c[r.Name]; cause != "" && r.Closed {
		return FullText(r, now) + "; the cause: " + cause
	}
	return FullText(r, now)
}
