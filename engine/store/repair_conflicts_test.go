package store

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/rules/conflict"
)

func TestWhichWorkARepairMustName(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	var many []string
	for i := range 21 {
		many = append(many, fmt.Sprint("m", i))
	}
	for _, c := range []struct{ name, graph, events, despite, missing string }{
		{"a branch that has not started", "s u<s:f", "", "", ""},
		{"a branch that has only failed", "s U(u v)<s:f w<U:f", "u- v- w-", "", ""},
		{"a job", "s u<s:f", "u+", "", "u"},
		{"a job by its name", "s u<s:f", "u+", "u", ""},
		{"a job by its kind", "s u<s:f v<u", "u+ v+", "k", ""},
		{"a refund after the alert", "s u<s:f v<u", "u+ v+", "u", "v"},
		{"a refund after a failed alert", "s u<s:f v<u:x", "u- v+", "u", "v"},
		{"a refund after a grace period", "s z?<s:f u<z", "z+ u+", "", "u"},
		{"a refund that was made by hand", "s u<s:f", "u- g:u", "", "u"},
		{"a batch of refunds that were made by hand", "s U(u)<s:f", "u- g:U", "", "u"},
		{"a resolved batch around the failure", "B(s u<s:f)", "u- g:B", "", ""},
		{"members by their batch", "s U(H(u) v)<s:f", "u+ v+", "U", ""},
		{"members by an inner batch", "s U(H(u) v)<s:f", "u+ v+", "H", "v"},
		{"a batch around the failure", "B(s u<s:f)", "u+", "B", "u"},
		{"several members", "s U(a b c d)<s:f", "a+ b+ c+ d+", "", "a b c d"},
		{"many members", "s U(" + strings.Join(many, " ") + ")<s:f", strings.Join(many, "+ ") + "+", "", "k"},
		{"the branch of a batch that stays failed", "B(s t) u<B:f", "t- u+", "", "u"},
		{"a job after a member", "s U(u v)<s:f w<u", "u+ w+", "U", "w"},
		{"added jobs", "s u<s:f", "u> +wf{a} u+ a> +wf{b} a+ b+", "u a", "b"},
		{"the branch of a batch", "B(s t) u<B:f", "t+ u+", "", "u"},
		{"the branch of a skipped job", "s t<s u<t:k", "u+", "", "u"},
		{"work that a success would also reach", "s u<s:f j<1/s,u r<u:a x<s:x", "u+ j+ r+ x+", "u", ""},
		{"a join of two parts of the branch", "s u<s:f v<s:f j<1/u,v", "u+ j+", "u", "j"},
		{"the branch of another failure", "s t u<t:f", "t- u+", "", ""},
	} {
		for _, command := range []string{"retry", "dismiss"} {
			r := playDescribed(t, s, reign, c.graph, "s- "+c.events)
			despite := model.Despite{Names: strings.Fields(c.despite)}
			repair := func(commands Commands) (err error) {
				if command == "retry" {
					_, _, err = commands.Retry(t.Context(), reign, r.id, model.Retry{Nodes: []dag.ID{r.ids["s"]}, Despite: despite}, nil)
				} else {
					_, _, err = commands.Dismiss(t.Context(), reign, r.id, model.Dismissal{Node: r.ids["s"], Despite: despite}, nil)
				}
				return err
			}
			planErr, err := repair(s.DryRun(&model.Plan{})), repair(s.Commands)
			var missing []string
			if refusal, isRefused := errors.AsType[*conflict.Error](err); isRefused {
				missing = refusal.Missing.List()
				despite.Names = append(despite.Names, missing...)
				if again := repair(s.Commands); again != nil { // so the refusal has changed nothing
					t.Errorf("%s: %s despite %q: %v", c.name, command, despite.Names, again)
				}
			}
			if strings.Join(missing, " ") != c.missing || (err != nil) != (c.missing != "") || fmt.Sprint(planErr) != fmt.Sprint(err) {
				t.Errorf("%s: %s lacks %q, want %q: %v; its plan: %v", c.name, command, missing, c.missing, err, planErr)
			}
		}
	}
}

// A half-done chain finishes before the retried job, so accepting its alert must not let its refund run.
func TestARetryMustNameTheJobsThatWouldRunFirst(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	for _, c := range []struct{ graph, events, missing string }{
		{"s u<s:f v<u", "s- u+", "v"},
		{"s u<s:f v<u", "s- u>", "v"},
		{"s u<s:f v<u w<v", "s- u+ v-", "v w"},
		{"s u<s:f V(a b)<u", "s- u+", "a b"},
		{"s U(u v<u)<s:f", "s- u+ v-", "v"},
		{"s U(H(u v<u) w)<s:f", "s- u+", "v"},
		{"s U(z? v)<s:f w<U", "s- z+", "v w"},
		{"s u<s:f v<s:f", "s- u+", ""},
		{"s U(u v)<s:f", "s- u>", ""},
		{"s u<s:f z?<u v<z", "s- u+", ""},
		{"B&(s t) v<t:c", "s- v+", "v"}, // t resumes with its batch
	} {
		r := playDescribed(t, s, reign, c.graph, c.events)
		retry := model.Retry{Nodes: []dag.ID{r.ids["s"]}, Despite: model.Despite{Names: []string{"u"}}}
		if strings.HasSuffix(c.events, "-") {
			retry.Nodes = nil
		}
		_, _, err := s.Retry(t.Context(), reign, r.id, retry, r.held())
		var missing []string
		if refusal, isRefused := errors.AsType[*conflict.Error](err); isRefused {
			missing = refusal.Missing.List()
		}
		if strings.Join(missing, " ") != c.missing || (err != nil) != (c.missing != "") {
			t.Errorf("%s | %s: the retry lacks %q, want %q: %v", c.graph, c.events, missing, c.missing, err)
		}
	}
}

