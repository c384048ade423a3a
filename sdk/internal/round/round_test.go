package round

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

func TestCalls(t *testing.T) {
	playStories(t, map[string]story{
		"stored calls are replayed, and new ones are made": {
			{code: do(step("a"), child("b"), step("c"), child("d")), want: "write; run a; write; start b; park for b"},
			{want: "park for b"},
			{after: succeeds("b"), want: "write; run c; write; start d; park for d"},
			{after: succeeds("d"), want: "return A B C D"},
		},
		"children run side by side": {
			{code: do(start("a"), start("b"), get("b"), get("a")), want: "start a; start b; park for b"},
			{after: succeeds("b"), want: "park for a"},
			{after: succeeds("a"), want: "return B A"},
		},
		"a flow ends only after its children": {
			{code: start("a"), want: "start a; park for a"},
			{after: succeeds("a"), want: "return"},
		},
		"a flow withdraws its questions when it ends": {
			{code: startWith(CallKey{Name: "ask", Type: heddlev1.CallType_CALL_TYPE_APPROVAL}, ""), want: "start ask; write; cancel ask; park for ask"},
		},
		"a child is cancelled once": {
			{code: do(start("a"), cancel("a"), get("a")), want: "start a; write; cancel a; park for a"},
			{want: "park for a"},
		},
		"a message to another flow is sent once": {
			{code: do(tell("hi", "ada"), get("hi")), want: "send hi; park for hi"},
			{want: "park for hi"},
			{code: tell("hi", "bob"), want: `stuck: the call "hi" was sent to "ada", but the code now sends it to "bob"...`},
		},
		"a batch is filled once": {
			{code: do(batch("b", 1, do()), get("b")), want: "fill b; start b; park for b"},
			{after: succeeds("b"), want: "return B"},
		},
		"a small batch whose Fill fails leaves nothing": {
			{code: do(batch("b", 1, giveUp), get("b")), want: `fill b; try later: "b": no`},
			{want: "fill b; fail: no"},
		},
		"a half-filled batch is replaced": {
			{code: batch("b", 3, giveUp), want: `fill b; start b; write; try later: "b": no`},
			{code: batch("b", 1, do()), want: "cancel b; fill b; start b; park for b"},
		},
		"the clock is the time of the newest answer": {
			{after: passes(time.Minute), code: do(readTime, child("a"), readTime, receive("go"), readTime), want: "start a; park for a"},
			{after: all(passes(time.Hour), succeeds("a"), passes(time.Hour)), want: "park for signal go"},
			{after: all(passes(time.Hour), posted("go", "x"), passes(time.Hour)), want: "return 12:00 A 13:01 x 15:01"},
		},
		"state and tags are stored when they change": {
			{code: do(publish(1), tag("new"), child("a"), publish(2), tag("paid"), child("b")), want: "start a; publish 1; tag new; park for a"},
			{want: "park for a"},
			{after: succeeds("a"), want: "start b; publish 2; tag paid; park for b"},
			{after: byOldSDK, code: do(tag("new"), child("check"), child("a"), tag("paid"), child("b")), want: "check is late; start check; unreached [0 1]; park for check"},
		},
		"Again": {
			{code: returns(&AgainError{Kind: "other"}), want: "stuck: ...a flow can only continue as new with its own kind"},
			{code: returns(&AgainError{Kind: "order"}), want: `again with ""`},
		},
	})
}

func TestNames(t *testing.T) {
	exact := CallKey{Name: "a", IsExact: true, Type: heddlev1.CallType_CALL_TYPE_CHILD}
	long := strings.Repeat("é", 100)
	playStories(t, map[string]story{
		"a repeated name gets a number": {
			{code: repeat(3, child("a")), want: "start a; park for a"},
			{after: succeeds("a"), want: "start a#2; park for a#2"},
			{after: succeeds("a#2"), want: "start a#3; park for a#3"},
			{after: succeeds("a#3"), want: "return A A#2 A#3"},
		},
		"an exact name counts whatever the arguments are": {
			{code: startWith(exact, "1"), want: "start a; park for a"},
			{code: startWith(exact, "2"), want: "park for a"},
		},
		"a long name leaves room for its number": {{code: repeat(2, startWith(childKey(long, "k"), "")), want: "...; park for " + long[:194] + "#2"}},
		"an exact name twice":                    {{code: repeat(2, startWith(exact, "")), want: `stuck: the flow used the name "a" twice...`}},
		"no name":                                {{code: step(""), want: "stuck: a step has no name..."}},
		"too long":                               {{code: step(long + "x"), want: "stuck: ...at most 200 bytes"}},
		"not UTF-8":                              {{code: step("\xff"), want: "stuck: ...must be UTF-8..."}},
		"a slash":                                {{code: do(step("a/b"), start("c/d")), want: `write; run a/b; write; stuck: the name "c/d" of a job must not contain "/"...`}},
	})
}

