package model

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/heddle-io/heddle/internal/text/english"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxRunsInCommand is how many run IDs the command in a note has.
const maxRunsInCommand = 100

// OtherRuns are the runs that a note is about. The zero value is ready for use.
type OtherRuns struct {
	// HidesIDs is set for a caller with a scope, because the runs may be out of its reach.
	HidesIDs bool
	ids      map[uid.Workflow]bool
}

// Add adds runs. It ignores those that were added before.
func (r *OtherRuns) Add(ids ...uid.Workflow) {
	if r.ids == nil && len(ids) > 0 {
		r.ids = map[uid.Workflow]bool{}
	}
	for _, id := range ids {
		r.ids[id] = true
	}
}

// remove removes the runs that other has.
func (r *OtherRuns) remove(other OtherRuns) {
	maps.DeleteFunc(r.ids, func(id uid.Workflow, _ bool) bool { return other.ids[id] })
}

// OmitHandledRuns removes the runs that one of the commands deals with from the warnings of all their plans.
func OmitHandledRuns(plans []*Plan) {
	for _, plan := range plans {
		for _, other := range plans {
			plan.Queued.remove(other.Queued.Cancelled)
			plan.Retry.Continuations.remove(other.Retry.Continuations.Repaired)
		}
	}
}

// command returns the command line that applies a verb to the oldest runs, and whether it has all of them.
func (r *OtherRuns) command(verb string) (line string, isComplete bool) {
	words := []string{"heddle", verb}
	ids := slices.SortedFunc(maps.Keys(r.ids), uid.Compare)
	for _, id := range ids[:min(len(ids), maxRunsInCommand)] {
		words = append(words, id.String())
	}
	return strings.Join(words, " "), len(ids) <= maxRunsInCommand
}

// QueuedRuns are the runs that wait for the unique keys of the runs that a cancellation affects, and the occurrences that wait for their end.
type QueuedRuns struct {
	OtherRuns
	// More is true if the cancellation selects more jobs than were examined.
	More bool
	// Cancelled are the queued runs that a dry run would cancel itself.
	Cancelled OtherRuns
	// Occurrences has the first waiting occurrence of each schedule whose run is cancelled, by the schedule's name.
	Occurrences map[string]time.Time
}

// Notes returns the warnings about the queued work.
func (q *QueuedRuns) Notes() (notes []string) {
	if q.More {
		notes = append(notes, "The selection is too large to check in full for runs that are queued behind its unique keys. Such runs are not cancelled, and start next.")
	}
	if len(q.Occurrences) > 0 {
		var queued Names
		for _, name := range slices.Sorted(maps.Keys(q.Occurrences)) {
			queued.Add(fmt.Sprintf("%q for %s", name, q.Occurrences[name].UTC().Format(time.DateTime+" UTC")))
		}
		notes = append(notes, fmt.Sprintf("A queued occurrence of the run's schedule starts as soon as the run has finished: %s. "+
			"To prevent that, pause the schedule first, or cancel the new run too.", queued))
	}
	if len(q.ids) == 0 {
		return notes
	}
	const repeat = "repeat the cancellation after the cancelled jobs have stopped, and keep the queue paused until then."
	note := fmt.Sprintf("The cancellation does not include %s queued behind unique keys of the selected work. A queued run starts as soon as the holder of its key has finished. ",
		english.Count(len(q.ids), "run"))
	switch line, isComplete := q.command("cancel"); {
	case q.HidesIDs:
		note += "To cancel the queued work too, " + repeat
	case isComplete:
		note += "To cancel the queued work too, ideally before its holder stops: " + line
	default:
		note += fmt.Sprintf("To cancel all of them, %s To cancel the first %d: %s", repeat, maxRunsInCommand, line)
	}
	return append(notes, note)
}

// FailedContinuations are the runs that have failed or were cancelled while they waited for work that is now being repaired.
type FailedContinuations struct {
	OtherRuns
	// More is true if there were too many waits to examine.
	More bool
	// Repaired are the runs that the command repairs itself. The note omits them.
	Repaired OtherRuns
}

func (c *FailedContinuations) notRepaired() OtherRuns {
	left := OtherRuns{ids: maps.Clone(c.ids)}
	left.remove(c.Repaired)
	return left
}

// Notes returns the warning about the continuations, if there is one.
func (c *FailedContinuations) Notes() (notes []string) {
	const search = "search for failed and cancelled jobs with kind:heddle.ended."
	left := c.notRepaired()
	if c.More {
		notes = append(notes, "Too many runs wait for this work (SubmitAfter, Ended) to check them all. A repair does not resume those that have already failed. To find them, "+search)
	}
	if len(left.ids) == 0 {
		return notes
	}
	note := fmt.Sprintf("The repair does not resume %s that waited for this work (SubmitAfter, Ended) and already failed or got cancelled. ", english.Count(len(left.ids), "other run"))
	switch line, isComplete := left.command("retry"); {
	case c.HidesIDs:
		note += "Retry the waiting work afterwards. To find it, " + search
	case isComplete:
		note += "To retry the waiting work afterwards: " + line
	default:
		note += fmt.Sprintf("To find all of them, %s To retry the first %d afterwards: %s", search, maxRunsInCommand, line)
	}
	return append(notes, note)
}
