package model

import (
	"fmt"
	"strings"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/text/english"
)

// maxNamesInSummary is how many calls, nodes or runs a phrase of a summary names.
const maxNamesInSummary = 3

// Extent says how much a retry or rerun would run.
type Extent struct {
	Jobs int64
	// AreFlows is true if all of those jobs are flows.
	AreFlows bool
	// AtLeast is true if more jobs may run.
	AtLeast bool
	// UpTo is true if fewer jobs may run.
	UpTo bool
	// OmitsDependents is true if Jobs has only the selected jobs, although work that depends on them may run too.
	OmitsDependents bool
	// OmitsWaitingWork is true if those dependents include held or stopped jobs.
	OmitsWaitingWork bool
	// Runs are the runs that contain the jobs. They are named only if the user has not chosen them.
	Runs Names
}

func (e Extent) String() string {
	if e.Jobs == 0 && e.AtLeast {
		return "an unknown number of jobs"
	}
	text := english.Count(e.Jobs, "job")
	if e.AreFlows {
		text = english.Count(e.Jobs, "flow")
	}
	switch {
	case e.AtLeast && e.UpTo:
		text = "about " + text
	case e.AtLeast:
		text = "at least " + text
	case e.UpTo:
		text = "up to " + text
	}
	if len(e.Runs) > 0 {
		text += " in " + e.Runs.firstFew()
	}
	if e.OmitsDependents {
		text += ", plus any dependent work"
		if e.OmitsWaitingWork {
			text += ", including the jobs that are on hold or stopped"
		}
	}
	return text
}

// Extent returns how much the retry or rerun of one run would run. cards may be nil; the jobs of large batches are then
// not counted exactly.
func (p *Plan) Extent(cards []*heddlev1.PlannedCard) Extent {
	retried := p.Jobs - p.SkippedAfterSuccess
	if p.Preview == nil {
		return Extent{Jobs: retried, AtLeast: true}
	}
	extent := Extent{AtLeast: p.More || p.Preview.MayGrow, UpTo: p.Preview.MayShrink}
	var flows int64
	for _, job := range p.Preview.Jobs {
		// The failures that the command leaves can trigger their handlers again.
		if job.OnlyAfterFailure && (!extent.UpTo || !job.HasSucceeded) {
			continue
		}
		extent.Jobs++
		if job.IsFlow {
			flows++
		}
	}
	switch {
	case len(p.Preview.Selections) == 0:
	case len(cards) == 0:
		extent.Jobs, extent.AtLeast = max(extent.Jobs, retried), true
	default:
		extent.Jobs = 0
		for _, card := range cards {
			if !card.GetOnlyAfterFailure() || extent.UpTo {
				extent.Jobs += card.GetJobs()
			}
		}
	}
	extent.AreFlows = flows > 0 && flows == extent.Jobs
	extent.AtLeast = extent.AtLeast || flows > 0 && !extent.AreFlows // a flow starts jobs
	return extent
}

// Summary returns the plan of a retry or rerun in short phrases. Notes has the details.
func (p *Plan) Summary(extent Extent) *heddlev1.PlanSummary {
	var omits, risks phrases
	omits.addIf(p.Retry.Omitted.Total() > 0, p.Retry.Omitted.short())
	omits.addIf(p.Retry.OmittedStarted > 0, p.Retry.omittedStartedText())
	omits.addCount(p.Retry.StoppedMembers+p.Retry.NotResumed, "stopped member", "%s")
	omits.addCount(int64(len(p.Retry.Continuations.notRepaired().ids)), "other run", "%s that waited for this work")
	omits.addCount(p.jobsPassedOver(), "job", "%s that cannot be changed")
	p.addRisksOfRepeats(&risks)
	p.Retry.addRisks(&risks)
	p.addOtherRisks(&risks)
	return &heddlev1.PlanSummary{
		Runs: extent.String(), Omits: strings.Join(omits, ", "), Risks: risks, Jobs: extent.Jobs,
		AtLeast: extent.AtLeast || extent.OmitsDependents, UpTo: extent.UpTo,
	}
}

func (p *Plan) jobsPassedOver() (jobs int64) {
	for _, group := range p.passedOver {
		jobs += group.jobs
	}
	return jobs
}