func TestSteps(t *testing.T) {
	snooze := returns(&attempt.ControlError{Ending: heddlev1.Ending_ENDING_SNOOZED, Delay: time.Hour, Err: errNo})
	hasTimeout := func(e *fakeEngine) { e.lease.Options.Timeout = durationpb.New(time.Minute) }
	hangs := func(f *function) error {
		return f.read(f.Step("a", func(ctx context.Context) ([]byte, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}))
	}
	meanwhile := func(happen event) action { return simple(func(f *function) { happen(f.fake) }) }
	playStories(t, map[string]story{
		"what comes before a step is stored before it runs": {
			{code: do(start("a"), step("b")), want: "start a; write; run b; write; park for a"},
		},
		"a step has as many tries as the policy says, and a retry gives it new ones": {
			{code: stepThat("a", giveUp), want: `write; run a; try later: "a": no`},
			{want: "run a; write; fail: no"},
			{want: "fail: no"},
			{after: retried, want: `run a; try later: "a": no`},
		},
		"a retry leaves a failure alone that the flow has handled": {
			{code: orElse(stepThat("a", returns(attempt.NoRetry(errNo))), child("b")), want: "write; run a; write; start b; park for b"},
			{after: retried, want: "park for b"},
		},
		"a snooze is not a try": {
			{code: stepThat("a", snooze), want: `write; run a; snooze: "a": no`},
			{code: stepThat("a", giveUp), want: `run a; try later: "a": no`},
		},
		"a step ends at its timeout": {{after: hasTimeout, code: hangs, want: `write; try later: "a": ...timeout...`}},
		"a step whose answer cannot be stored is cut off": {
			{code: do(stepThat("a", meanwhile(func(e *fakeEngine) { e.writeErr = errNo })), step("b")), want: "write; run a; cut off; stuck: cannot store the calls of the flow: no"},
		},
		"a Receive that waits carries the answer": {
			{code: repeat(3, do(step("a"), receive("go"))), want: "write; run a; cut off; park for signal go"},
			{after: posted("go", "x"), want: "write; run a; cut off; park for signal go"},
			{after: all(posted("go", "y"), posted("go", "z")), want: "write; run a; write; return A x A y A z"},
		},
		"the answer, a message and the next step share a write": {
			{after: posted("go", "x"), code: do(step("a"), receive("go"), step("b"), child("c")), want: "write; run a; write; run b; write; start c; park for c"},
		},
		"a Receive does not carry the answer together with other values": {
			{code: do(step("a"), publish(1), receive("go")), want: "write; run a; write; publish 1; park for signal go"},
		},
		"the answer is stored before a second Receive": {
			{after: posted("go", "x"), code: do(step("a"), receive("go"), receive("go")), want: "write; run a; write; park for signal go"},
		},
		"an outdated round runs no step": {
			{after: atNextWrite(writtenByOther), code: do(start("a"), step("b")), want: "next round at once"},
		},
		"no step starts after a write has shown a cancel": {
			{code: do(stepThat("a", meanwhile(cancelled)), step("b")), want: "write; run a; write; next round at once"},
		},
		"no step starts after a write has shown a pause": {
			{code: do(stepThat("a", meanwhile(func(e *fakeEngine) { e.paused = true })), step("b")), want: "write; run a; write; next round at once"},
		},
	})
}

func TestAStepKeepsItsKeyAcrossTries(t *testing.T) {
	var keys []string
	failsOnce := func(f *function) error {
		return f.read(f.Step("a", func(ctx context.Context) ([]byte, error) {
			keys = append(keys, attempt.IdempotencyKey(ctx))
			if len(keys) == 1 {
				return nil, errNo
			}
			return nil, nil
		}))
	}
	story{{code: repeat(2, failsOnce), want: "write; try later: ..."}, {want: "write; cut off; return"}}.play(t, Rules{})
	if len(keys) != 3 || keys[0] != keys[1] || keys[1] == keys[2] {
		t.Errorf("two tries of one step, and then another step, have the keys %q", keys)
	}
}

