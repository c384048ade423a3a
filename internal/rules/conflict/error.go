package conflict

import (
	"maps"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/text/shell"
)

// Cause is why a repair is refused. Operations store these numbers.
type Cause int16

// The causes.
const (
	BranchHasRun Cause = iota + 1
	BranchContinues
	TrialNotIsolated
	TooManyAdded
	RestartsStepInDoubt
	RerunBlocked
)

var causeTexts = map[Cause]string{
	BranchHasRun:    "work such as an alert or a refund has started after the failure; name that work with the despite option (--despite), or resolve the failure (give-up)",
	BranchContinues: "work that handles the failure would continue beside the repair; wait until it has finished, or cancel it",
	TrialNotIsolated: "a trial would retry more than its own jobs, because they are in a batch that has failed fast, or in a flow with other failures; " +
		"repeat the retry without the try-first option (--try-first)",
	TooManyAdded: "too many added jobs would have to wait for the repair; let them finish or cancel them, and then repair the failure by its path",
	RestartsStepInDoubt: "the flow would continue, and resend an email that " + errcode.MayHaveBeenDelivered +
		"; dismiss the flow itself, or retry it with the include-omitted option (--include-omitted)",
	RerunBlocked: "the rerun would reach a job that has had an attempt and has not finished, or a cancelled batch; " +
		"wait for that job or cancel it, or narrow the rerun with the unstarted or only option (--unstarted, --only)",
}

// String returns the reason and the remedy, without the names of any jobs.
func (c Cause) String() string { return causeTexts[c] }

// Error is the refusal of a repair.
type Error struct {
	Cause Cause
	// Missing has the names with which the repair would be accepted. It is empty unless the cause is BranchHasRun.
	Missing Names
	text    string
}

func (e *Error) Error() string {
	if e.text == "" {
		return e.Cause.String()
	}
	return e.text
}

// maxNamesOfKind is how many different names of one kind are listed. Beyond that, the kind stands for them. It is large,
// because an alert and a refund may share a kind such as "http".
const maxNamesOfKind = 20

// Names collects the values of the despite option that cover some jobs. The zero value is empty.
type Names struct {
	// byKind has the names of the jobs. The empty name means that the kind itself is needed. Steps have the empty kind.
	byKind map[string][]string
}

func (n *Names) add(kind, name string) {
	if n.byKind == nil {
		n.byKind = map[string][]string{}
	}
	switch names := n.byKind[kind]; {
	case slices.Contains(names, name) || slices.Contains(names, ""):
	case kind != "" && (name == "" || len(names) == maxNamesOfKind):
		n.byKind[kind] = []string{""}
	default:
		n.byKind[kind] = append(names, name)
	}
}

// Merge adds other names.
func (n *Names) Merge(other Names) {
	for kind, names := range other.byKind {
		for _, name := range names {
			n.add(kind, name)
		}
	}
}

// List returns the values in ascending order.
func (n *Names) List() []string {
	values := map[string]bool{}
	for kind, names := range n.byKind {
		for _, name := range names {
			if name == "" {
				name = kind
			}
			values[name] = true
		}
	}
	return slices.Sorted(maps.Keys(values))
}

// Flags returns the command-line flags for some values of the despite option.
func Flags(names []string) string {
	flags := make([]string, len(names))
	for i, name := range names {
		flags[i] = "--despite " + shell.Word(name)
	}
	return strings.Join(flags, " ")
}
