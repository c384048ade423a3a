package round

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/text/textcut"
)

// Call is a stored or new call of a flow, with what this round has done with it.
type Call struct {
	*heddlev1.Call
	round *Round

	isCopy       bool        // the embedded message is the round's own; a stored one may be shared with the worker's cache
	isDirty      bool        // the next write stores the call
	reached      bool        // the function has made the call in this round
	answerRead   bool        // the function has read its answer in this round
	nodePending  bool        // the next write creates its node
	foundTimeout atomic.Bool // see NoteFoundTimeout
	isTake       bool        // the function has made the call with Take
	hasReplied   bool        // the function has replied to its message in this round
	rejects      bool        // that reply is an error
	// neverStored is true of a call that a halted function has made. It only stands in for a call: waiting for it stops the function.
	neverStored bool
	guessed     bool // a preview has made up its answer
	// isUnreadable is true if the function has got stuck on the answer, and so has not seen it.
	isUnreadable bool
	// hasOtherArgs is true if the function has made the call with other arguments than the stored ones.
	hasOtherArgs bool
	// isAccountedFor is true if the function has cancelled the call before reading its answer, or an undo function has read that.
	isAccountedFor bool
	// madeAt is the stack from which the function has made the call. It is only kept for a failure: see warnOfIgnoredFailures.
	madeAt []uintptr
}

// edit returns the protobuf message of the call for changing it. The next write stores the change.
func (c *Call) edit() *heddlev1.Call {
	c.ensureCopy()
	if !c.isDirty {
		c.isDirty = true
		c.round.pending.calls = append(c.round.pending.calls, c)
	}
	return c.Call
}

// ensureCopy gives the call a protobuf message of its own, which the round may change.
func (c *Call) ensureCopy() {
	if !c.isCopy {
		c.Call = proto.CloneOf(c.Call)
		c.isCopy = true
	}
}

// Running reports whether the call has a node or a delivery that has not ended.
func (c *Call) Running() bool {
	return c.GetOutcome() == 0 && (c.GetNode() != 0 || c.nodePending || c.isDelivery())
}

// isUnsuccessful reports whether the call has ended with another outcome than success.
func (c *Call) isUnsuccessful() bool {
	return c.GetOutcome() != 0 && c.GetOutcome() != heddlev1.Outcome_OUTCOME_SUCCEEDED
}

// isResetByRetry reports whether a failure of the call no longer counts: somebody has retried the flow
// since, and the flow had not gone on after the failure. Steps and the filling of batches then run again.
func (c *Call) isResetByRetry() bool { return c.GetLife() < c.round.state.GetLife() && !c.GetUsed() }

// maxNameBytes is the length of a name that still leaves room for its number.
const maxNameBytes = bounds.Text - len("#20000")

// nextNumberedName counts a use of a name, and returns the name of that call: "pay", then "pay#2", and so on. It passes over
// those that the function has given to a call itself, so a release can give one call its number without changing the others.
func (r *Round) nextNumberedName(name string) string {
	name = cutName(name)
	for {
		r.nameUses[name]++
		numbered := name
		if n := r.nameUses[name]; n > 1 {
			numbered += "#" + strconv.Itoa(n)
		}
		if !r.ownNames[numbered] {
			return numbered
		}
	}
}

// cutName shortens a name that would leave no room for its number.
func cutName(name string) string {
	return textcut.Prefix(name, maxNameBytes)
}

// withoutNumber returns "pay" for "pay#2", and reports whether the name had a number.
func withoutNumber(name string) (plain string, numbered bool) {
	plain, numbered = strings.CutSuffix(strings.TrimRight(name, "0123456789"), "#")
	if !numbered || len(plain)+1 == len(name) {
		return name, false
	}
	return plain, true
}

