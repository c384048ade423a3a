package round

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/bounds"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/textcut"
)

// Call is a stored or new call of a round.
type Call struct {
	*heddlev1.Call
	r *Round
	// own: the message is a copy that the round may change. dirty: it goes with the next write.
	own, dirty bool
	reached    bool // the function has made the call in this round
	answered   bool // and has read its answer
	adding     bool // its node goes with the next write
	// unmade: the flow was halted before the call could be stored. Whoever asks for its answer stops.
	unmade  bool
	guessed bool // a preview has made up its answer
}

// edit returns the message, to change it. The change is stored with the next write.
func (c *Call) edit() *heddlev1.Call {
	if !c.own {
		c.Call, c.own = proto.CloneOf(c.Call), true
	}
	if !c.dirty {
		c.dirty, c.r.out.calls = true, append(c.r.out.calls, c)
	}
	return c.Call
}

// Running reports whether the call has a node that has not ended.
func (c *Call) Running() bool { return c.GetOutcome() == 0 && (c.GetNode() != 0 || c.adding) }

func (c *Call) failed() bool {
	return c.GetOutcome() != 0 && c.GetOutcome() != heddlev1.Outcome_OUTCOME_SUCCEEDED
}

// forgiven reports whether the call has failed in the worker, and somebody has retried the flow since.
func (c *Call) forgiven() bool { return c.GetLife() < c.r.state.GetLife() && !c.GetUsed() }

// longestName leaves room for the number of a repeated name.
const longestName = bounds.Text - len("#20000")

// number returns the name of the next call that the function makes under a name.
func (r *Round) number(name string) string {
	name = shortened(name)
	r.counts[name]++
	if n := r.counts[name]; n > 1 {
		return name + "#" + strconv.Itoa(n)
	}
	return name
}

// shortened cuts a name that would leave no room for its number.
func shortened(name string) string {
	return textcut.Prefix(name, longestName)
}

// withoutNumber returns "pay" for "pay#2", and reports whether the name had a number.
func withoutNumber(name string) (plain string, numbered bool) {
	plain, numbered = strings.CutSuffix(strings.TrimRight(name, "0123456789"), "#")
	if !numbered || len(plain)+1 == len(name) {
		return name, false
	}
	return plain, true
}

// words name the types of calls for people.
var words = map[heddlev1.CallType]string{
	heddlev1.CallType_CALL_TYPE_CHILD: "a job", heddlev1.CallType_CALL_TYPE_MAP: "a Map", heddlev1.CallType_CALL_TYPE_BATCH: "a Batch",
	heddlev1.CallType_CALL_TYPE_APPROVAL: "an approval", heddlev1.CallType_CALL_TYPE_STEP: "a step", heddlev1.CallType_CALL_TYPE_SLEEP: "a sleep",
	heddlev1.CallType_CALL_TYPE_RECEIVE: "a Receive", heddlev1.CallType_CALL_TYPE_FIRST: "a First", heddlev1.CallType_CALL_TYPE_UNDO: "the start of the undoing",
	heddlev1.CallType_CALL_TYPE_SINCE: "a Since",
}

func describe(t heddlev1.CallType, kind string) string {
	if kind == "" {
		return words[t]
	}
	return fmt.Sprintf("%s of %q", words[t], kind)
}

// CallKey is how a call is found.
type CallKey struct {
	Name string
	// IsExact: the name is not numbered, and may be used once.
	IsExact bool
	Type    heddlev1.CallType
	Kind    string
}

