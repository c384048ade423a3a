package model

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/conflict"
	"github.com/heddle-io/heddle/internal/text/english"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// maxNames is how many calls or nodes a note names.
	maxNames = 8
	// maxPassedOverGroups is how many different reasons a plan gives for leaving jobs alone.
	maxPassedOverGroups = 5
)

// Plan describes what a command or an operation would do. In a dry run, the store fills it in instead of doing the
// work.
type Plan struct {
	// Jobs is how many jobs would change.
	Jobs int64
	// More is true if the work was too large to plan in full, so that more jobs may change.
	More bool
	// IsRepair is true for a retry, rerun or dismissal. It needs to be set only if the plan is incomplete.
	IsRepair bool
	// SkippedAfterSuccess counts those of Jobs that are skipped if the work before them succeeds.
	SkippedAfterSuccess int64
	// WhyNoEffect says why the command would change nothing, although it is not refused.
	WhyNoEffect string
	// RecipientWarnings are about the addresses that new arguments give to an email.
	RecipientWarnings []string
	// Preview is nil unless the command is a retry or rerun that could be planned.
	Preview *Preview
	// Dependents is set for a bulk retry.
	Dependents Dependents

	// RepeatedJobs, RepeatedSteps and RepeatedCalls count work that has succeeded and would be done again.
	// The steps are those of handlers; a step of a flow is a call.
	RepeatedJobs, RepeatedSteps, RepeatedCalls int64
	repeatedCalls                              Names
	repeatedKinds                              map[string]int64 // RepeatedJobs by kind, as far as RepeatJobs has counted them
	// KeptSteps and KeptAdditions count the stored steps and the added nodes that a job with other arguments would keep.
	KeptSteps, KeptAdditions int64
	// Resolved counts the jobs that would run again, although a person has resolved them.
	Resolved int64
	// HasUncountedResolved is true if only a sample of a large batch was examined for them.
	HasUncountedResolved bool
	turns                map[int64]map[uid.Workflow]bool // the runs that would be retried in turn, by schedule
	// CancelledRows counts the rows of lists that were cancelled and would run after all.
	CancelledRows int64
	// HasUncountedRepeats is true if flows would forget more calls than the plan could read and count.
	HasUncountedRepeats bool
	// MayRepeatJobs is true if a command that repeats succeeded jobs was too large for the plan to count them.
	MayRepeatJobs bool
	// RestartsFlowBatches is true if flows would start batches again, whose jobs are not included in Jobs.
	RestartsFlowBatches bool
	// ForgottenUndos counts the flows that would forget work for which they have an undo function.
	ForgottenUndos int64
	// ReceivedAgain counts the messages that would return to their mailboxes.
	ReceivedAgain int64
	// UndoneFlows counts the retried flows that have already undone their work.
	UndoneFlows int64
	// UndoingFlows counts the retried flows that would continue to undo their work.
	UndoingFlows int64
	// Retry has what the answer of a retry says too.
	Retry RetryFindings

	// KeepsKeys is true if a retry would repeat jobs under their old idempotency keys.
	KeepsKeys bool
	// AddsJobsAgain is true if repeated jobs would add their jobs again, which then get new idempotency keys.
	AddsJobsAgain bool
	// ReplacesAdditions is true if a rerun would replace jobs that other jobs have added.
	ReplacesAdditions bool
	// ReadersOfZero are the continuations, flows and other runs that can read the result of a job which is dismissed without one.
	ReadersOfZero Names
	// DismissedProducers counts the dismissed jobs that were to fill their batches.
	DismissedProducers int64
	// StillStarting are the continuations that a cancel of a part of their run would not stop.
	StillStarting Names

	// SkippedHeldJobs counts the jobs that a give-up would skip. SkipsUncountedJobs is set instead if the run could not be simulated.
	SkippedHeldJobs    int64
	SkipsUncountedJobs bool
	// JobsOfHeldRuns counts the waiting jobs of the runs whose holds a bulk give-up may end.
	JobsOfHeldRuns int64

	// EndsSleep is true if a sleep would end before its time. StartingEarly are its continuations.
	EndsSleep     bool
	StartingEarly Names

	// StoppingFlows counts the cancelled flows that would run their undo functions before they end.
	StoppingFlows int64
	// WhyCancelIsStuck says why one of those flows is stuck, and so would not end. It is empty if none is.
	WhyCancelIsStuck string
	// SkippedUndos counts the flows whose undo functions force would skip.
	SkippedUndos int64
	// SkippedCleanup counts the cleanup jobs that force would cancel.
	SkippedCleanup int64
	// HasUncountedSkips is true if there were too many jobs to count all that force would skip.
	HasUncountedSkips bool

	// Runs counts the runs that a delete would remove.
	Runs int64
	// OpenMarks counts the open marks that it would remove with them.
	OpenMarks int64
	// StartedRuns has the runs that a cancel or delete would leave alone, although its run has started them.
	StartedRuns *heddlev1.StartedRuns
	// Queued has the runs that a cancel would release, because they wait for the unique keys of its runs.
	Queued QueuedRuns
	// QueueChanges has the jobs that a move would take to another queue.
	QueueChanges QueueChanges
	// NotListening counts the flows that would get a message for which they are not waiting.
	NotListening int64
	// Unchecked counts the jobs of an operation for which there was no time to work out what would happen.
	Unchecked  int64
	passedOver []passedOver
	idleRuns   Names
	// RefusedRuns has the runs that an operation would refuse. MissingDespite has the names that would prevent that.
	RefusedRuns    map[uid.Workflow]bool
	MissingDespite conflict.Names
	// Changed has the jobs that the most recently planned transaction of an operation would change.
	Changed []uid.Job
	// Reached collects the nodes that the transactions planned so far would end or revive. Later transactions would
	// not find them in their present state. If it is nil, nothing is collected.
	Reached map[uid.Job]bool
}

