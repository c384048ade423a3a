package history

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

const (
	// shortTimer is the duration of the timers that elapse within one step.
	shortTimer = 300 * time.Millisecond
	// longTimer is the duration of the timers and backoffs that only a command ends.
	longTimer = 24 * time.Hour
)

type nodeType string

const (
	typeJob      nodeType = "job"
	typeFlow     nodeType = "flow"
	typeBatch    nodeType = "batch"
	typeSleep    nodeType = "sleep"
	typeSignal   nodeType = "signal"
	typeApproval nodeType = "approval"
)

// addMode says how and when a handler adds jobs.
type addMode string

const (
	addWithThen addMode = "Then"
	addAtStart  addMode = "AddNow at its start"
	addAtEnd    addMode = "AddNow at its end"
)

// spec describes a node as its author wrote it. Names are unique in a workflow, and the root's name is empty.
type spec struct {
	name    string
	typ     nodeType
	batch   *spec
	adder   *spec // the job that adds the node, or nil
	edges   []edge
	quorum  int           // how many of the edges must be satisfied
	timer   time.Duration // the Delay of a job, or the duration of a sleep
	cleanup bool
	hold    bool

	// isInDoubt is set if the permanent errors of the handler say that an email may have been delivered.
	isInDoubt bool

	// isFragile is set if the graph is built around the node's failure. isAftermath is set for the work that follows it.
	isFragile, isAftermath bool

	producer  bool
	hasStep   bool
	addMode   addMode
	additions []*spec

	members     []*spec
	tolerance   int
	concurrency int
	failFast    bool
}

type edge struct {
	parent *spec
	on     heddle.Outcome
}

// isWork reports whether a worker runs the node.
func (s *spec) isWork() bool { return s.typ == typeJob || s.typ == typeFlow }

func (s *spec) isBatch() bool { return s.typ == typeBatch }

func (s *spec) isWait() bool { return !s.isWork() && !s.isBatch() }

// contains reports whether other is s, or is inside s at any depth.
func (s *spec) contains(other *spec) bool {
	return other != nil && (other == s || s.contains(other.batch))
}

func (s *spec) path() string {
	if s.batch == nil {
		return ""
	}
	return strings.TrimPrefix(s.batch.path()+"/"+s.name, "/")
}

// describe writes one line for the node, and one for each of its members and additions.
func (s *spec) describe(out *strings.Builder, indent string) {
	fmt.Fprintf(out, "%s%s %s", indent, s.typ, cmp.Or(s.name, "run"))
	option := func(isSet bool, words ...any) {
		if isSet {
			out.WriteString(", " + fmt.Sprint(words...))
		}
	}
	for _, e := range s.edges {
		option(true, "after ", e.parent.name, " ", e.on)
	}
	option(s.quorum < len(s.edges), "needs ", s.quorum)
	option(s.timer > 0, "timer ", s.timer)
	option(s.cleanup, "Cleanup")
	option(s.hold, "HoldOnFailure")
	option(s.producer, "producer")
	option(s.isInDoubt, "fails in doubt")
	option(s.hasStep, "has a step")
	option(s.tolerance > 0, "Tolerance ", s.tolerance)
	option(s.concurrency > 0, "Concurrency ", s.concurrency)
	option(s.failFast, "FailFast")
	option(s.addMode != "", "adds with ", s.addMode)
	out.WriteString("\n")
	for _, member := range s.members {
		member.describe(out, indent+"    ")
	}
	for _, added := range s.additions {
		added.describe(out, indent+"  + ")
	}
}
