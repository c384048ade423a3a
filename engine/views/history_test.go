package views

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// by is the context of what somebody does by hand.
func by(name string) context.Context {
	return access.With(context.Background(), access.Caller{Name: name, Role: access.Operator})
}

// ranAs is the end of an attempt that took as long.
func ranAs(row dispatch.Row, ending model.Ending, ran time.Duration, text string) model.Finish {
	f := finish(row, ending)
	f.Ran, f.Error = ran, text
	return f
}

// look reads a job, and checks that its workflow's events say as much about it.
func look(t *testing.T, s *opened, id uid.Workflow, node int32) *heddlev1.Job {
	t.Helper()
	job, err := s.Job(t.Context(), uid.Job{Workflow: id, Node: node})
	if err != nil {
		t.Fatal(err)
	}
	events, err := s.Events(t.Context(), id, &heddlev1.EventsRequest{Node: proto.Int32(node), PageSize: 500})
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range job.GetAttempts() {
		if !slices.ContainsFunc(events.GetEvents(), func(e *heddlev1.Event) bool {
			how := e.GetHow()
			if e.GetWhat() == "ended" {
				how = stateWord(e.GetState())
			}
			return e.GetAt().AsTime().Equal(a.GetFinishedAt().AsTime()) && how == a.GetHow() && e.GetError() == a.GetError() && e.GetAttempt() == a.GetAttempt()
		}) {
			t.Errorf("no event tells of %v", a)
		}
	}
	for _, a := range job.GetActions() {
		if a.GetNode() == node && !slices.ContainsFunc(events.GetEvents(), func(e *heddlev1.Event) bool { return proto.Equal(e, a) }) {
			t.Errorf("no event tells of %v", a)
		}
	}
	checkAttemptsOnPage(t, s, id, job)
	return job
}

// checkAttemptsOnPage checks that a page of nodes has the same attempts as the job's own view.
func checkAttemptsOnPage(t *testing.T, s *opened, id uid.Workflow, job *heddlev1.Job) {
	t.Helper()
	page, err := s.Nodes(t.Context(), id, dag.NoBatch, &heddlev1.NodesRequest{PageSize: 500, WithAttempts: true}, nil)
	if err != nil {
		t.Fatal(err)
	}
	isListed := slices.Contains(page.GetNodesWithAttempts(), job.GetNode())
	if isListed != (len(job.GetFormerArgs()) == 0) {
		t.Errorf("job %d has %d former arguments, and the page has the attempts of %v", job.GetNode(), len(job.GetFormerArgs()), page.GetNodesWithAttempts())
	}
	for _, onPage := range page.GetJobs() {
		if isListed && onPage.GetNode() == job.GetNode() && !slices.Equal(attemptsOf(onPage), attemptsOf(job)) {
			t.Errorf("the page has the attempts %q, want %q", attemptsOf(onPage), attemptsOf(job))
		}
		onPage.ArgsStart = ""
	}
	withoutArgs, err := s.Nodes(t.Context(), id, dag.NoBatch, &heddlev1.NodesRequest{PageSize: 500, WithAttempts: true, WithoutArgs: true}, nil)
	isSame := func(a, b *heddlev1.Job) bool {
		return a.GetUndone() == b.GetUndone() && a.GetArgsStart() == b.GetArgsStart()
	}
	if err != nil || !slices.EqualFunc(withoutArgs.GetJobs(), page.GetJobs(), isSame) {
		t.Errorf("without arguments, the page has %v, %v; want %v", withoutArgs.GetJobs(), err, page.GetJobs())
	}
}

// attemptsOf writes attempts in short, the newest first; the length only if it is
// known.
func attemptsOf(job *heddlev1.Job) []string {
	var out []string
	for _, a := range job.GetAttempts() {
		text := fmt.Sprintf("%d %s", a.GetAttempt(), a.GetHow())
		if a.GetStartedAt() != nil {
			text += " " + a.GetFinishedAt().AsTime().Sub(a.GetStartedAt().AsTime()).String()
		}
		if a.GetWorker() != "" {
			text += " on " + a.GetWorker()
		}
		if a.GetError() != "" {
			text += ": " + a.GetError()
		}
		if a.GetUndoneAt() != nil {
			text += ", undone"
		}
		out = append(out, text)
	}
	return out
}

func actionsOf(job *heddlev1.Job) []string {
	var out []string
	for _, a := range job.GetActions() {
		text := fmt.Sprintf("%s %d by %s", a.GetWhat(), a.GetNode(), a.GetAuthor())
		if a.GetNote() != "" {
			text += ": " + a.GetNote()
		}
		out = append(out, text)
	}
	return out
}

func same(t *testing.T, what string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: %q, want %q", what, got, want)
	}
}