// passedOver counts the jobs that an operation would leave alone for the same kind of reason.
type passedOver struct {
	group   string // identifies the kind of reason
	why     string // the reason for the example
	example uid.Job
	jobs    int64
}

// RepeatCall counts a call that a flow would make again. The caller strips the number from a numbered call's name.
func (p *Plan) RepeatCall(name string) {
	p.RepeatedCalls++
	p.repeatedCalls.Add(strconv.Quote(name))
}

// RepeatJobs counts jobs of one kind that have succeeded, and would run again.
func (p *Plan) RepeatJobs(kind string, jobs int64) {
	if p.repeatedKinds == nil {
		p.repeatedKinds = map[string]int64{}
	}
	p.RepeatedJobs += jobs
	p.repeatedKinds[kind] += jobs
}

// repeatedKindsText lists the kinds of the repeated jobs with their numbers, the most frequent first.
func (p *Plan) repeatedKindsText() string {
	var names Names
	for _, kind := range slices.SortedFunc(maps.Keys(p.repeatedKinds), func(a, b string) int {
		return cmp.Or(cmp.Compare(p.repeatedKinds[b], p.repeatedKinds[a]), cmp.Compare(a, b))
	}) {
		names.Add(english.Number(p.repeatedKinds[kind]) + " " + strconv.Quote(kind))
	}
	return names.String()
}

// RepeatsNote returns the note that counts the succeeded jobs that would run again, or "" if there are none.
func (p *Plan) RepeatsNote() string {
	if p.RepeatedJobs == 0 {
		return ""
	}
	note := english.Count(p.RepeatedJobs, "job") + " that had succeeded would run again"
	if len(p.repeatedKinds) > 0 {
		note += ": " + p.repeatedKindsText()
	}
	return note + "."
}

// RefuseRun adds to RefusedRuns.
func (p *Plan) RefuseRun(run uid.Workflow) {
	if p.RefusedRuns == nil {
		p.RefusedRuns = map[uid.Workflow]bool{}
	}
	p.RefusedRuns[run] = true
}

// AddTurn notes a run that would be retried after the other runs of its schedule.
func (p *Plan) AddTurn(schedule int64, run uid.Workflow) {
	if p.turns == nil {
		p.turns = map[int64]map[uid.Workflow]bool{}
	}
	if p.turns[schedule] == nil {
		p.turns[schedule] = map[uid.Workflow]bool{}
	}
	p.turns[schedule][run] = true
}

// AddIdleRun notes an open run of a schedule, beside which the repair proceeds. wakeTime is zero if that run waits for an event.
func (p *Plan) AddIdleRun(run uid.Workflow, schedule string, wakeTime time.Time) {
	wakes := "waits for an event"
	if !wakeTime.IsZero() {
		wakes = "wakes at " + wakeTime.UTC().Format(time.DateTime+" UTC")
	}
	p.idleRuns.Add(fmt.Sprintf("run %s of %q %s", run, schedule, wakes))
}

// runsInTurn counts the runs that would have to take turns with others of their schedules.
func (p *Plan) runsInTurn() (runs int64) {
	for _, ofSchedule := range p.turns {
		if len(ofSchedule) > 1 {
			runs += int64(len(ofSchedule))
		}
	}
	return runs
}

// StartEarly names a continuation of the sleep that would end. nodes is the size of a batch, and 0 for a job or if it is unknown.
func (p *Plan) StartEarly(name string, nodes int64) {
	if nodes > 0 {
		name += " with about " + english.Count(nodes, "job")
	}
	p.StartingEarly.Add(name)
}

