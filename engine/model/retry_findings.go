package model

import (
	"fmt"
	"slices"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/text/english"
	"github.com/heddle-io/heddle/internal/uid"
)

// RetryFindings are what a retry does that its caller may not expect. Both its plan and its answer have them.
type RetryFindings struct {
	// Results says what became of each node, if the request has several.
	Results []*heddlev1.RetryResult
	// Omitted counts the jobs that the request covers, but that are not retried.
	Omitted Omissions
	// OmitsByDefault is true if the request has not asked for those omissions.
	OmitsByDefault bool
	// OmittedStarted counts the nodes that a rerun omits because of Rerun.Unstarted.
	OmittedStarted int64
	// LeavesItems is true if a rerun may repeat work that Rerun.Only would leave alone.
	LeavesItems bool
	// HasBlockingDoubts is true if a run cannot succeed without the omitted emails in doubt, even if the retry succeeds.
	HasBlockingDoubts bool
	// InDoubt counts the retried emails that may have been delivered. InDoubtJobs has the IDs of the first few.
	InDoubt     int64
	InDoubtJobs Names
	// MayHaveRun counts the other retried jobs whose errors say that they may have taken effect, and Rejections the rejected
	// approvals that ask again. Only a plan has these two.
	MayHaveRun, Rejections int64
	// IsPaused is true if some retried jobs are in a paused run.
	IsPaused bool
	// HasStoredRows is true if some retried jobs are rows of a list from a workflow file.
	HasStoredRows bool
	// FromCalls are the calls from which flows restart.
	FromCalls Names
	// CancelsTakenBack counts the cancelled jobs and flows that go on after all.
	CancelsTakenBack int64
	// ResumedMembers counts the members that continue, because their batches no longer fail fast. A dismissal can do that too.
	ResumedMembers int64
	// StoppedMembers counts the members that stay stopped, because their batches still have too many failures.
	StoppedMembers int64
	// NotResumed counts the members that do not continue with the others, because they are in doubt or resolved.
	NotResumed int64
	// FlowsWithoutRepeats counts the failed flows of which no call is made again.
	FlowsWithoutRepeats int64
	// HandledCall names the last failed call that one of those flows has gone on after. It may be empty.
	HandledCall string
	// OvertakenRuns counts the runs that may take the last result of their schedule back from a later run. A dismissal can do that too.
	OvertakenRuns int64
	OutOfDateFindings
	// Continuations are the other runs that the repair does not resume. A dismissal can leave them behind too.
	Continuations FailedContinuations
	// Reactions are the jobs and calls that started after the failure, and that the request's Despite accepts.
	Reactions Names
	// SpentBranches are the nodes of failure branches that have run, and that the repair does not reset.
	SpentBranches Names
	// StoppingJobs counts the jobs that are retried only once they have stopped.
	StoppingJobs int64
	// HasUndoingFlow is true if one of them is a flow that will keep its stored calls, including those of its undo functions.
	HasUndoingFlow bool
	// Obsolete are the nodes that are skipped at once, because their conditions no longer hold. A dismissal can do that too.
	Obsolete Names
	// ObsoleteButSelected are the nodes that run although their conditions no longer hold, because the retry names them.
	ObsoleteButSelected Names
	// HalfDoneSkipped are the half-done compensations that are skipped at once. They are not listed in Obsolete.
	HalfDoneSkipped Names
	// HalfDoneWaiting are the half-done compensations that are skipped if the work before them succeeds.
	HalfDoneWaiting Names
	// HeldBranches are the other nodes of failure branches that are skipped if the repair succeeds.
	HeldBranches Names
	// FinishingFirst are the nodes of failure branches for which the retried nodes wait.
	FinishingFirst Names
	// Continuing are the nodes of failure branches that run regardless of the repair, such as begun flows.
	Continuing Names
	// PartlyFinishingFirst and PartlyContinuing are the batches to which that applies only in part. Another list has their rest.
	PartlyFinishingFirst, PartlyContinuing Names
}

// Repaired is the result of a retry, rerun or dismissal.
type Repaired struct {
	// Jobs is how many jobs run again.
	Jobs int
	// IsDuplicate is true if an earlier request with the same ID has taken effect, so that this one has changed nothing.
	IsDuplicate bool
	RetryFindings
}

