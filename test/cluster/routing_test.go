package cluster

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/lead"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkpgx"
	"github.com/heddle-io/heddle/test/harness"
)

// Whatever a node is asked, it answers as the cluster: submissions and reads by
// itself, all else by the leader.
func TestClusterTakesCallsEverywhere(t *testing.T) {
	t.Parallel()
	r, leader, followers := harness.StartThreeNodes(t)
	one, other, lead := r.Dial(followers[0]), r.Dial(followers[1]), r.Dial(leader)
	hold := make(chan struct{})
	one.Work(4, map[string]enginetest.Handler{
		"echo": func(_ context.Context, l *heddlev1.Lease) *heddlev1.AttemptReport {
			return enginetest.Succeed(string(l.GetArgs()))
		},
		"hold": func(ctx context.Context, _ *heddlev1.Lease) *heddlev1.AttemptReport {
			select {
			case <-hold:
				return enginetest.Succeed("1")
			case <-ctx.Done():
				return enginetest.Fail("told to stop")
			}
		},
	})
	for _, submit := range []*enginetest.Client{one, other, lead} {
		for _, watch := range []*enginetest.Client{one, other, lead} {
			id := submit.Put(enginetest.Lone("echo", `"x"`, nil))[0]
			if res := watch.Want(id, "", heddlev1.State_STATE_SUCCEEDED); string(res.GetResult()) != `"x"` {
				t.Errorf("result %s", res.GetResult())
			}
			if j := watch.JobOf(id, 1); j.GetState() != heddlev1.State_STATE_SUCCEEDED {
				t.Errorf("read as %s", j.GetState())
			}
		}
	}

	// What runs is known everywhere, and can be steered from anywhere.
	id := one.Put(enginetest.Lone("hold", "", nil))[0]
	await.Until(t, "the job runs, as every node sees it", func() bool {
		for _, c := range []*enginetest.Client{one, other, lead} {
			if c.JobOf(id, 1).GetState() != heddlev1.State_STATE_RUNNING {
				return false
			}
			why, err := c.Jobs.Explain(t.Context(), connect.NewRequest(&heddlev1.JobServiceExplainRequest{Id: id + "/1"}))
			if err != nil || len(why.Msg.GetReasons()) != 1 || why.Msg.GetReasons()[0].GetCode() != "running" {
				return false
			}
			queues, err := c.Queues.List(t.Context(), connect.NewRequest(&heddlev1.QueueServiceListRequest{}))
			if err != nil || queues.Msg.GetQueues()[0].GetRunning() != 1 {
				return false
			}
		}
		return true
	})
	stream, err := other.Watch(t.Context(), connect.NewRequest(&heddlev1.WatchRequest{WorkflowId: id}))
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	if !stream.Receive() {
		t.Fatal(stream.Err())
	}
	if _, err := other.Cancel(t.Context(), connect.NewRequest(&heddlev1.CancelRequest{WorkflowId: id})); err != nil {
		t.Fatal(err)
	}
	enginetest.WantWatchEnds(t, stream, heddlev1.State_STATE_CANCELLED)
	close(hold)
	for i, c := range []*enginetest.Client{one, other} {
		queue := fmt.Sprint("q", i)
		if _, err := c.Queues.Pause(t.Context(), connect.NewRequest(&heddlev1.QueueServicePauseRequest{Queue: queue})); err != nil {
			t.Errorf("pause by a follower: %v", err)
		}
		if _, err := c.Queues.Resume(t.Context(), connect.NewRequest(&heddlev1.QueueServiceResumeRequest{Queue: queue})); err != nil {
			t.Errorf("resume by a follower: %v", err)
		}
	}
}

