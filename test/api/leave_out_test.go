package api

import (
	"context"
	"slices"
	"testing"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/campaign/leftout"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/test/harness"
)

func leaveOut(t *testing.T, c *Client, req *heddlev1.LeaveOutRequest) *heddlev1.LeaveOutResponse {
	t.Helper()
	res, err := c.LeaveOut(t.Context(), connect.NewRequest(req))
	if err != nil {
		t.Fatal(err)
	}
	return res.Msg
}

// However the attempt of a job ends that was left out while it ran, and whoever leads by then, the job does not start again.
func TestARunningJobThatIsLeftOutNeverStartsAgain(t *testing.T) {
	t.Parallel()
	config := harness.EngineConfig(t, Database(t))
	e := harness.StartEngine(t, config)
	c := Dial(t, e.Addr())
	ends := []heddlev1.Ending{
		heddlev1.Ending_ENDING_SUCCEEDED, heddlev1.Ending_ENDING_FAILED, heddlev1.Ending_ENDING_SNOOZED,
		heddlev1.Ending_ENDING_RELEASED, heddlev1.Ending_ENDING_CANCELLED,
	}
	gate, started := make(chan struct{}), make(chan struct{}, 20)
	handlers := map[string]Handler{"next": ok}
	for _, end := range ends {
		handlers[end.String()] = func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
			started <- struct{}{}
			<-gate
			return &heddlev1.AttemptReport{Ending: end}
		}
	}
	w := c.Work(10, handlers)
	var ids []string
	for _, end := range ends {
		id := c.Put(Graph(Batch("stage"), In("stage", withOptions(Job("mail", end.String()), QuickRetries(5))), Job("next", "next", After("stage"))))[0]
		ids = append(ids, id)
		await.Receive(t, "it starts", started)
		if res := leaveOut(t, c, &heddlev1.LeaveOutRequest{WorkflowId: id, Nodes: []int32{2}}); !slices.Equal(res.GetRunning(), []int32{2}) {
			t.Errorf("the answer is %v", res)
		}
	}
	harness.RestartEngine(t, e, config)
	close(gate)
	for i, id := range ids {
		c.WantThrough(id, stateSucceeded)
		want := stateSkipped
		if ends[i] == heddlev1.Ending_ENDING_SUCCEEDED {
			want = stateSucceeded
		}
		if job := c.JobOf(id, 2); job.GetState() != want || !job.GetLeftOut() {
			t.Errorf("after %s, the job is %v", ends[i], job)
		}
		c.Want(id, "next", stateSucceeded)
	}
	if n := w.Starts.Load(); int(n) != 2*len(ends) {
		t.Errorf("%d starts, want %d", n, 2*len(ends))
	}
}

func TestLeaveOut(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)

	t.Run("a job that was told to stop is not handed out after its lease was given back", func(t *testing.T) {
		started := make(chan struct{}, 2)
		first := c.Work(2, map[string]Handler{"held": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
			started <- struct{}{}
			return nil
		}})
		ids := c.Put(Lone("held", "", nil), Lone("held", "", nil))
		await.Receive(t, "it starts", started)
		await.Receive(t, "it starts", started)
		session := first.Session.Load()
		first.Die()
		leaveOut(t, c, &heddlev1.LeaveOutRequest{WorkflowId: ids[0], Nodes: []int32{1}})
		if _, err := c.Cancel(t.Context(), connect.NewRequest(&heddlev1.CancelRequest{WorkflowId: ids[1]})); err != nil {
			t.Fatal(err)
		}
		if _, err := c.CloseSession(t.Context(), connect.NewRequest(&heddlev1.CloseSessionRequest{Session: session})); err != nil {
			t.Fatal(err)
		}
		second := c.Work(2, map[string]Handler{"held": ok})
		c.Want(ids[0], "", stateSucceeded)
		c.Want(ids[1], "", stateCancelled)
		if job := c.JobOf(ids[0], 1); job.GetState() != stateSkipped || second.Starts.Load() != 0 {
			t.Errorf("%d jobs have started again, and the first is %v", second.Starts.Load(), job)
		}
	})

	t.Run("jobs that are added later are left out by their keys", func(t *testing.T) {
		keyed := func(name, keys string) *heddlev1.NodeSpec {
			return withOptions(Job(name, "leaf"), &heddlev1.JobOptions{Headers: map[string]string{leftout.KeysHeader: keys}})
		}
		id := c.Put(Graph(Job("plan", "plan"), Job("other", "leaf")))[0]
		leaveOut(t, c, &heddlev1.LeaveOutRequest{WorkflowId: id, Keys: []string{"bob"}})
		c.Work(2, map[string]Handler{"leaf": ok, "plan": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
			r := Succeed("")
			r.Then = &heddlev1.Graph{Nodes: []*heddlev1.NodeSpec{keyed("ann", "ann"), keyed("bob", "42 bob")}}
			return r
		}})
		c.Want(id, "", stateSucceeded)
		added := &heddlev1.Graph{Nodes: []*heddlev1.NodeSpec{keyed("bobby", "bobby"), keyed("bob-again", "bob")}}
		if _, err := c.Append(t.Context(), connect.NewRequest(&heddlev1.AppendRequest{WorkflowId: id, Graph: added})); err != nil {
			t.Fatal(err)
		}
		c.Want(id, "", stateSucceeded)
		for name, want := range map[string]heddlev1.State{"ann": stateSucceeded, "bob": stateSkipped, "bobby": stateSucceeded, "bob-again": stateSkipped} {
			c.Want(id, name, want)
		}

		ask := &heddlev1.LeaveOutRequest{WorkflowId: id, Keys: []string{"ann", "bob"}, OnlyAsk: true}
		if got := leaveOut(t, c, ask).GetRemembered(); !slices.Equal(got, []string{"bob"}) {
			t.Errorf("the workflow remembers %q", got)
		}
		if _, err := c.Delete(t.Context(), connect.NewRequest(&heddlev1.DeleteRequest{WorkflowId: id})); err != nil {
			t.Fatal(err)
		}
		if got := leaveOut(t, c, ask).GetRemembered(); len(got) > 0 {
			t.Errorf("after its delete, the workflow remembers %q", got)
		}
	})
}