// callTypeNames are the types of calls as error messages name them.
var callTypeNames = map[heddlev1.CallType]string{
	heddlev1.CallType_CALL_TYPE_TELL: "a Tell", heddlev1.CallType_CALL_TYPE_DETACH: "a Detach",
	heddlev1.CallType_CALL_TYPE_CHILD: "a job", heddlev1.CallType_CALL_TYPE_MAP: "a Map", heddlev1.CallType_CALL_TYPE_BATCH: "a Batch",
	heddlev1.CallType_CALL_TYPE_APPROVAL: "an approval", heddlev1.CallType_CALL_TYPE_STEP: "a step", heddlev1.CallType_CALL_TYPE_SLEEP: "a sleep",
	heddlev1.CallType_CALL_TYPE_RECEIVE: "a Receive", heddlev1.CallType_CALL_TYPE_FIRST: "a First", heddlev1.CallType_CALL_TYPE_UNDO: "the start of compensation",
	heddlev1.CallType_CALL_TYPE_SINCE: "a Since", heddlev1.CallType_CALL_TYPE_AWAIT: "an Await",
}

func describeCall(t heddlev1.CallType, kind string) string {
	if kind == "" {
		return callTypeNames[t]
	}
	return fmt.Sprintf("%s of %q", callTypeNames[t], kind)
}

// CallKey says under which name a call is stored, and what sort of call has to be stored there.
type CallKey struct {
	Name string
	// IsExact is true if the user has named the call. Such a name is not numbered, and may be used only once.
	IsExact bool
	Type    heddlev1.CallType
	Kind    string // of the job, or the name of the signal
	isTake  bool
}

// findCall begins a call of the function. It returns the call's full name, and the stored call of that name,
// which then counts as reached. That is nil if the call is new. If the stored call does not fit, the flow is stuck.
func (r *Round) findCall(key CallKey) (name string, stored *Call) {
	r.checkCaller()
	if !r.callCanCarryAnswer(key.Type) {
		r.exitIf(r.storeHeldAnswer())
	}
	name = r.fullName(key)
	c := r.byName[name]
	switch {
	case c == nil, slices.Contains(r.branches.ignored, c.GetPlace()):
		return name, nil
	case c.GetUndo() && !r.undoing:
		return name, nil // an undo function has the name, but the function is halted and will not store a second call
	case !c.GetUndo() && r.undoing:
		r.ExitStuck("an undo function used the name %q, which the flow function also uses; give each call a unique name, or omit the name", name)
	case c.GetType() != key.Type || c.GetKind() != key.Kind:
		r.ExitStuck("the call %q is stored as %s, but is now %s in the flow's code; give the new call another name", name, describeCall(c.GetType(), c.GetKind()), describeCall(key.Type, key.Kind))
	case c.reached:
		r.ExitStuck("the flow used the name %q twice; give each call a unique name, or omit the name", name)
	}
	c.reached = true
	if c.isUnsuccessful() && !c.GetUsed() {
		c.madeAt = callers(make([]uintptr, 32))
	}
	r.answersRead = r.answersRead[:0]
	if c.GetUndo() {
		r.unreachedUndoCalls--
	}
	r.position.reach(c)
	r.noteArgsGaps(c)
	if c.isSince() {
		r.unreachedMarkers--
	} else {
		r.unreachedCalls--
		r.countReplayed()
	}
	return name, c
}

// fullName checks the name in a key, and adds a number if the name is repeated.
func (r *Round) fullName(key CallKey) string {
	name := key.Name
	switch {
	case name == "":
		r.ExitStuck("%s has no name; give it one, because replays look up its result by name", callTypeNames[key.Type])
	case len(name) > bounds.Text || !utf8.ValidString(name) || strings.ContainsRune(name, 0):
		r.ExitStuck("the name %.220q of %s must be UTF-8 without zero bytes, and have at most %d bytes", name, callTypeNames[key.Type], bounds.Text)
	case flow.HasNode(key.Type) && strings.Contains(name, "/"):
		r.ExitStuck(`the name %q of %s must not contain "/", because it is part of a path`, name, callTypeNames[key.Type])
	}
	switch {
	case key.IsExact:
		r.ownNames[name] = true
		return name
	case r.undoing:
		return r.nextNameInUndo(name)
	}
	return r.nextNumberedName(name)
}

