package store

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	joins    = heddlev1.OnConflict_ON_CONFLICT_JOIN
	refuses  = heddlev1.OnConflict_ON_CONFLICT_REFUSE
	replaces = heddlev1.OnConflict_ON_CONFLICT_REPLACE
	runAgain = heddlev1.OnConflict_ON_CONFLICT_RUN_AGAIN
)

// keyedJob is a lone job with a unique key, as a client sends it.
func keyedJob(t testing.TB, key string, conflict heddlev1.OnConflict, change ...func(*heddlev1.Submission)) model.Submission {
	t.Helper()
	s := &heddlev1.Submission{
		Id: newID().String(), Unique: key, OnConflict: conflict,
		Work: &heddlev1.Submission_Job{Job: &heddlev1.JobSpec{Kind: "order", Args: []byte(`{}`)}},
	}
	for _, f := range change {
		f(s)
	}
	sub, err := wire.DefaultLimits().Submission(s)
	if err != nil {
		t.Fatal(err)
	}
	return sub
}

// graphWith gives the job's place to a graph of these kinds.
func graphWith(kinds ...string) func(*heddlev1.Submission) {
	return func(s *heddlev1.Submission) {
		g := &heddlev1.Graph{}
		for _, kind := range kinds {
			g.Nodes = append(g.Nodes, &heddlev1.NodeSpec{Node: &heddlev1.NodeSpec_Job{Job: &heddlev1.JobSpec{Kind: kind}}})
		}
		s.Name, s.Work = "order", &heddlev1.Submission_Graph{Graph: g}
	}
}

func lasts(d time.Duration) func(*heddlev1.Submission) {
	return func(s *heddlev1.Submission) { s.UniqueFor = durationpb.New(d) }
}

// wants submits one and compares its run with what is expected.
func wants(t testing.TB, s *opened, sub model.Submission, how string, run uid.Workflow) model.Submitted {
	t.Helper()
	out := submitOne(t, s, sub)
	if out.How != how || out.Run != run {
		t.Fatalf("%s: %s by %s, want %s by %s", sub.ID, out.How, out.Run, how, run)
	}
	return out
}

// importAll empties the inbox.
func importAll(t testing.TB, s *opened) []model.Submitted {
	t.Helper()
	done, err := s.Import(context.Background(), wire.DefaultLimits().Decode, 100)
	if err != nil {
		t.Fatal(err)
	}
	return done
}

// A second submission joins the run that holds the key, until that has ended.
func TestJoinHolder(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*heddlev1.Submission){"a lone job": func(*heddlev1.Submission) {}, "a graph": graphWith("a", "b")} {
		t.Run(name, func(t *testing.T) {
			s := openStore(t)
			reign := newReign(t, s)
			first, second := keyedJob(t, "order-7", joins, change), keyedJob(t, "order-7", joins, change)
			made := wants(t, s, first, model.HowCreated, first.ID)
			if !made.Created {
				t.Error("the first one was not created")
			}
			if out := wants(t, s, second, model.HowJoined, first.ID); out.Created || len(out.Ready) > 0 {
				t.Errorf("joined: %+v", out)
			}
			refused := keyedJob(t, "order-7", refuses, change)
			out := s.Submit(t.Context(), []model.Submission{refused})[0]
			if !errors.Is(out.Err, model.ErrAlreadyExists) || !strings.Contains(out.Err.Error(), first.ID.String()) || !strings.Contains(out.Err.Error(), `"order-7"`) {
				t.Errorf("refused with %v", out.Err)
			}
			other := keyedJob(t, "order-7", joins, graphWith("a"), func(s *heddlev1.Submission) { s.Name = "invoice" })
			if out := s.Submit(t.Context(), []model.Submission{other})[0]; !errors.Is(out.Err, model.ErrAlreadyExists) {
				t.Errorf("an invoice joined an order: %+v", out)
			}
			var items []model.Finish
			for _, row := range made.Ready {
				items = append(items, finish(row, model.EndSucceeded))
			}
			mustFlush(t, s, reign, items...)
			third := keyedJob(t, "order-7", joins, change)
			wants(t, s, third, model.HowCreated, third.ID)
			// Whoever asks again gets the answer of then.
			wants(t, s, second, model.HowJoined, first.ID)
			wants(t, s, first, model.HowCreated, first.ID)
			if run, holds, err := s.Keys.Find(t.Context(), "order-7"); run != third.ID || !holds || err != nil {
				t.Errorf("found %s, %v, %v", run, holds, err)
			}
		})
	}
}

