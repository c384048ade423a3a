package problems

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/thresholds"
)

var limits = thresholds.Default().Problems

// scene plays looks, ten seconds apart, on a table in memory.
type scene struct {
	now     time.Time
	watch   Watch
	rows    map[string]*told
	partial bool
}

func newScene() *scene { return &scene{now: time.Unix(1e9, 0), rows: map[string]*told{}} }

// pass lets time pass with these problems, and returns the titles of the messages.
func (s *scene) pass(d time.Duration, all ...*heddlev1.Problem) (said []string) {
	for end := s.now.Add(d); s.now.Before(end); s.now = s.now.Add(10 * time.Second) {
		found := &model.Problems{At: s.now, All: all}
		if s.partial {
			found.MarkUnread(heddlev1.ProblemType_PROBLEM_TYPE_FAILURES, heddlev1.ProblemType_PROBLEM_TYPE_HELD_BACK)
		}
		changed, messages := s.watch.decide(slices.Collect(maps.Values(s.rows)), s.watch.due(found, &Job{kind: "http", queue: "default"}), found, &limits)
		for _, c := range changed {
			s.rows[c.key] = c
		}
		for _, m := range messages {
			said = append(said, fmt.Sprint(fields(m, "")["title"]))
		}
	}
	return said
}

func failing(kind, cause string, jobs int64) *heddlev1.Problem {
	return &heddlev1.Problem{
		Type: heddlev1.ProblemType_PROBLEM_TYPE_FAILURES, Subject: kind, Title: kind, Cause: cause, Count: &heddlev1.Count{N: jobs}, Ongoing: true,
		Failures: &heddlev1.FailureGroup{Error: cause},
	}
}

func want(t *testing.T, what string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: %q, want %q", what, got, want)
	}
}

func TestOneMessageForEachCause(t *testing.T) {
	s := newScene()
	old := failing("mail", "busy", 9)
	old.Ongoing = false
	want(t, "begin", s.pass(time.Minute, failing("pay", "expired", 1), old), "pay")
	want(t, "more of the same", s.pass(time.Hour, failing("pay", "expired", 2000)))
	want(t, "a short pause", s.pass(time.Minute))
	want(t, "after the pause", s.pass(time.Minute, failing("pay", "expired", 2000)))
	s.watch, s.now = Watch{}, s.now.Add(time.Hour)
	want(t, "a new leader, before any job has run", s.pass(time.Minute))
	want(t, "a new leader", s.pass(time.Minute, failing("pay", "expired", 2001)))
	s.partial = true
	want(t, "hidden by others", s.pass(time.Hour))
	s.partial = false
	want(t, "end", s.pass(time.Hour), "Over: pay")
}

// A problem that comes and goes is told less and less, and anew after a quiet day.
func TestNoFlapping(t *testing.T) {
	s := newScene()
	var said []string
	for range 100 {
		said = append(said, s.pass(time.Minute, failing("pay", "busy", 1))...)
		said = append(said, s.pass(10*time.Minute)...)
	}
	want(t, "a hundred times", said, "pay", "Over: pay", "pay")
	want(t, "a quiet day", s.pass(25*time.Hour), "Over: pay")
	want(t, "after it", append(s.pass(time.Minute, failing("pay", "busy", 1)), s.pass(3*time.Minute)...), "pay", "Over: pay")
}

func TestWhatIsNotWorthAMessage(t *testing.T) {
	s := newScene()
	queue := &heddlev1.Problem{Type: heddlev1.ProblemType_PROBLEM_TYPE_NO_WORKER, Title: "queue", Ongoing: true}
	closed := func(name string, d time.Duration) *heddlev1.Problem {
		return &heddlev1.Problem{
			Type: heddlev1.ProblemType_PROBLEM_TYPE_CLOSED, Subject: name, Title: name, Ongoing: true, First: timestamppb.New(s.now), Until: timestamppb.New(s.now.Add(d)),
		}
	}
	for range 3 {
		want(t, "a deploy", append(s.pass(20*time.Second, queue), s.pass(time.Minute)...))
	}
	want(t, "no worker", s.pass(time.Minute, queue), "queue")
	want(t, "closed", s.pass(time.Minute, queue, closed("smtp/a", 5*time.Second), closed("kind/http", time.Hour), closed("smtp/b", time.Hour)), "smtp/b")
}

func TestJobsThatAreHeldBack(t *testing.T) {
	s := newScene()
	schedule := &heddlev1.Problem{Type: heddlev1.ProblemType_PROBLEM_TYPE_SCHEDULE_FAILS, Subject: "smtp", Title: "schedule", Ongoing: true}
	held := &heddlev1.Problem{Type: heddlev1.ProblemType_PROBLEM_TYPE_HELD_BACK, Subject: "smtp", Title: "held", Ongoing: true, First: timestamppb.New(s.now)}
	want(t, "for a moment", s.pass(time.Minute, schedule, held), "schedule")
	want(t, "for long", s.pass(time.Hour, schedule, held), "held")
	want(t, "end", s.pass(time.Hour, schedule), "Over: held")
}