// countReplayed notes that the function has repeated a call or a wait of an earlier round.
func (r *Round) countReplayed() {
	r.leftToReplay--
	if r.leftToReplay == 0 {
		r.pastReplay.Store(true)
	}
}

// exitIfTooLarge ends the function if the flow has too many calls or bytes for another call.
// Undo functions get twice the bounds, so that a flow which has hit them can still undo its work.
func (r *Round) exitIfTooLarge() {
	maxCalls, maxBytes := flow.Calls, flow.Bytes
	if r.undoing {
		maxCalls *= 2
		maxBytes *= 2
	}
	switch {
	case len(r.calls) >= maxCalls:
		r.ExitTooLarge("the flow has made %d calls, which is the limit; in a long loop, return Again to continue with an empty history; to run many jobs, use Map or Batch", maxCalls)
	case r.bytesSeen > maxBytes:
		r.ExitTooLarge("the arguments and results of the flow's calls exceed %d MiB; "+
			"return Again earlier to continue with an empty history, or store large values elsewhere and pass a reference", maxBytes>>20)
	}
}

// addCall adds a new call at the next place. The next write stores it.
func (r *Round) addCall(name string, callType heddlev1.CallType) *Call {
	c := &Call{round: r, isCopy: true, reached: true, Call: &heddlev1.Call{
		Place: int32(len(r.calls)), Name: name, Type: callType, AtUs: r.clockUs, Undo: r.undoing, Life: r.state.GetLife(), After: r.answersRead,
	}}
	if len(r.calls) == 0 {
		c.FlowBeganUs = r.beganUs
	}
	r.calls = append(r.calls, c)
	r.answersRead = nil // c.After owns the slice now

	if callType != heddlev1.CallType_CALL_TYPE_UNDO { // the function must never find this marker by name
		r.byName[name] = c
	}
	c.edit()
	r.editNotes(c, func(n *heddlev1.CallNotes) {
		n.Late = !r.undoing && (r.position.isBehind() || r.locks.isRenewing)
		n.GuardsBranch = c.isSince() && !r.undoing
		n.SkippedMarkers = r.skippedMarkers()
	})
	r.noteStrict(c)
	if r.runsUnderLock(callType) {
		c.markUsed()
	}
	if c.isLate() && r.preview != nil && !r.locks.isRenewing {
		r.preview.addLateCall(c)
	}
	r.position.reach(c)
	r.noteArgsGaps(c)
	r.beginNewAction()
	return c
}

// addCallIfAllowed is addCall, but ends the function instead if the flow may make no new call here.
func (r *Round) addCallIfAllowed(name string, key CallKey) *Call {
	r.exitIfTooLarge()
	r.exitIfCallRefused(name)
	c := r.addCall(name, key.Type)
	c.Kind = key.Kind
	return c
}

// beginNewAction is called before the flow does anything that no earlier round has done.
func (r *Round) beginNewAction() {
	r.exitIf(r.endOfTrial())
	r.exitIfCallIsPassedOver()
	r.exitIfTakeIsNotRejected()
	r.markFailuresUsed()
	r.pastReplay.Store(true)
}

// markFailuresUsed marks the failed calls that the function has read as used. What the flow does next
// may depend on those failures, so a retry must no longer run those calls again.
func (r *Round) markFailuresUsed() {
	for _, c := range r.failuresRead {
		c.markUsed()
	}
	r.failuresRead = r.failuresRead[:0]
}