// However a run ends, its key is free; if it goes on again, it has its key, or is refused.
func TestEndsAndOtherLives(t *testing.T) {
	t.Parallel()
	cancel := func(t *testing.T, s *opened, reign model.Reign, out model.Submitted) {
		if _, err := s.Cancel(t.Context(), reign, out.ID, dag.Root, false, nil); err != nil {
			t.Fatal(err)
		}
	}
	fail := func(t *testing.T, s *opened, reign model.Reign, out model.Submitted) {
		mustFlush(t, s, reign, finish(out.Ready[0], model.EndFailed))
	}
	appended := func(t *testing.T, s *opened, reign model.Reign, out model.Submitted) {
		more := model.Chunk{Nodes: []model.NewNode{job("more")}}
		_, _, _, eff, err := s.Append(t.Context(), AppendRequest{Reign: &reign, ID: out.ID, Chunk: more})
		if err != nil {
			t.Fatal(err)
		}
		mustFlush(t, s, reign, finish(out.Ready[0], model.EndSucceeded)) // the row has a batch now
		wants(t, s, keyedJob(t, "k", joins), model.HowJoined, out.ID)
		mustFlush(t, s, reign, finish(eff.Ready[0], model.EndFailed))
	}
	for name, end := range map[string]func(*testing.T, *opened, model.Reign, model.Submitted){"cancelled": cancel, "failed": fail, "grown": appended} {
		t.Run(name, func(t *testing.T) {
			s := openStore(t)
			reign := newReign(t, s)
			first := submitOne(t, s, keyedJob(t, "k", joins))
			end(t, s, reign, first)
			second := keyedJob(t, "k", joins)
			made := wants(t, s, second, model.HowCreated, second.ID)
			_, _, err := s.Retry(t.Context(), reign, first.ID, model.Retry{}, nil)
			if !errors.Is(err, model.ErrRefused) || !strings.Contains(err.Error(), second.ID.String()) {
				t.Fatalf("retry beside the new holder: %v", err)
			}
			mustFlush(t, s, reign, finish(made.Ready[0], model.EndSucceeded))
			if _, _, err := s.Retry(t.Context(), reign, first.ID, model.Retry{}, nil); err != nil {
				t.Fatal(err)
			}
			wants(t, s, keyedJob(t, "k", joins), model.HowJoined, first.ID)
			if _, err := s.Cancel(t.Context(), reign, first.ID, dag.Root, false, nil); err != nil {
				t.Fatal(err)
			}
			if n := queryInt(t, s, `SELECT count(*) FROM unique_keys`); n != 0 {
				t.Errorf("%d keys are left", n)
			}
		})
	}
}

// A report that comes twice, or too late, ends nothing: the key stays.
func TestStaleReportFreesNothing(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	out := submitOne(t, s, keyedJob(t, "k", joins))
	stale := finish(out.Ready[0], model.EndSucceeded)
	mustFlush(t, s, reign, again(out.Ready[0], model.EndTimeout))
	if answers, _, err := s.Flush(t.Context(), reign, []model.Finish{stale}); err != nil || !answers[0].Stale {
		t.Fatalf("%+v, %v", answers, err)
	}
	wants(t, s, keyedJob(t, "k", joins), model.HowJoined, out.ID)
}