// AddInDoubt counts retried emails that may have been delivered.
func (f *RetryFindings) AddInDoubt(jobs ...uid.Job) {
	f.InDoubt += int64(len(jobs))
	for _, job := range jobs[:min(len(jobs), maxNames+1)] {
		f.InDoubtJobs.Add(job.String())
	}
}

// AddReactions lists more work in Reactions. It allows more names than other lists, because the user decides about each.
func (f *RetryFindings) AddReactions(work []string) {
	for _, name := range work {
		if len(f.Reactions) <= maxReactions && !slices.Contains(f.Reactions, name) {
			f.Reactions = append(f.Reactions, name)
		}
	}
}

// maxReactions is how many names the warning has.
const maxReactions = 30

// Warning names the work that has reacted to the failure. It is empty if there is none.
func (f *RetryFindings) Warning() string {
	if len(f.Reactions) == 0 {
		return ""
	}
	return fmt.Sprintf("A repair does not revert work that started after the failure: %s. That is harmless for an alert, but not for a compensation such as a refund.", f.Reactions.upTo(maxReactions))
}

// BranchNotes returns the sentences about the work that has run or runs before a repair, runs beside it, or is skipped by it.
func (f *RetryFindings) BranchNotes() []string {
	const remedy = "Its completed work is not reverted. To finish it anyway, retry it by itself afterwards."
	var notes []string
	if warning := f.Warning(); warning != "" {
		notes = append(notes, warning)
	}
	if len(f.SpentBranches) > 0 {
		notes = append(notes, fmt.Sprintf("These failure branches have already run, and will not run again at the next failure: %s.", f.SpentBranches))
	}
	if f.NotResumed > 0 {
		notes = append(notes, fmt.Sprintf("A batch resumes its stopped members, except for %s that %s, or that somebody has resolved. To run such a job, retry it by its own path.", english.Count(f.NotResumed, "job"), errcode.MayHaveBeenDelivered))
	}
	if len(f.FinishingFirst) > 0 {
		notes = append(notes, fmt.Sprintf("This work finishes first, and the retry waits for it: %s.", f.FinishingFirst))
	}
	if len(f.PartlyFinishingFirst) > 0 {
		notes = append(notes, fmt.Sprintf("The running jobs and begun chains of this work finish first, and the retry waits for them: %s.", f.PartlyFinishingFirst))
	}
	if len(f.Continuing) > 0 {
		notes = append(notes, fmt.Sprintf("This work continues regardless of the repair: %s.", f.Continuing))
	}
	if len(f.PartlyContinuing) > 0 {
		notes = append(notes, fmt.Sprintf("A part of this work has already started, and that part continues regardless of the repair: %s.", f.PartlyContinuing))
	}
	if len(f.HalfDoneSkipped) > 0 {
		notes = append(notes, fmt.Sprintf("The rest of this half-done compensation is skipped, because its start condition no longer holds: %s. %s", f.HalfDoneSkipped, remedy))
	}
	if len(f.HalfDoneWaiting) > 0 {
		notes = append(notes, fmt.Sprintf("The rest of this half-done compensation will be skipped if the work before it succeeds: %s. %s", f.HalfDoneWaiting, remedy))
	}
	if len(f.HeldBranches) > 0 {
		notes = append(notes, fmt.Sprintf("This work will be skipped if the retry succeeds: %s.", f.HeldBranches))
	}
	if len(f.Obsolete) > 0 {
		notes = append(notes, fmt.Sprintf("This work is skipped, because its start condition no longer holds: %s.", f.Obsolete))
	}
	return notes
}

func (f *RetryFindings) omittedStartedText() string {
	return english.Count(f.OmittedStarted, "job") + " whose dependent work has had an attempt or was cancelled"
}

