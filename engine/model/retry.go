package model

import (
	"strings"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/text/english"
	"github.com/heddle-io/heddle/internal/uid"
)

// Retry is a request to run failed or cancelled work of one run again. Commands and bulk operations both translate
// their requests to it.
type Retry struct {
	// Nodes are the jobs and batches to retry. If it is empty, the whole run is retried.
	Nodes []dag.ID
	// RequestID, unless it is zero, makes a duplicate of a command that has taken effect change nothing.
	RequestID uid.Workflow
	// Downstream also repeats the jobs that ran after the retried ones.
	Downstream bool
	// Fresh makes the retried jobs discard their steps, and flows their calls.
	Fresh bool
	// Args replace the arguments of the only node, unless they are empty.
	Args []byte
	// From restarts flows from one of their calls, unless it is nil.
	From *Rewind
	// Cancel has jobs that are cancelled instead of retried.
	Cancel []dag.ID

	// IncludeOmitted also retries the emails that may have been delivered, and the jobs that a person has resolved.
	// Otherwise, they are omitted unless the request names them, or starts over with Fresh or From.
	IncludeOmitted bool
	// SkipInDoubt omits those emails, and SkipResolved those jobs, even if the request names them.
	SkipInDoubt, SkipResolved bool
	// Recommended limits the retry to the recommended repair. It implies SkipInDoubt and SkipResolved.
	Recommended bool
	Despite     Despite

	// Selection is that of the bulk operation that has found Nodes. It is nil for a command.
	Selection *heddlev1.Selection
}

// Despite is the work in failure branches that does not prevent a retry or dismissal.
type Despite struct {
	// Names are those of jobs, kinds or batches.
	Names []string
	// Caller is the job whose handler asks for the repair. It is zero if there is none.
	Caller uid.Job
}

// Dismissal is a request to count a job as succeeded.
type Dismissal struct {
	Node dag.ID
	// Inside, unless it is empty, names something in Node that has no path of its own: the step of a flow that has this
	// name, or the job of a Map that has this number.
	Inside string
	// Result may be nil.
	Result  []byte
	Despite Despite
	// Skip makes the job count as skipped instead of succeeded. Node may then be a batch, which selects its failed jobs.
	Skip bool
}

// Rerun is the request to repeat jobs or batches of one run.
type Rerun struct {
	// Nodes has at least one node. Node 0 is the workflow.
	Nodes []dag.ID
	// Args, unless they are empty, replace the arguments of the first node.
	Args []byte
	// Only and Unstarted are as in dag.Event.
	Only, Unstarted bool
	// RequestID is as in Retry.
	RequestID uid.Workflow
}

// Rewind asks a flow to forget a call and all later ones, and to run again.
type Rewind struct {
	// Call is the name of the first call to forget.
	Call string
	// Last selects the last call with that name, ignoring the number at its end, instead of the first exact match.
	Last bool
	// EvenOpen allows the rewind of a flow that has not ended.
	EvenOpen bool
}

// NamesJobsOrBatch reports whether a selection identifies its jobs or their batch, instead of only searching for them.
func NamesJobsOrBatch(selection *heddlev1.Selection) bool {
	filter := selection.GetFilter()
	return len(selection.GetIds()) > 0 || strings.Contains(filter.GetId(), "/") || filter.GetBatch() > 0
}

// SearchedStates returns the states that a selection searches for. isSearch is false if it names its jobs instead, or is nil.
func SearchedStates(selection *heddlev1.Selection) (states []heddlev1.State, isSearch bool) {
	if len(selection.GetIds()) > 0 {
		return selection.GetFoundInStates(), len(selection.GetFoundInStates()) > 0
	}
	filter := selection.GetFilter()
	return filter.GetStates(), selection != nil && !strings.Contains(filter.GetId(), "/")
}

// Omission is a reason for which a retry omits a job.
type Omission uint8

// The reasons, in the order in which a note lists them.
const (
	NotOmitted Omission = iota
	OmittedInDoubt
	OmittedResolved
	OmittedTolerated
	OmittedHandled
	OmittedUndone
	OmittedCancelled
	OmittedBehindFailure
	OmittedBeingSkipped
	numOmissions
)

// omissionTexts has the noun and the rest of the description for each reason. A summary omits the advice.
var omissionTexts = [numOmissions]struct{ noun, rest, advice string }{
	OmittedInDoubt:       {"email", " that " + errcode.MayHaveBeenDelivered, ""},
	OmittedResolved:      {"job", " that somebody has resolved", ""},
	OmittedTolerated:     {"tolerated failure", "", ""},
	OmittedHandled:       {"failure", " that a flow has handled or may still handle", ""},
	OmittedUndone:        {"flow", " whose compensation is over", " (such a flow can only start over)"},
	OmittedCancelled:     {"job", " of cancelled work", ""},
	OmittedBehindFailure: {"job", " downstream of a failure that is not selected", " (repair that failure first, or the whole run)"},
	OmittedBeingSkipped:  {"job", " in a batch that is still being skipped", " (retry when that batch has finished)"},
}

// Describe returns the description of so many jobs that are omitted for this reason.
func (o Omission) Describe(jobs int64) string {
	return o.describeBriefly(jobs) + omissionTexts[o].advice
}

func (o Omission) describeBriefly(jobs int64) string {
	return english.Count(jobs, omissionTexts[o].noun) + omissionTexts[o].rest
}

// AdviceForDoubts says how a run gets past omitted emails that may have been delivered.
const AdviceForDoubts = "look them up in your mail server's log, count those that were delivered as succeeded (dismiss), and retry the others explicitly"

// AdviceForOmitted says how to retry the jobs that are omitted by default.
const AdviceForOmitted = "to retry such jobs anyway, name them by their own paths, or add the include-omitted option (--include-omitted)"

// Omissions counts the omitted jobs by reason.
type Omissions [numOmissions]int64

// Total returns the number of omitted jobs.
func (o *Omissions) Total() (jobs int64) {
	for _, count := range o {
		jobs += count
	}
	return jobs
}

// String lists the reasons with their counts.
func (o *Omissions) String() string { return o.list(Omission.Describe) }

// short is like String, without advice.
func (o *Omissions) short() string { return o.list(Omission.describeBriefly) }

func (o *Omissions) list(describe func(Omission, int64) string) string {
	var parts []string
	for reason, count := range o {
		if count > 0 {
			parts = append(parts, describe(Omission(reason), count))
		}
	}
	return strings.Join(parts, ", ")
}