// The holder's end lets one more run start, with the newest submission.
func TestRunAgain(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	content := func(args string) func(*heddlev1.Submission) {
		return func(s *heddlev1.Submission) { s.GetJob().Args = []byte(args) }
	}
	holder := submitOne(t, s, keyedJob(t, "k", runAgain))
	a, b := keyedJob(t, "k", runAgain, content(`"a"`)), keyedJob(t, "k", runAgain, content(`"b"`))
	next := submitOne(t, s, a).Run
	wants(t, s, b, model.HowWaits, next)
	wants(t, s, a, model.HowWaits, next) // only repeated
	if done := importAll(t, s); len(done) != 0 {
		t.Fatalf("%+v started beside the holder", done)
	}
	var waits *model.WaitsError
	if err := s.Keys.ExplainMissingRun(t.Context(), next); !errors.As(err, &waits) || waits.Holder != holder.ID {
		t.Errorf("a: %v", err)
	}
	var joined *model.JoinedError
	if err := s.Keys.ExplainMissingRun(t.Context(), b.ID); !errors.As(err, &joined) || joined.Run != next {
		t.Errorf("b: %v", err)
	}
	mustFlush(t, s, reign, finish(holder.Ready[0], model.EndFailed))
	wants(t, s, a, model.HowJoined, next) // it lies in the inbox
	wants(t, s, keyedJob(t, "k", joins), model.HowJoined, next)
	done := importAll(t, s)
	if len(done) != 1 || done[0].Err != nil || !done[0].Created || string(done[0].Ready[0].Args) != `"b"` {
		t.Fatalf("after the end: %+v", done)
	}
	mustFlush(t, s, reign, finish(done[0].Ready[0], model.EndSucceeded))
	if n := queryInt(t, s, `SELECT count(*) FROM unique_keys`); n != 0 {
		t.Errorf("%d keys are left", n)
	}
}

// A key may be kept beyond the end, and is free once its time is over or its run deleted.
func TestUniqueFor(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	end := func(out model.Submitted) { mustFlush(t, s, reign, finish(out.Ready[0], model.EndSucceeded)) }
	first := submitOne(t, s, keyedJob(t, "k", joins, lasts(time.Hour)))
	end(first)
	wants(t, s, keyedJob(t, "k", runAgain), model.HowJoined, first.ID)
	exec(t, s, `UPDATE unique_keys SET expires_at = now()`)
	second := submitOne(t, s, keyedJob(t, "k", joins, lasts(100*365*24*time.Hour)))
	if !second.Created {
		t.Fatalf("after its time: %+v", second)
	}
	exec(t, s, `UPDATE unique_keys SET expires_at = now()`) // a run that goes on keeps it
	wants(t, s, keyedJob(t, "k", joins), model.HowJoined, second.ID)
	exec(t, s, `UPDATE unique_keys SET expires_at = now() + interval '100 years'`)
	end(second)
	wants(t, s, keyedJob(t, "k", joins), model.HowJoined, second.ID)
	if err := s.Delete(t.Context(), second.ID); err != nil {
		t.Fatal(err)
	}
	third := keyedJob(t, "k", joins)
	wants(t, s, third, model.HowCreated, third.ID)
}

// A streamed graph takes its key last.
func TestStreamWithKey(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	stream := func(id uid.Workflow) (model.Submitted, error) {
		nodes := []model.NewNode{job("a")}
		header := model.Submission{ID: id, Name: "order", Unique: &model.Unique{Key: "k", Work: "workflow order"}}
		return s.SubmitStream(t.Context(), header, chunks(announced(nodes, nil), nil, 1, io.EOF))
	}
	first, second := newID(), newID()
	for _, want := range []model.Submitted{
		{ID: first, Run: first, How: model.HowCreated}, {ID: second, Run: first, How: model.HowJoined},
		{ID: second, Run: first, How: model.HowJoined}, {ID: first, Run: first, How: model.HowCreated},
	} {
		got, err := stream(want.ID)
		if err != nil || got.Run != want.Run || got.How != want.How {
			t.Fatalf("%+v, %v, want %+v", got, err, want)
		}
	}
	if n := queryInt(t, s, `SELECT count(*) FROM jobs`); n != 1 {
		t.Errorf("%d jobs", n)
	}
	if _, err := s.Cancel(t.Context(), reign, first, dag.Root, false, nil); err != nil {
		t.Fatal(err)
	}
	if got, err := stream(newID()); err != nil || !got.Created {
		t.Errorf("after the end: %+v, %v", got, err)
	}
}

