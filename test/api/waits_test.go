package api

import (
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/raftsched/fsm"
	"github.com/heddle-io/heddle/test/harness"
)

// waitNode is a node that waits.
func waitNode(name string, w *heddlev1.WaitSpec, after ...*heddlev1.ParentRef) *heddlev1.NodeSpec {
	return &heddlev1.NodeSpec{Name: name, Node: &heddlev1.NodeSpec_Wait{Wait: w}, After: after}
}

// signal sends one and returns the answer.
func signal(t *testing.T, c *enginetest.Client, r *heddlev1.SignalRequest) *heddlev1.SignalResponse {
	t.Helper()
	res, err := c.Signal(t.Context(), connect.NewRequest(r))
	if err != nil {
		t.Fatal(err)
	}
	return res.Msg
}

// An order waits for its payment; what comes after gets it. A second payment learns that
// there was one.
func TestSignal(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	paid := &heddlev1.WaitSpec{Signal: "order.paid", For: durationpb.New(48 * time.Hour)}
	work := c.Work(1, enginetest.Succeeding("invoice", "ship"))
	defer work.Stop()
	id := c.Put(enginetest.Graph(enginetest.Job("invoice", "invoice"), waitNode("paid", paid, enginetest.After("invoice")), enginetest.Job("ship", "ship", enginetest.After("paid"))))[0]
	c.Want(id, "invoice", heddlev1.State_STATE_SUCCEEDED)
	send := &heddlev1.SignalRequest{WorkflowId: id, Path: "paid", Signal: "order.paid", ValueJson: `{"cents":500}`}
	if a := signal(t, c, send); a.GetState() != heddlev1.State_STATE_SUCCEEDED {
		t.Errorf("first signal: %v", a)
	}
	if r := c.Want(id, "paid", heddlev1.State_STATE_SUCCEEDED); string(r.GetResult()) != `{"cents":500}` {
		t.Errorf("result: %s", r.GetResult())
	}
	if a := signal(t, c, send); a.GetState() != heddlev1.State_STATE_SUCCEEDED || a.GetNotTaken() {
		t.Errorf("the same again: %v", a)
	}
	c.Want(id, "", heddlev1.State_STATE_SUCCEEDED)
	send.ValueJson = `{"cents":700}`
	if _, err := c.Signal(t.Context(), connect.NewRequest(send)); connect.CodeOf(err) != connect.CodeFailedPrecondition {
		t.Errorf("second signal: %v", err)
	}
	if r := c.Want(id, "paid", heddlev1.State_STATE_SUCCEEDED); string(r.GetResult()) != `{"cents":500}` {
		t.Errorf("result after the second: %s", r.GetResult())
	}
}

// A signal that comes early is kept for its node, and the first one counts.
func TestSignalComesEarly(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	id := c.Put(enginetest.Graph(enginetest.Job("invoice", "invoice"), waitNode("paid", &heddlev1.WaitSpec{Signal: "order.paid"}, enginetest.After("invoice"))))[0]
	for _, value := range []string{"1", "2"} {
		if a := signal(t, c, &heddlev1.SignalRequest{WorkflowId: id, Path: "paid", ValueJson: value}); a.GetState() != heddlev1.State_STATE_BLOCKED {
			t.Errorf("signal %s: %v", value, a)
		}
	}
	work := c.Work(1, enginetest.Succeeding("invoice"))
	defer work.Stop()
	if r := c.Want(id, "paid", heddlev1.State_STATE_SUCCEEDED); string(r.GetResult()) != "1" {
		t.Errorf("result: %s", r.GetResult())
	}
	c.Want(id, "", heddlev1.State_STATE_SUCCEEDED)
}