func (p *Plan) addRisksOfRepeats(risks *phrases) {
	risks.addIf(p.MayRepeatJobs, "repeats an unknown number of succeeded jobs")
	risks.addCount(p.RepeatedJobs, "succeeded job", "repeats %s")
	risks.addCount(p.RepeatedCalls, "succeeded call", "repeats %s: "+p.repeatedCalls.firstFew())
	risks.addIf(p.HasUncountedRepeats, "repeats more calls than could be counted")
	risks.addIf(p.AddsJobsAgain || p.ReplacesAdditions, "creates the added jobs again, so their effects can happen twice")
	risks.addCount(p.RepeatedSteps, "stored step", "repeats %s")
	risks.addCount(p.ReceivedAgain, "message", "delivers %s again")
	risks.addCount(p.ForgottenUndos, "flow", "discards the undo functions of %s")
}

func (f *RetryFindings) addRisks(risks *phrases) {
	risks.addCount(f.InDoubt, "email", "resends %s that "+errcode.MayHaveBeenDelivered)
	risks.addCount(f.MayHaveRun, "job", "repeats %s that may already have taken effect")
	risks.addCount(f.Rejections, "rejected approval", "asks again for %s")
	risks.addNames(f.Reactions, "does not revert %s, which started after the failure")
	risks.addNames(merged(f.HalfDoneSkipped, f.HalfDoneWaiting), "can leave the compensation %s half done")
	risks.addNames(merged(f.Continuing, f.PartlyContinuing), "the failure handling in %s continues despite the retry")
	risks.addNames(f.Obsolete, "skips %s, whose start condition no longer holds")
	risks.addNames(f.HeldBranches, "skips %s if the retry succeeds")
	risks.addNames(f.ObsoleteButSelected, "runs %s without its start condition")
	risks.addCount(f.CancelsTakenBack, "cancelled job", "resumes %s")
	risks.addCount(f.ResumedMembers, "member", "resumes %s that the batch had stopped")
	risks.addIf(f.IsPaused, "starts nothing in a paused run until you resume it")
	risks.addIf(f.HasUndoingFlow, "a stopping flow still undoes its work")
	risks.addIf(f.OvertakenRuns > 0, "can overwrite a newer result of the schedule")
	risks.addNames(f.OutOfDate, "leaves %s out of date")
	risks.addNames(f.BehindOutOfDate, "runs %s with out-of-date results")
	risks.addIf(f.KeepsAnswer, "the flow keeps the batch's old result")
	risks.addCount(f.FlowsWithoutRepeats, "flow", "repeats no call of %s, so it helps only after a code fix")
	risks.addIf(f.HasBlockingDoubts, "the omitted emails can keep the run from continuing")
}

func (p *Plan) addOtherRisks(risks *phrases) {
	risks.addCount(p.Resolved, "job", "runs %s that somebody has resolved")
	risks.addCount(p.CancelledRows, "cancelled row", "runs %s")
	risks.addCount(p.UndoneFlows, "flow", "cannot repair %s whose work is already undone")
	risks.addCount(p.UndoingFlows, "flow", "only continues to undo the work of %s")
	risks.addIf(p.IsIncomplete() || p.Retry.MoreOutOfDate || p.Retry.Continuations.More, "too large to check in full, so warnings may be missing")
}

// phrases are the parts of one line of a summary.
type phrases []string

func (p *phrases) addIf(applies bool, phrase string) {
	if applies {
		*p = append(*p, phrase)
	}
}

// addCount puts a count and its noun in place of the first %s. The rest of format may contain users' names.
func (p *phrases) addCount(n int64, noun, format string) {
	p.addIf(n > 0, strings.Replace(format, "%s", english.Count(n, noun), 1))
}

func (p *phrases) addNames(names Names, format string) {
	p.addIf(len(names) > 0, fmt.Sprintf(format, names.firstFew()))
}

// firstFew is a shorter form of String.
func (n Names) firstFew() string {
	if len(n) > maxNamesInSummary {
		return n[:maxNamesInSummary].String() + " and others"
	}
	return n.String()
}

func merged(lists ...Names) (all Names) {
	for _, names := range lists {
		for _, name := range names {
			all.Add(name)
		}
	}
	return all
}