// A submission to any node wakes the leader. Were it not told, it would find each
// of these jobs by itself, 1.75 s after the one before.
func TestSubmitToAFollowerStartsAtOnce(t *testing.T) {
	t.Parallel()
	r, leader, followers := harness.StartThreeNodes(t)
	started := enginetest.WorkNoops(r.Dial(leader))
	c := r.Dial(followers[0])
	c.Put(enginetest.Lone("noop", "", nil)) // the worker is there, and the way is known
	await.Receive(t, "it starts", started)
	var took []time.Duration
	for range 20 {
		began := time.Now()
		c.Put(enginetest.Lone("noop", "", nil))
		await.Receive(t, "it starts", started)
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	t.Logf("from a follower: median %v, at most %v", took[10], took[19])
	if took[2] > rounds.Most(500*time.Millisecond, 1500*time.Millisecond) { // not the median: the machine does other things too
		t.Errorf("jobs start %v after they were submitted to a follower, at best", took[2])
	}
}

var tick = heddle.NewKind[heddle.None, heddle.None]("tick")

// A worker that was given the address of any one node goes to the leader, and
// follows it from node to node; one attempt is all that each job takes.
func TestWorkerFollowsTheLeader(t *testing.T) {
	t.Parallel()
	r, leader, followers := harness.StartThreeNodes(t)
	c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{r.URL(followers[0])}, Logger: r.Engines[leader].Config.Logger})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	w := heddle.NewWorker(c, heddle.WorkerConfig{Slots: 8})
	ran := make(chan int, 10_000)
	tick.Do(w, func(ctx context.Context, _ heddle.None) error {
		ran <- heddle.JobInfo(ctx).Attempt
		return nil
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- w.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}()
	submitter, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{r.URL(leader), r.URL(followers[1]), r.URL(followers[0])}, Logger: r.Engines[leader].Config.Logger})
	if err != nil {
		t.Fatal(err)
	}
	defer submitter.Close()
	work := func(n int) {
		t.Helper()
		for range n {
			if _, err := submitter.Submit(t.Context(), tick.Job(heddle.None{})); err != nil {
				t.Fatal(err)
			}
		}
		for range n {
			if attempt := <-ran; attempt != 1 {
				t.Errorf("attempt %d", attempt)
			}
		}
	}
	work(20)
	// Each node stops in turn, also the one whose address was given.
	for _, id := range []string{leader, followers[0], followers[1]} {
		r.Stop(id)
		work(20)
		r.Start(id)
		r.Leader()
		work(20)
	}
	if n := len(ran); n != 0 {
		t.Errorf("%d jobs ran twice", n)
	}
}

// A workflow that its user committed in a transaction of their own is taken in by
// the leader as soon as it is there, and by any node that is asked for it.
func TestInboxOfACluster(t *testing.T) {
	t.Parallel()
	r, leader, followers := harness.StartThreeNodes(t)
	started := enginetest.WorkNoops(r.Dial(leader))
	conn, err := pgx.Connect(t.Context(), r.DSN)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background())
	noop := heddle.NewKind[heddle.None, heddle.None]("noop")
	put := func() string {
		tx, err := conn.Begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		run, err := sdkpgx.Submit(t.Context(), tx, noop.Job(heddle.None{}))
		if err != nil {
			t.Fatal(err)
		}
		if err := tx.Commit(t.Context()); err != nil {
			t.Fatal(err)
		}
		return run.ID()
	}
	put()
	await.Receive(t, "it starts", started)
	// A leader that is not told would find each of them a whole InboxPoll after the one before.
	var took []time.Duration
	for range 3 {
		began := time.Now()
		put()
		await.Receive(t, "it starts", started)
		took = append(took, time.Since(began))
	}
	if slices.Min(took) > lead.InboxPoll/2 { // the quickest: the machine does other things too
		t.Errorf("started after %v: the leader was not told", took)
	}
	began := time.Now()
	r.Dial(followers[0]).JobOf(put(), 1)
	await.Receive(t, "it starts", started)
	if d := time.Since(began); d > rounds.Most(time.Second, limit) {
		t.Errorf("started after %v: a follower took it in and did not tell", d)
	}
}