// A rejection and a missed time limit take the failure edge. A retry waits again.
func TestWaitFails(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	work := c.Work(1, enginetest.Succeeding("remind"))
	defer work.Stop()
	id := c.Put(enginetest.Graph(
		waitNode("approved", &heddlev1.WaitSpec{Signal: "approved"}),
		waitNode("paid", &heddlev1.WaitSpec{Signal: "order.paid", For: durationpb.New(50 * time.Millisecond)}),
		enginetest.Job("remind", "remind", enginetest.After("paid", heddlev1.Outcome_OUTCOME_FAILED)),
	))[0]
	if r := c.Want(id, "paid", heddlev1.State_STATE_FAILED); r.GetError() != "no signal came in time" {
		t.Errorf("late: %v", r)
	}
	c.Want(id, "remind", heddlev1.State_STATE_SUCCEEDED)
	if a := signal(t, c, &heddlev1.SignalRequest{WorkflowId: id, Path: "approved", Reject: "too expensive"}); a.GetState() != heddlev1.State_STATE_FAILED || a.GetError() != "too expensive" {
		t.Errorf("rejected: %v", a)
	}
	if r := c.Want(id, "approved", heddlev1.State_STATE_FAILED); r.GetError() != "too expensive" {
		t.Errorf("rejected: %v", r)
	}
	if a := signal(t, c, &heddlev1.SignalRequest{WorkflowId: id, Path: "approved", ValueJson: "1"}); a.GetState() != heddlev1.State_STATE_FAILED || a.GetError() != "too expensive" {
		t.Errorf("after the rejection: %v", a)
	}
	if _, err := c.Retry(t.Context(), connect.NewRequest(&heddlev1.RetryRequest{WorkflowId: id, Path: "approved"})); err != nil {
		t.Fatal(err)
	}
	if j := c.JobOf(id, 1); j.GetState() != heddlev1.State_STATE_SCHEDULED {
		t.Errorf("after the retry: %v", j.GetState())
	}
	if a := signal(t, c, &heddlev1.SignalRequest{WorkflowId: id, Path: "approved", ValueJson: "2"}); a.GetState() != heddlev1.State_STATE_SUCCEEDED {
		t.Errorf("after the retry: %v", a)
	}
	c.Want(id, "approved", heddlev1.State_STATE_SUCCEEDED)
}

// However often the leader changes, and whether a signal comes before its node waits or
// after: each one that was accepted ends its wait, once.
func TestSignalsThroughTransfers(t *testing.T) {
	t.Parallel()
	r := harness.NewCluster(t, nil, "a", "b", "c")
	r.Start("a", "b", "c")
	r.AwaitVoters("a", "b", "c")
	r.AwaitFeature("a", fsm.FeatureWaits, 1)
	c := r.Dial("a")
	work := c.Work(4, enginetest.Succeeding("invoice"))
	defer work.Stop()
	var ids []string
	var senders sync.WaitGroup
	for i := range 600 {
		id := c.Put(enginetest.Graph(enginetest.Job("invoice", "invoice"), waitNode("paid", &heddlev1.WaitSpec{Signal: "order.paid"}, enginetest.After("invoice"))))[0]
		ids = append(ids, id)
		to := r.Dial([]string{"a", "b", "c"}[i%3])
		senders.Go(func() {
			await.Until(t, "an answer to the signal", func() bool {
				_, err := to.Signal(t.Context(), connect.NewRequest(&heddlev1.SignalRequest{WorkflowId: id, Path: "paid", ValueJson: strconv.Itoa(i)}))
				if code := connect.CodeOf(err); err != nil && code != connect.CodeUnavailable {
					t.Errorf("signal %d: %v", i, err)
				}
				return connect.CodeOf(err) != connect.CodeUnavailable
			})
		})
		if i%20 == 10 {
			r.Transfer(r.Follower())
		}
	}
	senders.Wait()
	for i, id := range ids {
		if got := c.Want(id, "paid", heddlev1.State_STATE_SUCCEEDED); string(got.GetResult()) != strconv.Itoa(i) {
			t.Errorf("signal %d arrived as %s", i, got.GetResult())
		}
		if j := c.JobOf(id, 2); len(j.GetActions()) != 1 || len(j.GetAttempts()) != 0 {
			t.Errorf("signal %d: %v", i, j)
		}
	}
}