func TestDeclinedWorkIsReportedAfterTenMinutes(t *testing.T) {
	s := newScene()
	declined := &heddlev1.Problem{Type: heddlev1.ProblemType_PROBLEM_TYPE_DECLINED, Subject: "refund", Title: "waits", Ongoing: true, First: timestamppb.New(s.now)}
	want(t, "during a deploy", s.pass(10*time.Minute, declined))
	want(t, "after ten minutes", s.pass(10*time.Second, declined), "waits")
	want(t, "end", s.pass(time.Hour), "Over: waits")
}

func TestFloodsShareAMessage(t *testing.T) {
	s := newScene()
	var said []string
	for i := range 200 { // errors that differ in a name
		said = append(said, s.pass(time.Minute, failing("import", fmt.Sprint("no such user ", i), 1))...)
	}
	if len(said) != 2*limits.MaxCausesOfKind+1 {
		t.Errorf("200 causes of one kind: %q", said)
	}
	want(t, "a large cause of that kind", s.pass(time.Minute, failing("import", "disk full", 50)), "import")

	var all []*heddlev1.Problem
	for i := range 1000 {
		all = append(all, failing(fmt.Sprint("kind ", i), "no database", 50))
	}
	if said := newScene().pass(time.Minute, all...); len(said) != limits.MaxOpenNotified+1 || !strings.HasPrefix(said[limits.MaxOpenNotified], "Too many problems to report individually") {
		t.Errorf("1000 kinds: %q", said)
	}
}

func TestStuckFlowsAndEachMarkHaveMessagesOfTheirOwn(t *testing.T) {
	stuck := failing("flow:sell", "panic", 1)
	stuck.Type = heddlev1.ProblemType_PROBLEM_TYPE_STUCK
	all := []*heddlev1.Problem{failing("flow:sell", "panic", 1), stuck}
	for _, mark := range []heddlev1.Mark{heddlev1.Mark_MARK_UNDO_FAILED, heddlev1.Mark_MARK_UNSURE} {
		all = append(all, &heddlev1.Problem{Type: heddlev1.ProblemType_PROBLEM_TYPE_MARKED, Subject: "flow:sell", Mark: mark, Ongoing: true})
	}
	if said := newScene().pass(time.Hour, all...); len(said) != len(all) {
		t.Errorf("the messages are %q", said)
	}
}

func TestAnIncompleteSearchEndsNoProblemThatItMayHaveMissed(t *testing.T) {
	s := newScene()
	held := &heddlev1.Problem{Type: heddlev1.ProblemType_PROBLEM_TYPE_HELD_BACK, Title: "held", Ongoing: true}
	queue := &heddlev1.Problem{Type: heddlev1.ProblemType_PROBLEM_TYPE_NO_WORKER, Title: "queue", Ongoing: true}
	want(t, "begin", s.pass(time.Minute, failing("pay", "expired", 1), held, queue), "pay", "held", "queue")
	s.partial = true
	want(t, "two days of incomplete searches", s.pass(48*time.Hour), "Over: queue")
	s.partial = false
	want(t, "a complete search", slices.Sorted(slices.Values(s.pass(time.Minute))), "Over: held", "Over: pay")
}

func TestTooManyProblemsStaysOpenOnlyForTheTypesThatItCombines(t *testing.T) {
	for problemType, wantOver := range map[heddlev1.ProblemType]bool{
		heddlev1.ProblemType_PROBLEM_TYPE_STUCK: true, heddlev1.ProblemType_PROBLEM_TYPE_NO_WORKER: true,
		heddlev1.ProblemType_PROBLEM_TYPE_FAILURES: false, heddlev1.ProblemType_PROBLEM_TYPE_HELD_BACK: false,
	} {
		s := newScene()
		var all []*heddlev1.Problem
		for i := range limits.MaxOpenNotified + 1 {
			p := &heddlev1.Problem{Type: problemType, Subject: fmt.Sprint(i), Ongoing: true}
			if problemType == heddlev1.ProblemType_PROBLEM_TYPE_FAILURES {
				p = failing("send", fmt.Sprint("wording ", i), 1)
			}
			all = append(all, p)
		}
		s.pass(time.Minute, all...)
		s.watch, s.partial = Watch{}, true // a new leader
		if said := s.pass(time.Hour); slices.Contains(said, "Over: Too many problems to report individually") != wantOver {
			t.Errorf("%v: the messages are %q", problemType, said)
		}
	}
}

func TestAFloodSilencesNoOtherClassOfProblems(t *testing.T) {
	s := newScene()
	var all []*heddlev1.Problem
	for i := range 40 {
		all = append(all, failing("send", fmt.Sprint("wording ", i), 10))
	}
	s.pass(time.Minute, all...)
	all = append(all, failing("sync", "down", 1))
	want(t, "another kind", s.pass(time.Minute, all...), "sync")
	for i := range 40 {
		all = append(all, failing(fmt.Sprint("kind ", i), "down", 10))
	}
	s.pass(time.Minute, all...)
	payroll := failing("pay", "rejected", 1)
	payroll.InFailedRuns = true
	queue := &heddlev1.Problem{Type: heddlev1.ProblemType_PROBLEM_TYPE_NO_WORKER, Title: "queue", Ongoing: true}
	want(t, "a held run and a queue", s.pass(time.Minute, append(all, payroll, queue)...), "pay", "queue")
}