// A retry by hand keeps the failure that it mends, whatever it was given for, and
// a job shows what was done around it.
func TestRetryKeepsEnds(t *testing.T) {
	s := openStore(t)
	reign := newReign(t, s)
	out := submitOne(t, s, graphOf([]model.NewNode{batch("emails"), in(1, job("mail")), in(1, job("log"))}, dag.Edge{Parent: 2, Child: 3, On: dag.Failed}))
	lost := again(out.Ready[0], model.EndLost)
	lost.Ran = -1
	row := mustFlush(t, s, reign, lost).Ready[0]
	row = mustFlush(t, s, reign, ranAs(row, model.EndFailed, 2*time.Second, "boom")).Ready[0] // the log, which waits for the failure
	mustFlush(t, s, reign, ranAs(row, model.EndSucceeded, time.Second, ""))
	if job := look(t, s, out.ID, 2); job.GetError() != "boom" || job.GetDismissed() {
		t.Errorf("before: %v", job)
	}

	for _, step := range []struct {
		node  dag.ID
		again []string // attempts of the job behind the failed one, which runs again each time
	}{
		{2, []string{"1 succeeded 1s on w, undone"}},
		{1, []string{"2 succeeded 1s on w, undone", "1 succeeded 1s on w, undone"}},
	} {
		_, eff, err := s.Retry(by("ada"), reign, out.ID, model.Retry{Nodes: []dag.ID{step.node}, Downstream: true, Despite: model.Despite{Names: []string{"log"}}}, nil)
		if err != nil || len(eff.Ready) != 1 {
			t.Fatalf("retry: %+v, %v", eff, err)
		}
		same(t, "what ran behind it", attemptsOf(look(t, s, out.ID, 3)), step.again...)
		row = mustFlush(t, s, reign, ranAs(eff.Ready[0], model.EndFailed, 3*time.Second, "bang")).Ready[0]
		mustFlush(t, s, reign, ranAs(row, model.EndSucceeded, time.Second, ""))
	}
	same(t, "attempts", attemptsOf(look(t, s, out.ID, 2)), "3 failed 3s on w: bang, undone", "2 failed 2s on w: boom, undone", "1 lost on w")
	same(t, "actions", actionsOf(look(t, s, out.ID, 2)), "retry 1 by ada", "retry 2 by ada")
	same(t, "actions on what made it run again", actionsOf(look(t, s, out.ID, 3)), "retry 1 by ada", "retry 2 by ada")
	if job := look(t, s, out.ID, 3); job.GetActions()[1].GetKind() != "mail" || job.GetActions()[0].GetName() != "emails" {
		t.Errorf("they do not say to what they were done: %v", job.GetActions())
	}
}

// Somebody dismisses a job long after it failed: nobody worked on it meanwhile.
func TestDismissedJobs(t *testing.T) {
	s := openStore(t)
	reign := newReign(t, s)
	for _, ending := range []model.Ending{model.EndFailed, model.EndCancelled} {
		for _, sub := range []model.Submission{lone("pay"), graphOf([]model.NewNode{job("pay"), job("ship")}, dag.Edge{Parent: 1, Child: 2})} {
			sub.ID = idAt(time.Now().Add(-time.Hour))
			row := submitOne(t, s, sub).Ready[0]
			exec(t, s, `UPDATE workflows SET created_at = created_at - interval '1 hour'`)
			f := ranAs(row, ending, 3*time.Second, "no answer")
			f.Ago = 22 * time.Minute
			mustFlush(t, s, reign, f)
			if _, _, err := s.Dismiss(access.WithNote(by("ada"), "paid by hand"), reign, sub.ID, model.Dismissal{Node: 1, Result: []byte("42")}, nil); err != nil {
				t.Fatal(err)
			}
			job := look(t, s, sub.ID, 1)
			if !job.GetDismissed() || job.GetStartedAt() != nil || job.GetWorker() != "" || job.GetError() != "" || string(job.GetResult()) != "42" {
				t.Errorf("the dismissed job is %v", job)
			}
			how, attempt := "failed", 1
			if ending == model.EndCancelled {
				how, attempt = "cancelled", 0
			}
			same(t, "attempts", attemptsOf(job), fmt.Sprintf("%d %s 3s on w: no answer, undone", attempt, how))
			same(t, "actions", actionsOf(job), "dismiss 1 by ada: paid by hand")
			if at := job.GetActions()[0].GetAt().AsTime(); !at.Equal(job.GetFinishedAt().AsTime()) || !at.Equal(job.GetAttempts()[0].GetUndoneAt().AsTime()) {
				t.Errorf("dismissed at %v, ended at %v", at, job.GetFinishedAt().AsTime())
			}
			worked(t, s, sub.ID, 3*time.Second)
		}
	}
}