// ReadEarly names a continuation of the sleep that has yet to read a workflow file, so that its size is not known.
func (p *Plan) ReadEarly(name, file string) {
	p.StartingEarly.Add(fmt.Sprintf("%s with one job for each row that %s reads for it", name, cmp.Or(file, "a file")))
}

// TotalRepeats counts the work that has succeeded and would be done again.
func (p *Plan) TotalRepeats() int64 { return p.RepeatedJobs + p.RepeatedSteps + p.RepeatedCalls }

// PassOver notes why an operation would leave a job alone. Reasons of one group share a sentence.
func (p *Plan) PassOver(job uid.Job, group, why string) {
	i := slices.IndexFunc(p.passedOver, func(o passedOver) bool { return o.group == group })
	switch {
	case i >= 0:
		p.passedOver[i].jobs++
	case len(p.passedOver) < maxPassedOverGroups:
		p.passedOver = append(p.passedOver, passedOver{group: group, why: why, example: job, jobs: 1})
	}
}

// IsIncomplete reports whether some of the work was not examined, so that warnings may be missing.
func (p *Plan) IsIncomplete() bool { return p.More || p.Unchecked > 0 }

// Notes returns what people should know before the work starts, in sentences.
func (p *Plan) Notes() []string {
	var notes []string
	noteCount := func(n int64, noun, format string) {
		if n > 0 {
			notes = append(notes, strings.Replace(format, "%s", english.Count(n, noun), 1))
		}
	}
	if p.More {
		notes = append(notes, "This plan is incomplete, because the work is too large to examine in full. More jobs may change than shown, and warnings may be missing.")
	}
	if p.MayRepeatJobs {
		notes = append(notes, "All affected jobs that had succeeded would run again, including those downstream. There are too many jobs to count them.")
	}
	noteCount(p.RepeatedCalls, "call", "%s that had succeeded would be executed again: "+p.repeatedCalls.String()+".")
	if p.HasUncountedRepeats {
		notes = append(notes, "More flow calls may be executed again; there are too many to count.")
	}
	noteCount(p.ForgottenUndos, "flow", `%s would discard the record of work that has an undo function, and would never undo it. An unfinished flow then gets the compensation status "undo skipped".`)
	if p.RepeatedJobs > 0 {
		notes = append(notes, p.RepeatsNote())
	}
	switch getsNewKeys := p.RepeatedCalls > 0 || p.HasUncountedRepeats || p.AddsJobsAgain; {
	case p.KeepsKeys && getsNewKeys:
		notes = append(notes, "Work that a flow or another job starts again gets new idempotency keys, so its effects happen a second time. "+
			"The other jobs keep their idempotency keys, so a service that deduplicates by key will ignore their repeated requests.")
	case p.KeepsKeys:
		notes = append(notes, "Jobs keep their idempotency keys in a retry, so a service that deduplicates by key will ignore the repeated request. To get new keys, rerun the jobs instead.")
	}
	if p.RestartsFlowBatches {
		notes = append(notes, "A restarted flow counts as one job. That does not include the jobs of the batches that the flow would start again.")
	}
	noteCount(p.SkippedAfterSuccess, "job", "This also resets %s in failure branches, which will be skipped if the upstream work succeeds.")
	if p.ReplacesAdditions {
		notes = append(notes, "Jobs that were added by other jobs would be replaced with new ones.")
	}
	noteCount(p.KeptSteps, "stored step", "The job would keep %s from its old arguments. To start over, rerun it with the new arguments.")
	noteCount(p.KeptAdditions, "node", "The job would keep %s that it added to the workflow with its old arguments. To replace those nodes, rerun the job with the new arguments.")
	resolved := "%s that somebody already resolved (gave up, cancelled or marked as dealt with) would run again."
	if p.HasUncountedResolved {
		resolved = "At least " + resolved
	}
	noteCount(p.Resolved, "job", resolved)
	noteCount(p.runsInTurn(), "run", "%s would be repaired one at a time per schedule, oldest first, because their schedules do not allow overlapping runs.")
	if len(p.idleRuns) > 0 {
		notes = append(notes, fmt.Sprintf("Another run of the schedule is unfinished but idle. If it continues before this repair has finished, the two overlap: %s.", p.idleRuns))
	}
	noteCount(p.CancelledRows, "cancelled row", "%s would run after all. To exclude a row permanently, leave it out before you retry.")
	noteCount(p.RepeatedSteps, "stored step", "%s would run again.")
	noteCount(p.ReceivedAgain, "message", "%s would be received again.")
	noteCount(p.UndoneFlows, "flow", "%s would finish with the same outcome as before, because compensation has already undone the work. To start over, retry with the fresh option.")
	noteCount(p.UndoingFlows, "flow", "%s would resume compensation (the undo functions), and then finish without succeeding.")
	notes = append(notes, p.Retry.Notes()...)
	noteCount(p.DismissedProducers, "producer", "A producer is a job that fills a batch. %s would not add the jobs that are still missing, so the batch could succeed without them. To add those jobs, retry instead of dismissing.")
	if len(p.ReadersOfZero) > 0 {
		notes = append(notes, fmt.Sprintf("Downstream work that has not run would continue, unless another failure blocks it. "+
			"If they run, these jobs would get no result: %s. "+
			`To provide a result, use "heddle dismiss --result" for a single job.`, p.ReadersOfZero))
	}
	noteCount(p.SkippedHeldJobs, "job", "%s that waited for a repair would be skipped.")
	noteCount(p.JobsOfHeldRuns, "job", "Up to %s that waited for a repair would be skipped, unless other failures keep their run on hold.")
	if p.SkipsUncountedJobs {
		notes = append(notes, "All jobs that need this work to succeed would be skipped.")
	}
	if len(p.StillStarting) > 0 {
		notes = append(notes, fmt.Sprintf("These downstream jobs do not need this work to succeed, so they would still start: %s. To stop them too, cancel them first, or cancel the whole run.", p.StillStarting))
	}
	notes = append(notes, p.Queued.Notes()...)
	if p.EndsSleep {
		notes = append(notes, fmt.Sprintf("The sleep would end early, so the following work could start at once: %s.", cmp.Or(p.StartingEarly.String(), "the work that depends on the sleep's batch or run")))
	}
	noteCount(p.SkippedUndos, "flow", `Force skips the undo functions of %s, so work such as a payment is not reverted. The compensation status becomes "undo skipped".`)
	noteCount(p.SkippedCleanup, "job", "Force-cancelling also cancels %s that would clean up or undo work.")
	if p.HasUncountedSkips {
		notes = append(notes, "Force-cancelling skips all cleanup jobs and all undo functions. The selection is too large to count how many would be skipped.")
	}
	noteCount(p.StoppingFlows, "flow", "%s would end only after running the undo functions.")
	if p.WhyCancelIsStuck != "" {
		notes = append(notes, "A stuck flow would not end: "+p.WhyCancelIsStuck+".")
	}
	if p.Runs > 1 {
		noteCount(p.Runs, "run", "This removes all %s of the flow.")
	}
	noteCount(p.OpenMarks, "flow", "This removes %s with incomplete compensation, whose work might still need to be undone.")
	noteCount(p.NotListening, "flow", "In %s, the message would stay unread for now, because the flow is not currently waiting for this signal.")
	for _, o := range p.passedOver {
		if o.jobs == 1 {
			notes = append(notes, fmt.Sprintf("Job %s would be left unchanged: %s.", o.example, o.why))
		} else {
			notes = append(notes, fmt.Sprintf("%s jobs would be left unchanged, such as %s: %s.", english.Number(o.jobs), o.example, o.why))
		}
	}
	noteCount(p.Unchecked, "job", "This plan is incomplete, because it timed out before checking %s. Fewer jobs may change than shown, and warnings may be missing.")
	if p.IsRepair && p.IsIncomplete() {
		notes = append(notes, "These risks were not checked in full: cancelled work may resume, and results may become out of date. "+
			"The repair itself is still refused if a failure branch, such as a refund, has run.")
	}
	return notes
}

// Names are the first few distinct names for a note.
type Names []string

// Add adds a name, unless it is there already or enough are.
func (n *Names) Add(name string) {
	if !n.IsFull() && !slices.Contains(*n, name) {
		*n = append(*n, name)
	}
}

// IsFull reports whether Add ignores further names.
func (n Names) IsFull() bool { return len(n) > maxNames }

// String returns the names with commas between them.
func (n Names) String() string { return n.upTo(maxNames) }

func (n Names) upTo(limit int) string {
	if len(n) > limit {
		return strings.Join(n[:limit], ", ") + ", and others"
	}
	return strings.Join(n, ", ")
}

// Reason returns only the explanation from the text of an ErrRefused or ErrNotFound, without the name of the command
// before it. Of any other error it returns the whole text.
func Reason(refusal error) string {
	text := refusal.Error()
	for _, sentinel := range []error{ErrRefused, ErrNotFound} {
		_, reason, found := strings.Cut(text, sentinel.Error()+": ")
		if found && errors.Is(refusal, sentinel) {
			return reason
		}
	}
	return text
}