// People see the key, and find by it.
func TestViewsShowKeys(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	ctx := t.Context()
	lone := submitOne(t, s, keyedJob(t, "k", joins))
	mustFlush(t, s, reign, finish(lone.Ready[0], model.EndFailed))
	graph := submitOne(t, s, keyedJob(t, "k", joins, graphWith("a", "b")))
	submitOne(t, s, keyedJob(t, "other", joins))
	submitOne(t, s, keyedJob(t, "another", joins, graphWith("a")))
	for _, id := range []uid.Workflow{lone.ID, graph.ID} {
		if w, err := s.Workflow(ctx, id); err != nil || w.GetUnique() != "k" {
			t.Errorf("%s: %v, %v", id, w, err)
		}
	}
	key := "k"
	for _, filter := range []*heddlev1.JobFilter{{Unique: &key}, {Unique: &key, States: []heddlev1.State{heddlev1.State_STATE_FAILED}}} {
		jobs, err := s.Jobs(ctx, &heddlev1.JobServiceListRequest{Filter: filter})
		if err != nil || len(jobs.GetJobs()) != 1 || jobs.GetJobs()[0].GetWorkflowId() != lone.ID.String() || jobs.GetJobs()[0].GetUnique() != "k" {
			t.Errorf("jobs: %v, %v", jobs, err)
		}
	}
	if job, err := s.Job(ctx, uid.Job{Workflow: lone.ID, Node: 1}); err != nil || job.GetUnique() != "k" {
		t.Errorf("job: %v, %v", job, err)
	}
	list, err := s.Workflows(ctx, &heddlev1.ListRequest{Unique: "k"})
	if err != nil || len(list.GetWorkflows()) != 1 || list.GetWorkflows()[0].GetId() != graph.ID.String() || list.GetWorkflows()[0].GetUnique() != "k" {
		t.Errorf("workflows: %v, %v", list, err)
	}
}

// The leader creates runs with keys inside its own transactions.
func TestCreateWithinTakesKeys(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	over := submitOne(t, s, keyedJob(t, "over", joins, lasts(time.Hour)))
	mustFlush(t, s, reign, finish(over.Ready[0], model.EndSucceeded))
	exec(t, s, `UPDATE unique_keys SET expires_at = now()`)
	holder := submitOne(t, s, keyedJob(t, "taken", joins))
	subs := []model.Submission{
		keyedJob(t, "over", joins), keyedJob(t, "taken", joins), lone("mail"), keyedJob(t, "free", joins, graphWith("a")), keyedJob(t, "taken", refuses),
	}
	var c *Creation
	err := s.InFencedTx(t.Context(), reign, func(tx pgx.Tx) (err error) {
		c, err = s.CreateWithin(t.Context(), tx, subs)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	became := c.Results()
	for i, want := range []uid.Workflow{subs[0].ID, holder.ID, subs[2].ID, subs[3].ID} {
		if b := became[i]; b.Run != want || b.Err != nil || b.KeyIsChangingHands || b.Joined != (want == holder.ID) {
			t.Errorf("submission %d: %+v, want %s", i, b, want)
		}
	}
	if err := became[4].Err; !errors.Is(err, model.ErrKeyTaken) {
		t.Errorf("refused with %v", err)
	}
	created := 0
	for _, out := range c.Committed() {
		if out.Created && len(out.Ready) == 1 {
			created++
		}
	}
	if created != 3 {
		t.Errorf("%d were created", created)
	}
}