func TestWaits(t *testing.T) {
	race := move{code: do(start("a"), first("a", "go", "2h", "1h")), want: "start a; park for a, signal go, 13:00"}
	playStories(t, map[string]story{
		"a sleep keeps its time": {
			{code: do(sleep(time.Hour), readTime), want: "park for 13:00"},
			{after: passes(time.Hour - time.Microsecond), code: do(sleep(time.Minute), readTime), want: "park for 13:00"},
			{after: passes(time.Microsecond), want: "return 13:00"},
		},
		"the child comes first":    {race, {after: all(succeeds("a"), passes(time.Minute), posted("go", "x"), passes(time.Hour)), want: "return a"}},
		"the message comes first":  {race, {after: all(posted("go", "x"), passes(time.Minute), succeeds("a"), passes(time.Hour)), want: "return go"}},
		"the time comes first":     {race, {after: all(passes(61*time.Minute), posted("go", "x"), succeeds("a")), want: "return 1h"}},
		"the order settles a draw": {race, {after: all(passes(time.Hour), posted("go", "x"), succeeds("a")), want: "return a"}},
		"the winner stays if a release reorders the events": {
			{after: posted("go", "x"), code: do(first("1h", "go"), child("a")), want: "start a; park for a"},
			{code: do(first("1h"), child("a")), want: `stuck: the call "first" stopped waiting because of an event (signal go), but the code no longer waits for...`},
			{after: succeeds("a"), code: do(first("go", "1h"), child("a")), want: "return go A"},
		},
		"no events": {{code: first(), want: `stuck: the call "first" waits for 0 events...`}},
	})
}

func TestMessages(t *testing.T) {
	hasMore := func(e *fakeEngine) { e.state.Mail[0].More = true }
	playStories(t, map[string]story{
		"each message is received once, in its order": {
			{code: repeat(3, receive("go")), want: "park for signal go"},
			{after: all(posted("other", "o"), posted("go", "x", "y")), want: "park for signal go"},
			{after: posted("go", "z"), want: "return x y z"},
		},
		"First leaves the message in the mailbox": {{after: posted("go", "x"), code: do(first("go"), receive("go")), want: "return go x"}},
		"an unreadable message is rejected":       {{after: posted("go", "garbage", "x"), code: receive("go"), want: "reject 1; return x"}},
		"a time does not win while mail is unread": {
			{after: all(posted("go", "x"), hasMore), code: do(receive("go"), first("go", "0s")), want: "park for signal go, 12:00"},
		},
		"only the first reply counts, also in later rounds": {
			{after: posted("go", "x"), code: do(take("go"), accept, reject, child("a")), want: "start a; reply ok to 1; park for a"},
			{want: "park for a"},
		},
		"an acceptance stands": {
			{after: posted("go", "x"), code: do(take("go"), accept, sleep(time.Hour)), want: "reply ok to 1; park for 13:00"},
			{code: do(take("go"), reject), want: `stuck: the flow previously accepted the message received by the call "go", but its code now rejects it...`},
		},
		"to go on is to accept": {
			{after: posted("go", "x"), code: do(receive("go"), child("a")), want: "start a; park for a"},
			{code: do(take("go"), reject), want: `stuck: the flow previously continued to "a" without rejecting the message received by the call "go"...`},
		},
		"a rejection stands": {
			{after: posted("go", "x"), code: do(take("go"), reject, receive("go")), want: "reject 1; park for signal go"},
			{want: "park for signal go"},
			{code: do(take("go"), accept), want: "stuck: ...but its code now accepts it..."},
			{code: do(take("go"), step("a")), want: `stuck: ...makes the new call "a" without rejecting it again...`},
			{code: repeat(2, take("go")), want: "stuck: ...continues without rejecting it again..."},
		},
		"a message that was taken gets its reply later": {
			{after: all(posted("go", "x"), posted("other", "y")), code: do(take("go"), receive("other"), child("a"), replyTo("go", errNo), child("b")), want: "start a; park for a"},
			{after: succeeds("a"), want: "start b; reject 1; park for b"},
			{code: do(take("go"), receive("other"), child("a"), child("b")), want: "stuck: ...continues without rejecting it again..."},
		},
	})
}

// Up to release 0.10.0, Flow.Reply replied to the last message of Receive. Open flows have such calls, and the TypeScript SDK stores them too.
func TestStoredRepliesToAReceive(t *testing.T) {
	// asReceives removes the notes that only a Take writes.
	asReceives := func(e *fakeEngine) {
		for _, c := range e.state.Calls {
			if n := c.GetNotes(); n != nil {
				n.StaysOpen, n.SentUs, n.CallsAtReply = false, 0, 0
			}
		}
	}
	rejectsOne := do(take("go"), reject, take("go"), accept, take("go"))
	stored := move{after: posted("go", "x", "y"), code: rejectsOne, want: "reject 1; reply ok to 2; park for signal go"}
	const notAgain = "stuck: the flow previously rejected the message received by the call \"go\", but its code now "
	playStories(t, map[string]story{
		"Take continues, and repeats no reply": {
			stored,
			{after: asReceives, code: do(rejectsOne, accept), want: "park for signal go"},
			{after: posted("go", "z"), want: "reply ok to 3; return x y z"},
		},
		"Take has to repeat the rejection": {
			stored,
			{after: asReceives, code: do(take("go"), accept), want: notAgain + "accepts it..."},
			{code: repeat(3, take("go")), want: notAgain + "continues without rejecting it again..."},
			{code: do(take("go"), step("a")), want: notAgain + `makes the new call "a" without rejecting it again...`},
			{code: take("go"), want: notAgain + "returns without rejecting it again..."},
		},
		"Take must not reject what was accepted": {
			stored,
			{after: asReceives, code: repeat(2, do(take("go"), reject)), want: `stuck: the flow previously accepted the message received by the call "go#2"...`},
		},
		"Receive cannot repeat the rejection": {
			stored,
			{after: asReceives, code: repeat(3, receive("go")), want: notAgain + "receives the next message without rejecting it again; receive it with Take..."},
			{code: do(receive("go"), step("a")), want: notAgain + `makes the new call "a" without rejecting it again...`},
			{code: receive("go"), want: notAgain + "returns without rejecting it again..."},
		},
	})
}