// worked checks how long the timeline and the critical path take job 1 to have
// run; that of a strip to a bucket.
func worked(t *testing.T, s *opened, id uid.Workflow, want time.Duration) {
	t.Helper()
	const buckets = 800
	whole, err := s.TimelineOf(t.Context(), id, &heddlev1.TimelineRequest{Buckets: buckets})
	if err != nil {
		t.Fatal(err)
	}
	ran, width := 0, whole.GetTo().AsTime().Sub(whole.GetFrom().AsTime())/buckets
	for _, n := range whole.GetRows()[0].GetRunning() {
		ran += int(n)
	}
	if ran < 1 || time.Duration(ran-2)*width > want {
		t.Errorf("the strip has it run in %d buckets of %v, want %v", ran, width, want)
	}
	rows, err := s.TimelineOf(t.Context(), id, &heddlev1.TimelineRequest{Group: proto.Int32(0)})
	if err != nil {
		t.Fatal(err)
	}
	var spans time.Duration
	for _, span := range rows.GetJobs()[0].GetSpans() {
		if span.GetWhat() == "attempt" {
			spans += span.GetTo().AsTime().Sub(span.GetFrom().AsTime())
		}
	}
	if last := rows.GetJobs()[0].GetSpans()[len(rows.GetJobs()[0].GetSpans())-1]; last.GetWhat() != "dismissed" || !last.GetFrom().AsTime().After(time.Now().Add(-time.Minute)) {
		t.Errorf("its row ends with %v, want the dismissal", last)
	}
	if spans != want {
		t.Errorf("its row has it run for %v, want %v: %v", spans, want, rows.GetJobs()[0])
	}
	path, err := s.CriticalPath(t.Context(), id, &heddlev1.CriticalPathRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if step := path.GetSteps()[0]; step.GetNode() != 1 || step.GetStartedAt() != nil {
		t.Errorf("the critical path has the wait for the dismissal as work: %v", step)
	}
}

// What is done to the workflow shows on a job only until that has ended, and an
// append on the jobs that it added.
func TestActionsAroundJobs(t *testing.T) {
	s := openStore(t)
	reign := newReign(t, s)
	out := submitOne(t, s, graphOf([]model.NewNode{job("a"), job("b")}))
	pause := func(paused bool) {
		t.Helper()
		if _, err := s.SetPaused(by("bob"), reign, out.ID, paused); err != nil {
			t.Fatal(err)
		}
	}
	pause(true)
	pause(false)
	mustFlush(t, s, reign, finish(out.Ready[0], model.EndSucceeded))
	first, _, _, _, err := s.Append(by("eve"), store.AppendRequest{Reign: &reign, ID: out.ID, Chunk: model.Chunk{Nodes: []model.NewNode{job("c"), job("d")}}})
	if err != nil || first != 3 {
		t.Fatalf("append: %d, %v", first, err)
	}
	_, _, _, _, err = s.Append(by("eve"), store.AppendRequest{Reign: &reign, ID: out.ID, Chunk: model.Chunk{Nodes: []model.NewNode{job("e")}}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Cancel(by("ada"), reign, out.ID, 0, false, nil); err != nil {
		t.Fatal(err)
	}
	for node, want := range map[int32][]string{
		1: {"resume 0 by bob", "pause 0 by bob"},
		2: {"cancel 0 by ada", "resume 0 by bob", "pause 0 by bob"},
		4: {"cancel 0 by ada", "append 3 by eve: 2 nodes", "resume 0 by bob", "pause 0 by bob"},
		5: {"cancel 0 by ada", "append 5 by eve: 1 nodes", "resume 0 by bob", "pause 0 by bob"},
	} {
		same(t, fmt.Sprintf("job %d", node), actionsOf(look(t, s, out.ID, node)), want...)
	}
}

// An operation leaves as much behind as a command, with its note.
func TestOperationsKeepEnds(t *testing.T) {
	s := openStore(t)
	reign := newReign(t, s)
	out := submitOne(t, s, graphOf([]model.NewNode{job("a"), job("b")}))
	for _, row := range out.Ready {
		mustFlush(t, s, reign, ranAs(row, model.EndFailed, time.Second, "boom"))
	}
	ids := &heddlev1.Selection{Ids: []string{uid.Job{Workflow: out.ID, Node: 1}.String(), uid.Job{Workflow: out.ID, Node: 2}.String()}}
	for _, action := range []heddlev1.Action{heddlev1.Action_ACTION_RETRY, actDismiss} {
		startOp(t, s, action, ids)
		for _, eff := range workOff(t, s, reign) {
			for _, row := range eff.Ready {
				mustFlush(t, s, reign, ranAs(row, model.EndFailed, time.Second, "bang"))
			}
		}
	}
	for node := range int32(2) {
		job := look(t, s, out.ID, node+1)
		same(t, "attempts", attemptsOf(job), "2 failed 1s on w: bang, undone", "1 failed 1s on w: boom, undone")
		same(t, "actions", actionsOf(job), fmt.Sprintf("dismiss %d by ada: by test", node+1), fmt.Sprintf("retry %d by ada: by test", node+1))
	}
}

// A job that failed in its queue shows that nobody ran it.
func TestRetryKeepsExpiredWaits(t *testing.T) {
	s := openStore(t)
	reign := newReign(t, s)
	out := submitOne(t, s, lone("a"))
	f := finish(out.Ready[0], model.EndFailed)
	f.Worker, f.Error = "", "waited too long"
	mustFlush(t, s, reign, f)
	if _, _, err := s.Retry(by("ada"), reign, out.ID, model.Retry{Nodes: []dag.ID{dag.Root}}, nil); err != nil {
		t.Fatal(err)
	}
	same(t, "attempts", attemptsOf(look(t, s, out.ID, 1)), "0 failed: waited too long, undone")
}