// People see what a node waits for, and nothing that only jobs have.
func TestWaitsAreShown(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	id := c.Put(enginetest.Graph(
		waitNode("paid", &heddlev1.WaitSpec{Signal: "order.paid"}),
		waitNode("night", &heddlev1.WaitSpec{For: durationpb.New(time.Hour)}),
	))[0]
	for node, want := range map[string]string{"/1": `signal: it is waiting for the signal "order.paid"`, "/2": "time: it is waiting until "} {
		res, err := c.Jobs.Explain(t.Context(), connect.NewRequest(&heddlev1.JobServiceExplainRequest{Id: id + node}))
		if err != nil {
			t.Fatal(err)
		}
		if r := res.Msg.GetReasons(); len(r) != 1 || !strings.HasPrefix(r[0].GetCode()+": "+r[0].GetText(), want) {
			t.Errorf("explain %s: %v", node, r)
		}
	}
	paid, night := c.JobOf(id, 1), c.JobOf(id, 2)
	if paid.GetState() != heddlev1.State_STATE_SCHEDULED || paid.GetRunAt() != nil || paid.GetQueue() != "" || string(paid.GetArgs()) != `"order.paid"` || night.GetRunAt() == nil {
		t.Errorf("%v\n%v", paid, night)
	}
	signal(t, c, &heddlev1.SignalRequest{WorkflowId: id, Path: "paid"})
	if j := c.JobOf(id, 1); j.GetDismissed() || j.GetState() != heddlev1.State_STATE_SUCCEEDED || len(j.GetActions()) != 1 {
		t.Errorf("%v", j)
	}
	queues, err := c.Queues.List(t.Context(), connect.NewRequest(&heddlev1.QueueServiceListRequest{}))
	if err != nil || len(queues.Msg.GetQueues()) != 0 {
		t.Errorf("queues: %v, %v", queues, err)
	}
}

// Sleeps need no worker.
func TestSleep(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	began := time.Now()
	until := began.Add(400 * time.Millisecond)
	id := c.Put(enginetest.Graph(
		waitNode("short", &heddlev1.WaitSpec{For: durationpb.New(200 * time.Millisecond)}),
		waitNode("until", &heddlev1.WaitSpec{Until: timestamppb.New(until)}, enginetest.After("short")),
		waitNode("past", &heddlev1.WaitSpec{Until: timestamppb.New(began.Add(-time.Hour))}, enginetest.After("until")),
	))[0]
	c.Want(id, "short", heddlev1.State_STATE_SUCCEEDED)
	if d := time.Since(began); d < 200*time.Millisecond {
		t.Errorf("slept %s", d)
	}
	c.Want(id, "", heddlev1.State_STATE_SUCCEEDED)
	if time.Now().Before(until) {
		t.Error("ended before its time")
	}
}

func TestSignalRefused(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	id := c.Put(enginetest.Graph(waitNode("paid", &heddlev1.WaitSpec{Signal: "order.paid"}), enginetest.Job("ship", "ship", enginetest.After("paid")), waitNode("night", &heddlev1.WaitSpec{For: durationpb.New(time.Hour)})))[0]
	lone := c.Put(enginetest.Lone("ship", "", nil))[0]
	for _, r := range []struct {
		ask  *heddlev1.SignalRequest
		want string
	}{
		{&heddlev1.SignalRequest{WorkflowId: id, Path: "ship"}, "the node does not wait for a signal"},
		{&heddlev1.SignalRequest{WorkflowId: id, Path: "night"}, "the node does not wait for a signal"},
		{&heddlev1.SignalRequest{WorkflowId: lone, Node: 1}, "the node does not wait for a signal"},
		{&heddlev1.SignalRequest{WorkflowId: id, Path: "paid", Signal: "order.refunded"}, `the node waits for the signal "order.paid", not for "order.refunded"`},
		{&heddlev1.SignalRequest{WorkflowId: id, Path: "payed"}, "payed"},
		{&heddlev1.SignalRequest{WorkflowId: id, Node: 9}, "not found"},
	} {
		if _, err := c.Signal(t.Context(), connect.NewRequest(r.ask)); err == nil || !strings.Contains(err.Error(), r.want) {
			t.Errorf("%v: %v", r.ask, err)
		}
	}
	if _, err := c.Jobs.RunNow(t.Context(), connect.NewRequest(&heddlev1.JobServiceRunNowRequest{Id: id + "/1"})); err == nil || !strings.Contains(err.Error(), "signal") {
		t.Errorf("run now: %v", err)
	}
	if _, err := c.Jobs.RunNow(t.Context(), connect.NewRequest(&heddlev1.JobServiceRunNowRequest{Id: id + "/3"})); err != nil {
		t.Errorf("end a sleep now: %v", err)
	}
	c.Want(id, "night", heddlev1.State_STATE_SUCCEEDED)
}