// find gives a call its name, and returns what is stored under that, or nil.
func (r *Round) find(n CallKey) (name string, stored *Call) {
	r.enter()
	name = n.Name
	switch {
	case name == "":
		r.ExitStuck("%s has no name; later rounds find its answer by the name", words[n.Type])
	case len(name) > bounds.Text || !utf8.ValidString(name) || strings.ContainsRune(name, 0):
		r.ExitStuck("the name %.220q of %s must be UTF-8 without zero bytes, and have at most %d bytes", name, words[n.Type], bounds.Text)
	case flow.HasNode(n.Type) && strings.Contains(name, "/"):
		r.ExitStuck(`the name %q of %s must not contain "/", because it is part of a path`, name, words[n.Type])
	case n.IsExact:
	case r.undoing && flow.UndosHaveOwnAnswers.Applies():
		name = r.numberInUndo(name)
	default:
		name = r.number(name)
	}
	c := r.byName[name]
	switch {
	case c == nil:
		return name, nil
	case c.GetUndo() && !r.undoing && flow.UndosHaveOwnAnswers.Applies():
		return name, nil // the function is halted, so it makes no call of that name
	case !c.GetUndo() && r.undoing && flow.UndosHaveOwnAnswers.Applies():
		r.ExitStuck("an undo function has used the name %q, which a call of the flow's function has; give each call a name of its own, or none", name)
	case c.GetType() != n.Type || c.GetKind() != n.Kind:
		r.ExitStuck("the call %q is stored as %s, but is now %s; give one of them another name", name, describe(c.GetType(), c.GetKind()), describe(n.Type, n.Kind))
	case c.reached:
		r.ExitStuck("the flow has used the name %q twice; give each call a name of its own, or none", name)
	}
	c.reached, r.read = true, r.read[:0]
	if c.GetUndo() {
		r.unreachedUndoCalls--
	}
	r.at.reach(c)
	r.noteArgs(c)
	r.caughtUp()
	return name, c
}

// caughtUp counts something that an earlier round has done before.
func (r *Round) caughtUp() {
	r.old--
	if r.old == 0 {
		r.live.Store(true)
	}
}

// room ends the function if the flow may make no more calls.
func (r *Round) room() {
	calls, bytes := flow.Calls, flow.Bytes
	if r.undoing {
		calls, bytes = 2*calls, 2*bytes
	}
	switch {
	case len(r.calls) >= calls:
		r.ExitTooLarge("the flow has made %d calls, and more are not allowed; return Again after some hundred turns of a loop, and use Map or Batch for many jobs", calls)
	case r.bytes > bytes:
		r.ExitTooLarge("the arguments and answers of the flow's calls have more than %d MiB; return Again earlier, or keep large values elsewhere and pass a key", bytes>>20)
	}
}

// ExitTooLarge ends the function as if it had returned this error. It does not return.
func (r *Round) ExitTooLarge(format string, args ...any) {
	r.leave(&exit{how: returned, err: fmt.Errorf(format, args...)})
}

// add makes a new call.
func (r *Round) add(name string, t heddlev1.CallType) *Call {
	c := &Call{r: r, own: true, reached: true, Call: &heddlev1.Call{
		Place: int32(len(r.calls)), Name: name, Type: t, AtUs: r.clock, Undo: r.undoing, Life: r.state.GetLife(), After: r.read,
	}}
	if len(r.calls) == 0 {
		c.FlowBeganUs = r.began
	}
	r.calls, r.read = append(r.calls, c), nil
	if t != heddlev1.CallType_CALL_TYPE_UNDO {
		r.byName[name] = c
	}
	c.edit()
	r.note(c, func(n *heddlev1.CallNotes) { n.Late = !r.undoing && r.at.isBehind() })
	if c.isLate() && r.preview != nil {
		r.preview.foundLate(c)
	}
	r.at.reach(c)
	r.noteArgs(c)
	r.goOn()
	return c
}

// make is add for the function: it stops there if the flow may make no new calls.
func (r *Round) make(name string, n CallKey) *Call {
	r.room()
	r.admit(name)
	c := r.add(name, n.Type)
	c.Kind = n.Kind
	return c
}

// goOn is called before the flow does anything new.
func (r *Round) goOn() {
	r.useFailures()
	r.live.Store(true)
}

// useFailures marks the failures that the function has read. What follows may rest on them, so no retry may take them back.
func (r *Round) useFailures() {
	for _, c := range r.failures {
		c.edit().Used = true
	}
	r.failures = r.failures[:0]
}

// answer notes that the function reads the answer of a call that has ended.
func (r *Round) answer(c *Call) {
	// Work that a release has added ran today, but the lines below it ran long ago. A wait always moves the
	// clock, or a loop could spin on one that stands still.
	if !c.isLate() || !flow.IsWork(c.GetType()) || !flow.LateWorkKeepsTheClock.Applies() {
		r.now = max(r.now, c.GetEndedUs())
	}
	if c.answered {
		return
	}
	c.answered, r.read = true, append(r.read, c.GetPlace())
	r.bytes += len(c.GetResult()) + len(c.GetError())
	for _, m := range c.GetMembers() {
		r.bytes += len(m.GetResult())
	}
	if c.failed() && !c.GetUsed() {
		r.failures = append(r.failures, c)
	}
	if c.GetAwaited() {
		r.caughtUp()
	}
}

