package model

import "fmt"

// OutOfDateFindings are the RetryFindings about results from before a repair.
type OutOfDateFindings struct {
	// OutOfDate are the continuations that have succeeded after the retried jobs, and do not run again.
	OutOfDate Names
	// KeepsAnswer is true if the retry repairs a batch of a flow that keeps the earlier outcome of that batch.
	KeepsAnswer bool
}

func (f *OutOfDateFindings) outOfDateNotes() (notes []string) {
	if len(f.OutOfDate) > 0 {
		notes = append(notes, fmt.Sprintf("These downstream jobs have already run with the earlier results, and will be out of date: %s. Use heddle rerun to repeat them afterwards.", f.OutOfDate))
	}
	if f.KeepsAnswer {
		notes = append(notes, "The flow keeps the result that it already received from this batch. To make it read the new result, retry the flow "+
			"with --from CALL, where CALL is the call that follows the batch.")
	}
	return notes
}