// A retry conflicts with a failure branch even if it resets no job that has failed or was cancelled.
func TestARetryOfSkippedWorkMustNameItsBranch(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	for _, c := range []struct{ name, graph, events, target string }{
		{"an obsolete job", "s r<s:f u<r:f", "s- r- u+ r:wf s+", "r"},
		{"an obsolete batch", "s R(a b)<s:f u<R:f", "s- a+ b- u+ r:wf s+", "R"},
		{"a member of an obsolete batch", "s R(a b)<s:f u<b:f", "s- a+ b- u+ r:wf s+", "b"},
		{"a wait in an obsolete chain", "s r<s:f z?<r v<z u<v:k", "s- r+ r:s s+ u+", "z"},
		{"a cancelled batch whose jobs have succeeded", "B(a) v<B u<B:c", "a> c:B a+ u+", "B"},
	} {
		r := playDescribed(t, s, reign, c.graph, c.events)
		retry := model.Retry{Nodes: []dag.ID{r.ids[c.target]}}
		_, _, err := s.Retry(t.Context(), reign, r.id, retry, nil)
		if refusal, isRefused := errors.AsType[*conflict.Error](err); !isRefused || !slices.Equal(refusal.Missing.List(), []string{"u"}) {
			t.Errorf("%s: the retry is not refused because of u: %v", c.name, err)
			continue
		}
		retry.Despite.Names = []string{"u"}
		if _, _, err := s.Retry(t.Context(), reign, r.id, retry, nil); err != nil {
			t.Errorf("%s: the retry despite u: %v", c.name, err)
		}
	}
}

func TestADismissalDoesNotResumeAnEmailInDoubt(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	scene := newRetryScene(t, s, newReign(t, s), "B&(a doubt b c)", "a-", 0)
	repaired, _, err := s.Dismiss(t.Context(), scene.reign, scene.id, model.Dismissal{Node: scene.ids["a"]}, nil)
	scene.ok(err)
	scene.wantRuns("b c")
	if notes := strings.Join(repaired.BranchNotes(), " "); !strings.Contains(notes, "except for 1 job that may have been delivered") {
		t.Errorf("the notes are %q", notes)
	}
}

func TestARetryOmitsAStoppingJobThatSomebodyHasCancelled(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	for events, want := range map[string]string{"c:a": "b", "c:B": "b", "c:wf": "a b"} {
		scene := newRetryScene(t, s, reign, "B(a) b", "a> b- "+events, 0)
		repaired, _, err := s.Retry(t.Context(), reign, scene.id, model.Retry{}, scene.held())
		scene.ok(err)
		if omitted := repaired.Omitted[model.OmittedResolved]; (omitted == 1) != (want == "b") {
			t.Errorf("after %s, the retry reports %d omitted jobs", events, omitted)
		}
		scene.withReport = func(f *model.Finish) { f.Ran = time.Minute } // it was running before the cancellation
		scene.ok(scene.report(dag.Event{Node: scene.ids["a"], Outcome: dag.Cancelled}))
		scene.wantRuns(want)
		if repaired, _, err := s.Retry(t.Context(), reign, scene.id, model.Retry{}, nil); repaired.Jobs > 0 || (err != nil && !isCallersFault(err)) {
			t.Errorf("after %s, a second retry finds %d jobs: %v", events, repaired.Jobs, err)
		}
	}
}

func TestACancellationThatARerunHasRevertedResolvesNothing(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	scene := newRetryScene(t, s, reign, "x B(a b)<x", "x+ c:B", 0)
	_, _, err := s.Rerun(t.Context(), reign, scene.id, model.Rerun{Nodes: scene.nodes("x")}, nil)
	scene.ok(err)
	_, err = s.Cancel(t.Context(), reign, scene.id, dag.Root, false, nil)
	scene.ok(err)
	_, _, err = s.Retry(t.Context(), reign, scene.id, model.Retry{}, nil)
	scene.ok(err)
	scene.wantRuns("x, a b")
}

func TestAnOmittedStoppingJobHidesNoFailureOfALargeBatch(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	scene := newRetryScene(t, s, reign, "B(a b c d)", "a- b- c> d> c:c c:d", 1)
	_, _, err := s.Retry(t.Context(), reign, scene.id, model.Retry{}, scene.held())
	scene.ok(err)
	for _, stopping := range scene.nodes("c d") {
		scene.ok(scene.report(dag.Event{Node: stopping, Outcome: dag.Cancelled}))
	}
	scene.wantRuns("a b")
}

func TestAStoppingEmailIsNotRestartedIfItEndsInDoubt(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	for text, want := range map[string]string{"the server refused it": "a b", "it may have been delivered": "b"} {
		scene := newRetryScene(t, s, reign, "a b", "a> c:wf r:wf", 0)
		scene.withReport = func(f *model.Finish) { f.Error = text }
		scene.ok(scene.report(dag.Event{Node: scene.ids["a"], Outcome: dag.Failed}))
		scene.withReport = nil
		scene.wantRuns(want)
	}
}
