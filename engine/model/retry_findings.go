package model

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/internal/rules/advice"
)

// RetryFindings are what a retry does that its caller may not expect. Both its plan and its answer have them.
type RetryFindings struct {
	// CancelsTakenBack counts the cancelled jobs and flows that go on after all.
	CancelsTakenBack int64
	// ResumedMembers counts the members that continue, because their batches no longer fail fast. A dismissal can do that too.
	ResumedMembers int64
	// FlowsWithoutRepeats counts the failed flows of which no call is made again.
	FlowsWithoutRepeats int64
	// HandledCall names the last failed call that one of those flows has gone on after. It may be empty.
	HandledCall string
	// OvertakenRuns counts the runs that may take the last result of their schedule back from a later run. A dismissal can do that too.
	OvertakenRuns int64
	// OutOfDate are the continuations that have succeeded after the retried jobs, and do not run again.
	OutOfDate Names
	// Reactions are the nodes and calls that started after the failure being retried. The engine cannot
	// tell a compensation, such as a refund, from an alert.
	Reactions Names
	// KeepsAnswer is true if the retry repairs a batch of a flow that keeps the earlier outcome of that batch.
	KeepsAnswer bool
}

type retryFindingsKey struct{}

// WithRetryFindings returns a context under which the store fills in f when it carries out a retry.
func WithRetryFindings(ctx context.Context, f *RetryFindings) context.Context {
	return context.WithValue(ctx, retryFindingsKey{}, f)
}

// RetryFindingsOf returns the findings of a context, or nil if nobody has asked for them.
func RetryFindingsOf(ctx context.Context) *RetryFindings {
	f, _ := ctx.Value(retryFindingsKey{}).(*RetryFindings)
	return f
}

// Warning says why the retry must not be recommended. It is empty if nothing has reacted to the failure.
func (f *RetryFindings) Warning() string {
	if len(f.Reactions) == 0 {
		return ""
	}
	return advice.RetryWarning(f.Reactions.String())
}

// Notes returns the findings in sentences.
func (f *RetryFindings) Notes() []string {
	var notes []string
	if warning := f.Warning(); warning != "" {
		notes = append(notes, warning)
	}
	if f.CancelsTakenBack > 0 {
		notes = append(notes, fmt.Sprintf("The retry takes back the cancel of %s, so that work is done after all.", countOf(f.CancelsTakenBack, "job")))
	}
	if f.ResumedMembers > 0 {
		notes = append(notes, fmt.Sprintf("The batch is back within its tolerance, so it also continues with %s that it had stopped.", countOf(f.ResumedMembers, "member")))
	}
	if f.OvertakenRuns > 0 {
		notes = append(notes, fmt.Sprintf("For %s, a later run of the schedule has succeeded since. The success that ends last becomes the last result, "+
			"so a result from stored steps or from --result can set the schedule back, and its next run then repeats work. "+
			"To avoid that, retry with --fresh, dismiss without a result, or give the run up.", countOf(f.OvertakenRuns, "run")))
	}
	if len(f.OutOfDate) > 0 {
		notes = append(notes, fmt.Sprintf("These have already run with the earlier results, and will be out of date: %s. heddle rerun can repeat them afterwards.", f.OutOfDate))
	}
	if f.KeepsAnswer {
		notes = append(notes, "The flow keeps the answer that it got from this batch. To let it read the new one, retry it with --from and the name of its next call.")
	}
	if f.FlowsWithoutRepeats == 0 {
		return notes
	}
	wayOut := "To make a call anew, retry with --from and its name."
	if f.HandledCall != "" {
		wayOut = fmt.Sprintf("The function has gone on after the failure of %[1]q; to make that call anew, retry with --from %[1]q. If it is a batch, a retry of its path repeats only its failures.", f.HandledCall)
	}
	return append(notes, fmt.Sprintf("The retry repeats no call of %s, so it only helps if the function has been corrected. %s", countOf(f.FlowsWithoutRepeats, "flow"), wayOut))
}
