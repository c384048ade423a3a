package round

import (
	"context"
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
)

// beforeRelease leaves a flow that has run the step a, and waits for the child b.
var beforeRelease = move{code: do(step("a"), child("b")), want: "run a; write; start b; park for b"}

func TestReleases(t *testing.T) {
	playStories(t, Rules{}, map[string]story{
		"a call above the flow's place is late, and keeps the clock": {
			beforeRelease,
			{after: passes(time.Hour), code: do(step("new"), readTime, step("a"), child("b")), want: "run new; new is late; write; park for b"},
			{after: succeeds("b"), want: "return NEW 12:00 A B"},
		},
		"a call before an awaited answer is late": {
			beforeRelease, {code: do(step("a"), start("b"), step("new"), get("b")), want: "run new; new is late; write; park for b"},
		},
		"a call below the flow's place is not": {
			beforeRelease, {after: succeeds("b"), code: do(step("a"), child("b"), step("new")), want: "run new; write; return A B NEW"},
		},
		"a removed call is reported once": {
			beforeRelease, {code: child("b"), want: "unreached [0]; park for b"}, {want: "park for b"},
		},
		"calls may change their order": {beforeRelease, {after: succeeds("b"), code: do(child("b"), step("a")), want: "return B A"}},
		"another type":                 {beforeRelease, {code: start("a"), want: `stuck: the call "a" is stored as a step, but is now a job of "a"...`}},
		"another kind":                 {beforeRelease, {code: startWith(childKey("b", "c"), "b"), want: `stuck: the call "b" is stored as a job of "b", but is now a job of "c"...`}},
		"different arguments":          {beforeRelease, {code: startWith(childKey("b", "b"), "c"), want: `stuck: the call "b" was started with different arguments...`}},
		"another name":                 {beforeRelease, {code: startWith(childKey("c", "b"), "b"), want: `stuck: the new call "c" has the same kind and arguments as the stored call "b"...`}},
		"Since keeps the old branch for a flow that is past it": {
			beforeRelease, {code: do(since(step("new"), step("a")), child("b")), want: "park for b"},
		},
		"Since takes the new branch for good, and makes the flow strict": {
			{code: do(since(step("new"), step("a")), child("b")), want: "write; run new; write; start b; park for b"},
			{want: "park for b"},
			{code: beforeRelease.code, want: "stuck: the flow is strict..."},
		},
		"code without a Since passes over its new branch only if an older SDK has stored the marker": {
			{code: do(since(step("new"), do()), child("b")), want: "write; run new; write; start b; park for b"},
			{code: child("b"), want: `stuck: the flow made the call "new" after...`},
			{after: func(e *fakeEngine) { e.state.Calls[0].Notes.GuardsBranch = false }, want: "unreached [1]; park for b"},
		},
	})
}

func TestStrictFlows(t *testing.T) {
	begun := move{code: beforeRelease.code, want: "write; run a; write; start b; park for b"}
	playStories(t, Rules{Strict: true}, map[string]story{
		"no late call":   {begun, {code: do(step("new"), begun.code), want: `stuck: the flow is strict (it must replay its stored calls first) and has stored the call "a", but its code now makes the new call "new"...`}},
		"no early end":   {begun, {code: step("a"), want: `stuck: the flow is strict (it must replay its stored calls first) and has stored the call "b", but its code now returns...`}},
		"new calls last": {begun, {after: succeeds("b"), code: do(begun.code, child("c")), want: "start c; park for c"}},
		"a step that was cut off cannot be renamed": {
			{code: stepThat("a", panics), want: "write; run a; cut off; stuck: ...oops..."},
			{code: step("renamed"), want: `stuck: the flow is strict (it must replay its stored calls first) and has stored the call "a"...`},
		},
	})
}

func TestPreview(t *testing.T) {
	stored := do(step("a"), undo(step("u")), child("b"))
	for name, c := range map[string]struct {
		code action
		want []FindingKind
	}{
		"the same code":        {stored, nil},
		"a new step above":     {do(step("new"), stored), []FindingKind{LateCall, StuckIfCancelled}},
		"a removed step":       {do(undo(step("u")), child("b")), []FindingKind{Unreached}},
		"an early return":      {do(step("a"), undo(step("u"))), []FindingKind{EndsEarly, Unreached, StuckIfCancelled}},
		"another type of call": {child("a"), []FindingKind{Stuck}},
	} {
		t.Run(name, func(t *testing.T) {
			e := newFakeEngine()
			e.playRound(t, Rules{}, stored)
			e.log = nil
			before := proto.CloneOf(e.state)
			findings := Preview(t.Context(), func(ctx context.Context, _ []byte) ([]byte, error) {
				return Run(ctx, Rules{}, func(r *Round) ([]byte, error) {
					return nil, c.code(&function{Round: r, fake: e, started: map[string]*Call{}})
				})
			}, e.lease, e.state, nil)
			var got []FindingKind
			for _, finding := range findings {
				got = append(got, finding.Kind)
			}
			if fmt.Sprint(got) != fmt.Sprint(c.want) {
				t.Errorf("the findings are %v, want the kinds %v", findings, c.want)
			}
			if len(e.log) > 0 || !proto.Equal(e.state, before) {
				t.Errorf("the preview has done %q, and has left the state %v", e.log, e.state)
			}
		})
	}
}
