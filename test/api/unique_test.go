package api

import (
	"context"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/test/harness"
)

// unique is a lone job with a unique key.
func unique(key string, conflict heddlev1.OnConflict) *heddlev1.Submission {
	s := enginetest.Lone("order", `"A-1"`, nil)
	s.Unique, s.OnConflict = key, conflict
	return s
}

// sends submits one and returns its answer. While there is no leader, it tries again.
func sends(t *testing.T, c *enginetest.Client, s *heddlev1.Submission) (r *heddlev1.SubmitResult) {
	t.Helper()
	await.Until(t, "an answer", func() bool {
		res, err := c.Submit(t.Context(), connect.NewRequest(&heddlev1.SubmitRequest{Submissions: []*heddlev1.Submission{proto.CloneOf(s)}}))
		if connect.CodeOf(err) == connect.CodeUnavailable {
			return false
		}
		if err != nil {
			t.Fatal(err)
		}
		r = res.Msg.GetResults()[0]
		return true
	})
	return r
}

// Two clicks on "order" make one workflow. Whatever somebody asks about the second one,
// the first one answers.
func TestTwoClicks(t *testing.T) {
	t.Parallel()
	e, c := harness.NewEngine(t, nil)
	first, second := unique("order-7", 0), unique("order-7", 0)
	if r := sends(t, c, first); r.GetSubmitted() != "created" || r.GetId() != first.GetId() || r.GetUnique() != "order-7" {
		t.Fatalf("first click: %v", r)
	}
	if r := sends(t, c, second); r.GetSubmitted() != "joined" || r.GetId() != first.GetId() || r.GetCreated() {
		t.Fatalf("second click: %v", r)
	}
	refused := unique("order-7", heddlev1.OnConflict_ON_CONFLICT_REFUSE)
	if r := sends(t, c, refused); r.GetCode() != "already_exists" || !strings.Contains(r.GetMessage(), first.GetId()) {
		t.Errorf("refused: %v", r)
	}
	// In a transaction of one's own there is no answer yet.
	third, late := unique("order-7", 0), unique("order-7", heddlev1.OnConflict_ON_CONFLICT_REFUSE)
	conn, err := pgx.Connect(t.Context(), e.Config.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	for _, s := range []*heddlev1.Submission{third, late} {
		body, err := proto.Marshal(s)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Exec(t.Context(), "INSERT INTO heddle.submissions (workflow_id, part, parts, body) VALUES ($1, 0, 1, $2)", uuid.MustParse(s.GetId()), body); err != nil {
			t.Fatal(err)
		}
	}
	if r := c.Await(late.GetId(), ""); !r.GetRefused() || !strings.Contains(r.GetError(), first.GetId()) {
		t.Errorf("refused after the commit: %v", r)
	}
	work := c.Work(1, map[string]enginetest.Handler{"order": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport { return enginetest.Succeed(`"done"`) }})
	defer work.Stop()
	for _, s := range []*heddlev1.Submission{first, second, third} {
		if r := c.Await(s.GetId(), ""); string(r.GetResult()) != `"done"` {
			t.Errorf("%s: %v", s.GetId(), r)
		}
	}
	if found, err := c.Find(t.Context(), connect.NewRequest(&heddlev1.FindRequest{Unique: "order-7"})); err != nil || found.Msg.GetWorkflowId() != first.GetId() || found.Msg.GetHolds() {
		t.Errorf("find: %v, %v", found, err)
	}
	if _, err := c.Find(t.Context(), connect.NewRequest(&heddlev1.FindRequest{Unique: "order-8"})); connect.CodeOf(err) != connect.CodeNotFound {
		t.Errorf("find another: %v", err)
	}
	if stream, err := c.Results(t.Context(), connect.NewRequest(&heddlev1.ResultsRequest{WorkflowId: second.GetId()})); err != nil || !stream.Receive() || len(stream.Msg().GetResults()) != 1 {
		t.Errorf("results by the second click: %v, %v", stream.Msg(), err)
	}
}

// One more run starts when the holder has ended; those who wait for it may ask now.
func TestOneMoreRun(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	again := heddlev1.OnConflict_ON_CONFLICT_RUN_AGAIN
	holder := sends(t, c, unique("sync", again))
	next := sends(t, c, unique("sync", again))
	newest := sends(t, c, unique("sync", again))
	if next.GetSubmitted() != "waits" || newest.GetId() != next.GetId() || next.GetId() == holder.GetId() {
		t.Fatalf("%v, %v, %v", holder, next, newest)
	}
	if _, err := c.Get(t.Context(), connect.NewRequest(&heddlev1.GetRequest{WorkflowId: next.GetId()})); connect.CodeOf(err) != connect.CodeFailedPrecondition || !strings.Contains(err.Error(), holder.GetId()) {
		t.Errorf("get the one that waits: %v", err)
	}
	ended := make(chan *heddlev1.WaitResponse)
	go func() {
		defer close(ended) // also if the wait fails
		ended <- c.Await(next.GetId(), "")
	}()
	work := c.Work(1, map[string]enginetest.Handler{"order": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport { return enginetest.Succeed(`1`) }})
	defer work.Stop()
	if r := await.Receive(t, "it ends", ended); r.GetState() != heddlev1.State_STATE_SUCCEEDED {
		t.Errorf("the run that waited: %v", r)
	}
	c.Want(holder.GetId(), "", heddlev1.State_STATE_SUCCEEDED)
}

// A run that has not started makes room for a newer submission, whichever engine takes
// that; one that has started is joined.
func TestReplaceOne(t *testing.T) {
	t.Parallel()
	r := harness.NewCluster(t, nil, "a", "b", "c")
	r.Start("a", "b", "c")
	r.AwaitVoters("a", "b", "c")
	replace := heddlev1.OnConflict_ON_CONFLICT_REPLACE
	c := r.Dial("a")
	old := sends(t, c, unique("report", replace))
	for _, node := range []string{"a", "b", "c"} {
		c := r.Dial(node)
		next := sends(t, c, unique("report", replace))
		if next.GetSubmitted() != "replaced" || next.GetId() == old.GetId() {
			t.Fatalf("at %s: %v", node, next)
		}
		c.Want(old.GetId(), "", heddlev1.State_STATE_CANCELLED)
		old = next
	}
	begun, end := make(chan struct{}), make(chan struct{})
	work := c.Work(1, map[string]enginetest.Handler{"order": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
		close(begun)
		<-end
		return enginetest.Succeed(`1`)
	}})
	defer work.Stop()
	await.Receive(t, "it begins", begun)
	if next := sends(t, r.Dial("b"), unique("report", replace)); next.GetSubmitted() != "joined" || next.GetId() != old.GetId() {
		t.Errorf("beside one that runs: %v", next)
	}
	close(end)
	c.Want(old.GetId(), "", heddlev1.State_STATE_SUCCEEDED)
}