// noteAnswerRead records that the function reads the answer of a call that has ended.
func (r *Round) noteAnswerRead(c *Call) {
	// A step or child that a release has added ran today, but the lines below it ran long ago, and must
	// see the same time as then. A wait always moves the clock, or a loop could spin on one that stands still.
	keepsClock := c.isLate() && flow.IsWork(c.GetType())
	if !keepsClock {
		r.flowNowUs = max(r.flowNowUs, c.GetEndedUs())
	}
	if c.answerRead {
		return
	}
	c.answerRead = true
	r.noteFailureUnderLock(c)
	r.answersRead = append(r.answersRead, c.GetPlace())
	r.countBytes(c.GetResult())
	r.bytesSeen += len(c.GetError())
	for _, member := range c.GetMembers() {
		r.countBytes(member.GetResult())
	}
	if c.isUnsuccessful() && !c.GetUsed() {
		r.failuresRead = append(r.failuresRead, c)
	}
	if c.GetAwaited() {
		r.countReplayed()
	}
}

// ChildSpec describes a call that starts one job, flow or wait.
type ChildSpec struct {
	CallKey
	Args []byte
	// Difference says how stored arguments differ from Args, or returns "" if they mean the same. It may be nil.
	Difference func(stored []byte) string
	// CheckStored may end the function before the arguments of a stored call are compared. It may be nil.
	CheckStored func(stored *Call)
	// BuildNode returns a graph that has only the child's node. cleanup is true if an undo function makes the call.
	BuildNode func(name string, cleanup bool) (*heddlev1.Graph, error)
}

// differenceFrom says how the arguments of a stored call differ from the child's, or returns "" if they mean the same.
func (child *ChildSpec) differenceFrom(c *Call) string {
	if child.Difference == nil || string(c.GetArgs()) == string(child.Args) {
		return ""
	}
	return child.Difference(c.GetArgs())
}

// checkSameArgs makes the flow stuck if a numbered call has other arguments than it was started with. It might stand for other work.
func (r *Round) checkSameArgs(c *Call, child *ChildSpec) {
	if child.CheckStored != nil {
		child.CheckStored(c)
	}
	if child.IsExact && r.preview == nil && len(r.branches.guards) == 0 {
		return
	}
	if difference := child.differenceFrom(c); difference != "" {
		c.NoteOtherArgs(child.IsExact, "the call", difference)
	}
}

// NoteOtherArgs takes a stored call whose arguments differ from today's. The flow is stuck, unless the call has an exact name.
// part is what has those arguments, such as "job 2 of the call".
func (c *Call) NoteOtherArgs(isExact bool, part, difference string) {
	r := c.round
	c.markOtherArgs()
	if isExact {
		r.previewOtherArgs(c, difference)
		return
	}
	wayOut := fmt.Sprintf("if the call is still the same work, give it the Name %q to reuse its stored result (this also works after a rollback)", c.GetName())
	if c.GetUndo() {
		wayOut += "; to run it with the new arguments, give it another Name"
	}
	c.ExitUnreadable("%s %q was started with different arguments than the code now passes: %s; %s; "+
		"otherwise restore the old code or make it deterministic (read clocks and random numbers in a step, and sort map keys)", part, c.GetName(), difference, wayOut)
}

// ExitOtherArgs is ExitUnreadable for a call whose arguments differ so much from today's that no name makes up for it.
func (c *Call) ExitOtherArgs(format string, args ...any) {
	c.markOtherArgs()
	c.ExitUnreadable(format, args...)
}

// markOtherArgs notes that the arguments differ. Below a Since, that may show that the flow has taken the other branch.
func (c *Call) markOtherArgs() {
	c.hasOtherArgs = true
	c.round.branches.hasOtherArgs = true
}

// Start returns the call that starts a child. It never waits, and does not stop a halted function:
// a cancel must not stop the function before it has registered the Undo that belongs to the call.
func (r *Round) Start(child ChildSpec) *Call {
	name, c := r.findCall(child.CallKey)
	r.countBytes(child.Args)
	if c != nil {
		r.checkSameArgs(c, &child)
		return c
	}
	r.exitIfTooLarge()
	if r.isHalted() {
		return r.neverStoredCall(name)
	}
	if size := r.StoredBytes(child.Args); size > r.MaxBodyBytes() {
		r.ExitTooLarge("the call %q has %d bytes of arguments, but at most %d are allowed; store the data elsewhere and pass a reference", name, size, r.MaxBodyBytes())
	}
	r.checkRenamed(name, &child)
	graph, err := child.BuildNode(name, r.undoing)
	if err != nil {
		r.ExitStuck("the call %q: %v", name, err)
	}
	c = r.addCallIfAllowed(name, child.CallKey)
	r.addNodes(c, &heddlev1.CallNodes{Graph: graph})
	if r.pending.bytes >= maxPendingBytes {
		r.exitIf(r.write())
	}
	return c
}