// selectionNotes returns the sentences about which work is retried, and which is not.
func (f *RetryFindings) selectionNotes() (notes []string) {
	if f.InDoubt > 0 {
		notes = append(notes, fmt.Sprintf("%s of these emails %s already, and would then arrive twice: %s.", english.Number(f.InDoubt), errcode.MayHaveBeenDelivered, f.InDoubtJobs))
	}
	if f.MayHaveRun > 0 {
		notes = append(notes, fmt.Sprintf("This repeats %s that may already have taken effect, because a response or a worker was lost. Check the other system first.", english.Count(f.MayHaveRun, "job")))
	}
	if f.Rejections > 0 {
		notes = append(notes, fmt.Sprintf("This asks again for %s that somebody has rejected. To accept a rejection instead, resolve it (give-up).", english.Count(f.Rejections, "approval")))
	}
	if f.Omitted.Total() > 0 {
		note := fmt.Sprintf("The retry omits %s.", &f.Omitted)
		if f.OmitsByDefault {
			note = fmt.Sprintf("The retry omits %s; %s.", &f.Omitted, AdviceForOmitted)
		}
		notes = append(notes, note)
	}
	if f.OmittedStarted > 0 {
		notes = append(notes, fmt.Sprintf("The rerun omits %s. Any unfinished jobs after them will use the old results.", f.omittedStartedText()))
	}
	if f.LeavesItems {
		notes = append(notes, "To keep the rerun inside the item's own batch, so that the work after that batch is not repeated, add the only option (--only).")
	}
	if f.HasBlockingDoubts {
		notes = append(notes, "The omitted emails still count as failures, and can keep the run from continuing: "+AdviceForDoubts+".")
	}
	if len(f.FromCalls) > 0 {
		notes = append(notes, fmt.Sprintf("The restart begins at the call %s.", f.FromCalls))
	}
	if f.HasStoredRows {
		notes = append(notes, "Rows of a list run with their stored values, template and suppression list, even if the files have changed. Only recheck reads the current suppression list.")
	}
	return notes
}

// Notes returns the findings in sentences.
func (f *RetryFindings) Notes() []string {
	notes := slices.Concat(f.selectionNotes(), f.BranchNotes())
	if f.IsPaused {
		notes = append(notes, "A paused run stays paused, so its jobs do not start until you resume it.")
	}
	if len(f.ObsoleteButSelected) > 0 {
		notes = append(notes, fmt.Sprintf("This work runs because you selected it, although its start condition no longer holds: %s.", f.ObsoleteButSelected))
	}
	if f.StoppingJobs > 0 {
		notes = append(notes, fmt.Sprintf("The retry includes %s still stopping. Each restarts once it has stopped, unless it succeeds or is an email that %s.", english.Count(f.StoppingJobs, "job"), errcode.MayHaveBeenDelivered))
	}
	if f.CancelsTakenBack > 0 {
		notes = append(notes, fmt.Sprintf("This reverts the cancellation of %s, so the cancelled work will run.", english.Count(f.CancelsTakenBack, "job")))
	}
	if f.HasUndoingFlow {
		notes = append(notes, "However, a stopping flow that has undo functions still runs them, and then cannot continue. It can only be started over, with the fresh option.")
	}
	if f.ResumedMembers > 0 {
		notes = append(notes, fmt.Sprintf("The batch is back within its failure tolerance, so it also resumes %s that it had stopped.", english.Count(f.ResumedMembers, "member")))
	}
	if f.StoppedMembers > 0 {
		notes = append(notes, fmt.Sprintf("The batch still exceeds its failure tolerance, so it does not resume %s that it has stopped. To resume them, retry its other failures, or count them as succeeded (dismiss).", english.Count(f.StoppedMembers, "member")))
	}
	if f.OvertakenRuns > 0 {
		notes = append(notes, fmt.Sprintf("For %s, a later run of the schedule has succeeded in the meantime. A schedule's last result comes from the run that"+
			" succeeded most recently, so an old result (from stored steps or a dismissal) could overwrite the newer one and make "+
			"the next run repeat work. To avoid that, retry with the fresh option, count the job as succeeded (dismiss) without a result, or give up the run.", english.Count(f.OvertakenRuns, "run")))
	}
	notes = append(notes, f.outOfDateNotes()...)
	notes = append(notes, f.Continuations.Notes()...)
	if f.FlowsWithoutRepeats == 0 {
		return notes
	}
	wayOut := "To execute a call again, restart the flow from that call."
	if f.HandledCall != "" {
		wayOut = fmt.Sprintf("The flow continued after its call %[1]q failed; to execute that call again, restart the flow from it. If the call is"+
			" a batch, you can retry the batch by its path to repeat only its failed jobs.", f.HandledCall)
	}
	return append(notes, fmt.Sprintf("For %s, the retry reuses all stored results and repeats no call, so it only helps if you have fixed the flow's code. %s", english.Count(f.FlowsWithoutRepeats, "flow"), wayOut))
}