func TestMistakesOfTheFunction(t *testing.T) {
	onOtherGoroutine := simple(func(f *function) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			_ = start("a")(f)
		}()
		<-done
	})
	playStories(t, map[string]story{
		"a panic stores nothing, and undoes nothing": {{code: do(start("a"), undo(step("b")), panics), want: "stuck: ...oops..."}},
		"a panic in a step is not a try": {
			{code: stepThat("a", panics), want: "write; run a; cut off; stuck: ...oops..."},
			{code: stepThat("a", giveUp), want: `run a; try later: "a": no`},
		},
		"a deferred function does nothing new during a panic": {{code: deferring(step("a"), panics), want: "stuck: ...a deferred function then made a call..."}},
		"a replayed loop does not hide a call from another goroutine": {
			{code: repeat(4, start("a")), want: "...park for a#4"},
			{code: do(repeat(3, start("a")), onOtherGoroutine), want: "stuck: ...a call from another goroutine..."},
		},
		"a replayed loop does not hide a panic": {
			{code: do(repeat(3, step("a")), child("b")), want: "...park for b"},
			{code: deferring(repeat(4, step("a")), panics), want: "stuck: ...a deferred function then made a call..."},
		},
		"a deferred function makes no call when the flow parks": {
			{code: deferring(step("b"), child("a")), want: "start a; park for a"},
			{after: succeeds("a"), want: "write; run b; cut off; return A B"},
		},
		"a panic after parking does not count": {{code: deferring(panics, child("a")), want: "start a; park for a"}},
		"a call in a step":                     {{code: stepThat("a", start("b")), want: "write; run a; stuck: ...a call inside a step..."}},
		"a call in a Fill":                     {{code: batch("a", 1, start("b")), want: "fill a; stuck: ...inside the function that fills a batch..."}},
		"a call from another goroutine":        {{code: onOtherGoroutine, want: "stuck: ...a call from another goroutine..."}},
		"a state that is not JSON":             {{code: do(publish(errors.New), child("a")), want: "stuck: the published state cannot be encoded..."}},
	})
}

func TestLimits(t *testing.T) {
	fits := strings.Repeat("x", fakeMaxBodyBytes)
	allowsMiB := func(e *fakeEngine) { e.state.MaxBody = 1 << 20 }
	readsMiB := simple(func(f *function) { f.countBytes(make([]byte, 1<<20)) })
	for name, s := range map[string]story{
		"arguments that fit":  {{code: startWith(childKey("a", "k"), fits), want: "start a; park for a"}},
		"arguments":           {{code: startWith(childKey("a", "k"), fits+"x"), want: `fail: the call "a" has 101 bytes of arguments...`}},
		"arguments for Again": {{code: returns(&AgainError{Kind: "order", Args: []byte(fits + "x")}), want: "stuck: the arguments for Again have 101 bytes..."}},
		"the published state": {{code: publish(fits), want: "stuck: the published state has 102 bytes..."}},
		"the flow's result":   {{code: do(step(fits), step("x")), want: "...; return ...the result has 102 bytes, but at most 100 are allowed..."}},
		"a step's result":     {{code: do(step(fits+"x"), simple(func(f *function) { f.fake.logf("%s", f.answers[0]) })), want: "write; ...; ...it has 101 bytes..."}},
		"one write":           {{after: allowsMiB, code: repeat(3, startWith(childKey("a", "k"), strings.Repeat("x", maxPendingBytes/2))), want: "start a; start a#2; write; start a#3; park for a#3"}},
		"all bytes": {
			{code: do(repeat(flow.Bytes>>20, readsMiB), step("a"), step("b")), want: "write; run a; write; fail: the arguments and results of the flow's calls exceed 16 MiB..."},
		},
		"all calls, which leave room for undoing": {
			{code: do(undo(step("u")), repeat(flow.Calls, sleep(0)), note("allowed"), step("a")), want: "allowed; write; run u; write; fail: the flow has made 10000 calls..."},
		},
	} {
		t.Run(name, func(t *testing.T) { s.play(t, Rules{}) })
	}
}
