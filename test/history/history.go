package history

import (
	"fmt"
	"strings"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// history is everything that was observed of one run.
type history struct {
	seed uint64
	graph
	steps []step
	// stall says why the run did not settle or succeed. If it is empty, status and results were read after the last step.
	stall   string
	status  *heddle.Status
	results map[int]heddle.Member[int]
}

// step is one move, with everything that followed until the run had settled.
type step struct {
	move
	refusal error
	// conflict is the cause of the refusal, if it is one of those. missing has the names that the engine asks for in Despite.
	conflict conflict
	missing  []string
	// isRepeated is set if the next command repeats this refused one with more names.
	isRepeated     bool
	began, settled time.Time
	events         []event
	after          listing
	// refused has the nodes that actRetryNodes did not retry.
	refused []int
	trial   trial
	// dispatched has the jobs that may have been dispatched when the commands of a race took effect.
	dispatched []int
	// endsPaused is set if the engine reports the settled run as paused.
	endsPaused bool
}

type action string

const (
	actSubmit     action = "submit"
	actReturn     action = "let handlers return"
	actSignal     action = "signal or approve"
	actReject     action = "reject"
	actRunNow     action = "run now"
	actCancel     action = "cancel"
	actRetry      action = "retry"
	actDownstream action = "retry with downstream"
	actRerun      action = "rerun"
	actDismiss    action = "dismiss"
	actGiveUp     action = "give up"
	actPause      action = "pause"
	actResume     action = "resume"
	actMove       action = "move the jobs of the"

	actRetryNodes      action = "retry a list of nodes in the"
	actRetryIDs        action = "bulk retry by IDs in the"
	actRetryFilter     action = "bulk retry by filter in the"
	actStopTrial       action = "stop the trial in the"
	actRecommended     action = "recommended repair of the"
	actBulkRecommended action = "recommended bulk repair of the"

	// actRace sends commands without waiting for the run to settle. Only a race has actCancelFilter.
	actRace         action = "race in the"
	actCancelFilter action = "bulk cancel by filter in"
)

func (a action) isRetry() bool { return a == actRetry || a == actDownstream }

func (a action) isRepair() bool { return a.isRetry() || a == actRerun || a == actDismiss }

func (a action) hasSelection() bool {
	return a == actRetryNodes || a == actRetryIDs || a == actRetryFilter
}

func (a action) isRecommended() bool { return a == actRecommended || a == actBulkRecommended }

// repairsFailures reports whether the action is a retry or dismissal of any form.
func (a action) repairsFailures() bool {
	return a.isRetry() || a == actDismiss || a.hasSelection() || a.isRecommended()
}

// move is a command, or the return of some handlers.
type move struct {
	action action
	target int
	// endings says how the handlers return, by node number.
	endings map[int]eventType
	// selected has the nodes that the command lists, or that match its filter.
	selected        []int
	filter          heddle.JobFilter
	tryFirst        int
	despite         []string
	includesOmitted bool
	// skips turns a dismissal into a skip. only and unstarted are the options of a rerun.
	skips, only, unstarted bool
	// priority is the destination of actMove.
	priority int
	// commands has the commands of a race. Each is sent when the previous one has returned.
	commands []step
}

// isSearch reports whether a repair finds its jobs with a filter. The filter of a dismissal matches only its target.
// The target of a rerun's search is the batch of its filter.
func (m move) isSearch() bool {
	return m.action == actRetryFilter || ((m.action == actDismiss || m.action == actRerun) && m.filter.Kind != "")
}

func (m move) resultOfDismissal() int {
	if m.isSearch() {
		return 0
	}
	return dismissedResult
}

func (m move) startsOperation() bool {
	return m.isSearch() || m.action == actRetryIDs || m.action == actBulkRecommended || m.action == actCancelFilter || m.action == actMove
}

type eventType string

const (
	started   eventType = "starts"
	ranStep   eventType = "runs its step"
	added     eventType = "adds jobs"
	succeeded eventType = "returns success"
	failed    eventType = "returns a permanent error"
	backedOff eventType = "returns a temporary error"
	skipped   eventType = "returns Skip"
)

// event is something that a handler did. The events of a flow's child count as those of the flow.
type event struct {
	typ  eventType
	node int
	at   time.Time
	// attempt numbers the starts in a run. A successful handler returns it as its result.
	attempt int
	key     string
}

// describe returns the graph, and the steps up to the one at index last.
func (h *history) describe(last int) string {
	var out strings.Builder
	h.root.describe(&out, "")
	var before listing
	for i, s := range h.steps[:last+1] {
		fmt.Fprintf(&out, "%2d. ", i)
		s.describeMove(&out, s.after)
		for _, e := range s.events {
			fmt.Fprintf(&out, "; %s %s", s.after.label(e.node), e.typ)
		}
		out.WriteString("\n      ")
		for _, n := range s.after.sorted() {
			if old := before[n.number]; old.state != n.state || !old.finishedAt.Equal(n.finishedAt) {
				fmt.Fprintf(&out, " %s=%s", s.after.label(n.number), n.state)
			}
		}
		out.WriteString("\n")
		before = s.after
	}
	return out.String()
}

func (s step) describeMove(out *strings.Builder, l listing) {
	out.WriteString(string(s.action))
	if s.action != actReturn {
		out.WriteString(" " + l.label(s.target))
	}
	for _, number := range s.selected {
		out.WriteString(", " + l.label(number))
	}
	if s.isSearch() {
		fmt.Fprintf(out, " {search for %v, TryFirst %d}", s.filter.States, s.tryFirst)
	}
	option := func(isSet bool, name string) {
		if isSet {
			out.WriteString(" {" + name + "}")
		}
	}
	option(s.includesOmitted, "IncludeOmitted")
	option(s.skips, "skip")
	option(s.only, "Only")
	option(s.unstarted, "Unstarted")
	if len(s.despite) > 0 {
		fmt.Fprintf(out, " {Despite %v}", s.despite)
	}
	for _, number := range s.trial.tried {
		fmt.Fprintf(out, " [trial of %s: running=%t stopped=%t]", l.label(number), s.trial.isRunning, s.trial.isStopped)
	}
	if s.conflict != "" {
		fmt.Fprintf(out, " (refused: %s %v)", s.conflict, s.missing)
	} else if s.refusal != nil {
		fmt.Fprintf(out, " (%v)", s.refusal)
	}
	for _, command := range s.commands {
		out.WriteString(" [")
		command.describeMove(out, l)
		out.WriteString("]")
	}
}
