package model

import (
	"fmt"
	"slices"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// RepairedRuns is what the overview says about the recently repaired runs.
type RepairedRuns struct {
	// OutOfDate has the IDs of the runs with out-of-date results.
	OutOfDate []string
	// Incomplete are the runs with incomplete compensation or cleanup.
	Incomplete []*heddlev1.Workflow
	// Unchecked counts the runs that may be missing from those lists. It is nil if the lists are complete.
	Unchecked *heddlev1.Count
}

// OutOfDateFindings are the RetryFindings about results from before a repair.
type OutOfDateFindings struct {
	// OutOfDate are the nodes that the repair makes out of date if it succeeds.
	OutOfDate Names
	// BehindOutOfDate are the nodes that will run with out-of-date results. AlreadyOutOfDate are the nodes in their
	// runs that an earlier repair made out of date.
	BehindOutOfDate, AlreadyOutOfDate Names
	// MoreOutOfDate is true if there was too much work to complete these lists.
	MoreOutOfDate bool
	// KeepsAnswer is true if the retry repairs a batch of a flow that keeps the earlier outcome of that batch.
	KeepsAnswer bool

	forecastRuns []uid.Workflow
}

// AdmitForecast reports whether a run is among the first maxRuns that are examined. If not, the findings are incomplete.
func (f *OutOfDateFindings) AdmitForecast(run uid.Workflow, maxRuns int) bool {
	switch {
	case slices.Contains(f.forecastRuns, run):
	case len(f.forecastRuns) < maxRuns:
		f.forecastRuns = append(f.forecastRuns, run)
	default:
		f.MoreOutOfDate = true
		return false
	}
	return true
}

func (f *OutOfDateFindings) outOfDateNotes() (notes []string) {
	noteNames := func(names Names, format string) {
		if len(names) > 0 {
			notes = append(notes, fmt.Sprintf(format, names))
		}
	}
	noteNames(f.OutOfDate, "If the repair succeeds, this work will be out of date: %s. It has already used the earlier results. If it is safe to repeat, rerun it afterwards.")
	noteNames(f.AlreadyOutOfDate, "This work is already out of date: %s.")
	noteNames(f.BehindOutOfDate, "This work depends on out-of-date results, so its own results may be wrong: %s. Rerunning the out-of-date work also repeats it.")
	if f.MoreOutOfDate {
		notes = append(notes, "The check for out-of-date results is incomplete, because the repair is too large. Check the affected runs afterwards.")
	}
	if f.KeepsAnswer {
		notes = append(notes, "The flow keeps the result that it already received from this batch. "+
			"To make it read the new result, restart the flow afterwards from the call that follows the batch.")
	}
	return notes
}