// neverStoredCall returns the stand-in for a child or batch that a halted function wants to start.
func (r *Round) neverStoredCall(name string) *Call {
	r.hasSkippedCall = true
	return &Call{round: r, Call: &heddlev1.Call{Name: name, Place: -1}, neverStored: true}
}

// checkRenamed makes the flow stuck if a new child looks like a stored one under another name. The child would run twice.
func (r *Round) checkRenamed(name string, child *ChildSpec) {
	if r.leftToReplay <= 0 || child.Difference == nil || !flow.IsWork(child.Type) {
		return
	}
	for _, c := range r.calls {
		if c.reached || c.GetUndo() != r.undoing {
			continue
		}
		if c.GetType() == child.Type && c.GetKind() == child.Kind && child.differenceFrom(c) == "" {
			r.ExitStuck("the new call %q has the same kind and arguments as the stored call %q, which this replay did not reach, so the same work could run twice; "+
				"if you renamed the call, keep the old name until the flows that use it have finished",
				name, c.GetName())
		}
	}
}

// checkOwnCall makes the flow stuck unless the call of a Future belongs to this round.
func (r *Round) checkOwnCall(c *Call) {
	if c == nil || c.round != r {
		r.ExitStuck("a Future is nil, or comes from another flow or an earlier replay; keep futures in local variables of the flow function")
	}
}

// Await returns if the call has ended. Otherwise it parks the flow until then.
func (c *Call) Await() {
	r := c.round
	r.checkCaller()
	if c.GetOutcome() == 0 && !c.neverStored {
		r.exitIf(r.storeHeldAnswer())
		r.exitIfTakeIsNotRejected()
		r.exitIfCallIsPassedOver()
	}
	c.isAccountedFor = c.isAccountedFor || r.undoing
	switch {
	case c.neverStored && r.undoing: // an undo function has to be able to see that the child never began
		c.Outcome = heddlev1.Outcome_OUTCOME_CANCELLED
		c.Error = "the flow was stopped before this call"
		return
	case c.neverStored:
		r.stopAt(c.GetName())
	case c.GetOutcome() == 0 && r.preview != nil:
		r.guessAnswer(c)
	case c.GetOutcome() == 0:
		r.exitIfPanicking()
		if !c.GetAwaited() {
			c.edit().Awaited = true
			if !r.undoing && r.position.isBehind() {
				r.editNotes(c, func(n *heddlev1.CallNotes) { n.AwaitedLate = true })
			}
		}
		for c.GetOutcome() == 0 {
			r.park(r.parkedExit([]*Call{c}, nil, 0))
		}
	}
	r.noteAnswerRead(c)
}

// Cancel asks the call's node to stop.
func (c *Call) Cancel() {
	r := c.round
	r.checkCaller()
	if c.neverStored || c.GetOutcome() == heddlev1.Outcome_OUTCOME_SUCCEEDED {
		return
	}
	r.exitIf(r.storeHeldAnswer())
	c.isAccountedFor = c.isAccountedFor || !c.answerRead && r.undoing == c.GetUndo()
	if !c.GetUsed() {
		r.exitIfPanicking()
		r.beginNewAction()
		c.markUsed()
	}
	if c.Running() {
		r.exitIf(r.cancelNodes(c))
	}
}

// ExitUnreadable is Round.ExitStuck for a call whose answer the function cannot be given.
func (c *Call) ExitUnreadable(format string, args ...any) {
	c.isUnreadable = true
	c.round.ExitStuck(format, args...)
}

// Round returns the round of the call.
func (c *Call) Round() *Round { return c.round }
