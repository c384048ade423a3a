package round

import (
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

func TestUndoFunctions(t *testing.T) {
	owesOne := move{code: do(undo(step("u")), child("a")), want: "start a; park for a"}
	playStories(t, map[string]story{
		"a success undoes nothing": {owesOne, {after: succeeds("a"), want: "return A"}},
		"they run once, the last one first": {
			{code: do(undo(step("u")), undo(child("v")), undo(step("w")), giveUp), want: "write; run w; write; start v; park for v"},
			{after: succeeds("v"), want: "run u; write; fail: no"},
		},
		"they wait until the children have been cancelled": {
			{code: do(start("a"), undo(step("u")), giveUp), want: "start a; write; cancel a; park for a"},
			{want: "park for a"},
			{after: fails("a"), want: "write; run u; write; fail: no"},
		},
		"one that fails stops the others": {
			{code: do(undo(step("u")), undo(returns(attempt.NoRetry(errNo))), giveUp), want: "fail: no" + errtext.UndoFailed + "no"},
		},
		"one that panics is tried again": {{code: do(undo(panics), giveUp), want: "stuck: ...oops..."}},
		"one is stored before the next step": {
			{code: do(undo(step("u")), stepThat("a", panics)), want: "write; run a; cut off; stuck: ...oops..."},
			{code: giveUp, want: "stuck: the flow has to run 1 undo function, but its code has registered 0..."},
		},
		"one is owed until somebody waives it": {
			owesOne,
			{after: fails("a"), code: child("a"), want: "stuck: the flow has to run 1 undo function, but its code has registered 0 by the time the flow function returns an error..."},
			{after: waived, want: "fail: a broke"},
		},
		"they keep their number once the undoing has begun": {
			{code: do(undo(child("u")), giveUp), want: "start u; park for u"},
			{code: do(undo(child("u")), undo(step("v")), giveUp), want: "stuck: the flow started compensation with 1 undo function, but its code now registers 2..."},
			{after: waived, want: "park for u"},
		},
		"they have answers of their own": {
			{code: do(step("a"), undo(do(child("u"), step("a"))), step("b"), giveUp), want: "write; run a; write; run b; write; start u; park for u"},
			{after: succeeds("u"), code: do(undo(do(child("u"), step("a"))), step("b"), giveUp), want: `stuck: the flow started compensation after the call "a"...`},
			{after: waived, want: "run a; write; fail: no"},
		},
		"a flow that has begun to undo cannot succeed": {
			{code: do(undo(child("u")), giveUp), want: "start u; park for u"},
			{after: succeeds("u"), code: undo(child("u")), want: "fail: the flow has undone its work..."},
		},
		"they cannot register others": {{code: do(undo(undo(step("u"))), giveUp), want: "stuck: Undo was called by an undo function..."}},
	})
}

func TestHalting(t *testing.T) {
	const ended = "cancelled: the flow was cancelled"
	isOverdue := func(e *fakeEngine) { e.state.Overdue = true }
	playStories(t, map[string]story{
		"stored answers are read, and no new step runs": {
			{code: do(child("a"), undo(step("u")), step("b"), undo(step("v"))), want: "start a; park for a"},
			{after: all(succeeds("a"), cancelled), want: "write; run u; write; " + ended},
		},
		"a failed step is not tried again": {
			{code: stepThat("a", giveUp), want: `write; run a; try later: "a": no`},
			{after: cancelled, want: ended},
		},
		"an open wait stops the function": {
			{code: do(receive("go"), note("received")), want: "park for signal go"},
			{after: all(posted("go", "x"), cancelled), want: ended},
		},
		"Start starts nothing, but its undo function is registered": {
			{after: cancelled, code: do(start("a"), undo(orElse(get("a"), note("never began"))), get("a"), note("went on")), want: "never began; " + ended},
		},
		"no reply promises work that was skipped": {
			{after: posted("go", "x"), code: do(take("go"), child("a"), start("b"), accept, get("b")), want: "start a; park for a"},
			{after: all(succeeds("a"), cancelled), want: ended},
		},
		"undo functions may wait": {
			{after: cancelled, code: do(undo(sleep(time.Hour)), step("a")), want: "park for 13:00"},
			{after: passes(time.Hour), want: ended},
		},
		"a function that has done all its work succeeds": {
			{code: do(undo(step("u")), child("a")), want: "start a; park for a"},
			{after: all(succeeds("a"), cancelled), want: "return A"},
		},
		"a function that returns early does not": {
			{code: sleep(time.Hour), want: "park for 13:00"},
			{after: cancelled, code: do(), want: "unreached [0]; " + ended},
		},
		"Again does not outlive a cancel": {{after: cancelled, code: returns(&AgainError{Kind: "order"}), want: ended}},
		"a cancel ends a stuck flow":      {{after: cancelled, code: do(undo(step("u")), panics), want: "write; run u; write; " + ended + " while stuck on an error in its code: ...oops..."}},
		"a deadline is a failure":         {{after: all(cancelled, isOverdue), code: step("a"), want: "fail: deadline exceeded"}},
	})
}