// ChildSpec is a call of one job, flow or approval.
type ChildSpec struct {
	CallKey
	Args []byte
	// Difference says how stored arguments differ from Args, or returns "" if they mean the same. It may be nil.
	Difference func(stored []byte) string
	// BuildNode makes the graph of the one node. cleanup: an undo function makes the call.
	BuildNode func(name string, cleanup bool) (*heddlev1.Graph, error)
}

// differenceFrom says how the arguments of a stored call differ, or returns "".
func (ch *ChildSpec) differenceFrom(c *Call) string {
	if ch.Difference == nil || string(c.GetArgs()) == string(ch.Args) {
		return ""
	}
	return ch.Difference(c.GetArgs())
}

// Start makes a call with a node, and never waits: a cancel must not stop the function above the
// Undo that belongs to the call.
func (r *Round) Start(ch ChildSpec) *Call {
	name, c := r.find(ch.CallKey)
	r.bytes += len(ch.Args)
	if c != nil && ch.IsExact {
		return c
	}
	if c != nil {
		if difference := ch.differenceFrom(c); difference != "" {
			r.ExitStuck("the call %q was started with other arguments than it has now: %s; restore the old code, take clocks and random numbers from a step, and sort the keys of a map", name, difference)
		}
		return c
	}
	r.room()
	if r.halted() {
		return r.unmade(name)
	}
	if len(ch.Args) > r.MaxBodyBytes() {
		r.ExitTooLarge("the call %q has %d bytes of arguments, but at most %d are allowed; keep them elsewhere and pass a key", name, len(ch.Args), r.MaxBodyBytes())
	}
	r.checkRenamed(name, &ch)
	graph, err := ch.BuildNode(name, r.undoing)
	if err != nil {
		r.ExitStuck("the call %q: %v", name, err)
	}
	c = r.make(name, ch.CallKey)
	r.addNodes(c, &heddlev1.CallNodes{Graph: graph})
	if r.out.bytes >= writeBytes {
		r.leaveIf(r.write())
	}
	return c
}

func (r *Round) unmade(name string) *Call {
	return &Call{r: r, Call: &heddlev1.Call{Name: name, Place: -1}, unmade: true}
}

// checkRenamed fails the attempt if a new child looks like a stored one that has got another name.
func (r *Round) checkRenamed(name string, ch *ChildSpec) {
	if r.old <= 0 || ch.Difference == nil {
		return
	}
	for _, c := range r.calls {
		if !c.reached && c.GetUndo() == r.undoing && c.GetType() == ch.Type && c.GetKind() == ch.Kind && ch.differenceFrom(c) == "" {
			r.ExitStuck("the new call %q has the kind and the arguments of the stored call %q, which the function has not made in this round; if it was renamed, keep the old name until its flows have ended",
				name, c.GetName())
		}
	}
}

// mine checks that a call with a node belongs to this round.
func (r *Round) mine(c *Call) {
	if c == nil || c.r != r {
		r.ExitStuck("a Future is nil, or comes from another flow or an earlier round; keep futures in local variables of the function")
	}
}

// Await returns when the call has ended.
func (c *Call) Await() {
	r := c.r
	r.enter()
	switch {
	case c.unmade && r.undoing: // it never began, which an undo function has to be able to see
		c.Outcome, c.Error = heddlev1.Outcome_OUTCOME_CANCELLED, "the flow was stopped before this call"
		return
	case c.unmade:
		r.stopAt(c.GetName())
	case c.GetOutcome() == 0 && r.preview != nil:
		r.guess(c)
	case c.GetOutcome() == 0:
		r.mayAct()
		if !c.GetAwaited() {
			c.edit().Awaited = true
			if !r.undoing && r.at.isBehind() {
				r.note(c, func(n *heddlev1.CallNotes) { n.AwaitedLate = true })
			}
		}
		r.leave(r.park([]*Call{c}, nil, 0))
	}
	r.answer(c)
}

// Cancel asks the call's node to stop.
func (c *Call) Cancel() {
	r := c.r
	r.enter()
	if c.unmade || c.GetOutcome() == heddlev1.Outcome_OUTCOME_SUCCEEDED {
		return
	}
	if !c.GetUsed() {
		r.mayAct()
		r.goOn()
		c.edit().Used = true
	}
	if c.Running() {
		r.leaveIf(r.cancel(c))
	}
}

// Round returns the round of the call.
func (c *Call) Round() *Round { return c.r }
