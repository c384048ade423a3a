package model

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/heddle-io/heddle/internal/uid"
)

// A plan names so many calls, and so many reasons for which jobs are passed over.
const (
	callsNamed   = 8
	reasonsNamed = 5
)

// Plan is what a command or an operation would do. The store fills it in, in place of doing the work.
type Plan struct {
	// Jobs is how many jobs would change. If More is true, the work was too large to plan, and there are at least so many.
	Jobs int64
	More bool
	// Futile says why the command would change nothing, although it is not refused.
	Futile string

	// RepeatedJobs, RepeatedSteps and RepeatedCalls count work that has succeeded and would be done again.
	// The steps are those of handlers; a step of a flow is a call.
	RepeatedJobs, RepeatedSteps, RepeatedCalls int64
	callNames                                  []string
	// CancelledRows counts the rows of lists that were cancelled and would run after all.
	CancelledRows int64
	// RepeatsUnseen is true if flows would forget more calls than were read.
	RepeatsUnseen bool
	// ForgottenUndos counts the flows that would forget work for which they have an undo function.
	ForgottenUndos int64
	// ReceivedAgain counts the messages that would return to their mailboxes.
	ReceivedAgain int64
	// Undone counts the retried flows that have undone their work, and Undoing those that would go on with that.
	Undone, Undoing int64

	// Stopping counts the cancelled flows that would run their undo functions first. CancelWaits says why one of them cannot.
	Stopping    int64
	CancelWaits string
	// SkippedUndos counts the flows whose undo functions force would skip, and SkippedCleanup the jobs that it would not spare.
	// If SkipsUnseen is true, there may be more of both.
	SkippedUndos, SkippedCleanup int64
	SkipsUnseen                  bool

	// Runs counts the runs that a delete would remove, and OpenMarks their marks that are a problem.
	Runs, OpenMarks int64
	// NotListening counts the flows that would get a message for which they are not waiting.
	NotListening int64
	// Unchecked counts the jobs of an operation about which the rules were not asked.
	Unchecked int64
	passed    []passedOver
	// Changed are the jobs of an operation's latest step that would change. Reached, unless it is nil, gathers the nodes
	// that its steps would end or bring back, and which later steps would therefore not find as they are.
	Changed []uid.Job
	Reached map[uid.Job]bool
}

// passedOver are the jobs that an operation would leave alone for one reason.
type passedOver struct {
	group, why string
	example    uid.Job
	jobs       int64
}

type planKey struct{}

// WithPlan returns a context under which the store changes nothing, and describes commands in p.
func WithPlan(ctx context.Context, p *Plan) context.Context {
	return context.WithValue(ctx, planKey{}, p)
}

// PlanOf returns the plan of a context, or nil if commands are to be carried out.
func PlanOf(ctx context.Context) *Plan {
	p, _ := ctx.Value(planKey{}).(*Plan)
	return p
}

// RepeatCall counts a call that a flow would make again. The name is without its number.
func (p *Plan) RepeatCall(name string) {
	p.RepeatedCalls++
	if len(p.callNames) <= callsNamed && !slices.Contains(p.callNames, name) {
		p.callNames = append(p.callNames, name)
	}
}

// Repeats counts the work that has succeeded and would be done again.
func (p *Plan) Repeats() int64 { return p.RepeatedJobs + p.RepeatedSteps + p.RepeatedCalls }

// PassOver notes why an operation would leave a job alone. Reasons of one group share a sentence.
func (p *Plan) PassOver(job uid.Job, group, why string) {
	i := slices.IndexFunc(p.passed, func(o passedOver) bool { return o.group == group })
	switch {
	case i >= 0:
		p.passed[i].jobs++
	case len(p.passed) < reasonsNamed:
		p.passed = append(p.passed, passedOver{group: group, why: why, example: job, jobs: 1})
	}
}

// Notes returns what people should know before the work starts, in sentences.
func (p *Plan) Notes() []string {
	var notes []string
	note := func(n int64, noun, format string) {
		if n == 1 {
			notes = append(notes, strings.Replace(format, "%s", "1 "+noun, 1))
		} else if n > 1 {
			notes = append(notes, strings.Replace(format, "%s", withCommas(n)+" "+noun+"s", 1))
		}
	}
	note(p.RepeatedCalls, "call", "%s that had succeeded would be made again: "+p.namesOfCalls()+".")
	if p.RepeatsUnseen {
		notes = append(notes, "More calls may be made again; there are too many to count.")
	}
	note(p.ForgottenUndos, "flow", `%s would forget work that has an undo function, and would never undo it. In an open flow, that leaves the mark "undo skipped".`)
	note(p.RepeatedJobs, "job", "%s that had succeeded would run again.")
	note(p.CancelledRows, "cancelled row", "%s would run after all. To take somebody out for good, use heddle leave-out first.")
	note(p.RepeatedSteps, "stored step", "%s would run again.")
	note(p.ReceivedAgain, "message", "%s would be received again.")
	note(p.Undone, "flow", "%s would only end as before, because the work has been undone. To start over, retry with fresh.")
	note(p.Undoing, "flow", "%s would go on undoing the work, and then end without success.")
	note(p.SkippedUndos, "flow", `Force skips the undo functions of %s, so work such as a payment is not taken back. That leaves the mark "undo skipped".`)
	note(p.SkippedCleanup, "job", "Force also cancels %s that would clean up or undo work.")
	if p.SkipsUnseen {
		notes = append(notes, "Force skips all cleanup jobs and the undo functions of all flows; there are too many jobs to count those.")
	}
	note(p.Stopping, "flow", "%s would end only after running the undo functions.")
	if p.CancelWaits != "" {
		notes = append(notes, "A stuck flow would not end: "+p.CancelWaits+".")
	}
	if p.Runs > 1 {
		note(p.Runs, "run", "This removes all %s of the flow.")
	}
	note(p.OpenMarks, "flow", "This removes %s with an open mark, which may have left work behind.")
	note(p.NotListening, "flow", "The message would stay unread for now in %s that would not wake for this signal.")
	for _, o := range p.passed {
		if o.jobs == 1 {
			notes = append(notes, fmt.Sprintf("Job %s would be left alone: %s.", o.example, o.why))
		} else {
			notes = append(notes, fmt.Sprintf("%s jobs would be left alone, such as %s: %s.", withCommas(o.jobs), o.example, o.why))
		}
	}
	note(p.Unchecked, "job", "There was no time to check %s, so fewer may change, and these notes may be incomplete.")
	return notes
}

// withCommas writes a count as 1,500.
func withCommas(n int64) string {
	if n < 1000 {
		return strconv.FormatInt(n, 10)
	}
	return fmt.Sprintf("%s,%03d", withCommas(n/1000), n%1000)
}

func (p *Plan) namesOfCalls() string {
	var names []string
	for _, name := range p.callNames[:min(len(p.callNames), callsNamed)] {
		names = append(names, strconv.Quote(name))
	}
	if len(p.callNames) > callsNamed {
		names = append(names, "and others")
	}
	return strings.Join(names, ", ")
}

// Reason returns the text of a refusal without what says which command was refused.
func Reason(refusal error) string {
	text := refusal.Error()
	for _, word := range []error{ErrRefused, ErrNotFound} {
		if _, reason, found := strings.Cut(text, word.Error()+": "); found && errors.Is(refusal, word) {
			return reason
		}
	}
	return text
}
