//go:build slow

package engine

import (
	"context"
	"slices"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
)

// trio starts three engines and waits for their leader; ids of the others are
// given in followers.
func trio(t *testing.T) (r *ring, leader string, followers []string) {
	t.Helper()
	r = newRing(t, nil, "a", "b", "c")
	r.start("a", "b", "c")
	leader = r.leader()
	for id := range r.engines {
		if id != leader {
			followers = append(followers, id)
		}
	}
	slices.Sort(followers)
	return r, leader, followers
}

func (r *ring) dial(id string) *enginetest.Client { return enginetest.Dial(r.t, r.engines[id].Addr()) }

func (r *ring) url(id string) string { return "http://" + r.engines[id].Addr() }

// I10: what no hint tells of starts within two seconds.
func TestLostHint(t *testing.T) {
	t.Parallel()
	r, leader, followers := trio(t)
	started := enginetest.WorkNoops(r.dial(leader))
	put := func(i int) {
		done := r.engines[followers[i%2]].store.Submit(t.Context(), submissions(t, r.engines[leader].cfg, enginetest.Lone("noop", "", nil)))
		if done[0].Err != nil {
			t.Fatal(done[0].Err)
		}
	}
	var took []time.Duration
	for i := range 3 { // the first one is the first job that this leader sees
		began := time.Now()
		put(i)
		select {
		case <-started:
		case <-time.After(limit):
			t.Fatalf("job %d has not started after %v", i, limit)
		}
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	if took[1] > 5*time.Second { // two, and the load of a test machine; which may also stand still once
		t.Errorf("started after %v", took)
	}
}

// Without a quorum submissions and reads go on at each node that is left; waiting
// and watching fall back to it, worker calls and commands are told to come again.
func TestWithoutAQuorum(t *testing.T) {
	t.Parallel()
	r, leader, followers := trio(t)
	before := r.dial(leader).Put(enginetest.Lone("later", "", nil))[0]
	r.stop(leader)
	r.stop(followers[0])
	last := r.engines[followers[1]]
	c := r.dial(followers[1])
	await.Until(t, "the last node knows that there is no leader", func() bool {
		place, _ := last.cluster.Leadership().Leader()
		return !place.Leads && place.API == ""
	})
	id := c.Put(enginetest.Lone("later", "", nil))[0]
	for _, id := range []string{before, id} {
		if s := c.JobOf(id, 1).GetState(); s != heddlev1.State_STATE_AVAILABLE {
			t.Errorf("read as %s", s)
		}
		res, err := c.Wait(t.Context(), connect.NewRequest(&heddlev1.WaitRequest{WorkflowId: id, Timeout: durationpb.New(50 * time.Millisecond)}))
		if err != nil || res.Msg.GetEnded() {
			t.Errorf("wait: %v, %v", res, err)
		}
	}
	why, err := c.Jobs.Explain(t.Context(), connect.NewRequest(&heddlev1.JobServiceExplainRequest{Id: id + "/1"}))
	if err != nil || len(why.Msg.GetReasons()) != 1 || why.Msg.GetReasons()[0].GetCode() != "no leader" {
		t.Errorf("explained as %v, %v", why, err)
	}
	if _, err := c.OpenSession(t.Context(), connect.NewRequest(&heddlev1.OpenSessionRequest{Worker: "w", Slots: 1})); connect.CodeOf(err) != connect.CodeUnavailable {
		t.Errorf("open session: %v", err)
	}
	// The watch that began without a leader sees the end under the next one.
	stream, err := c.Watch(t.Context(), connect.NewRequest(&heddlev1.WatchRequest{WorkflowId: id}))
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	if !stream.Receive() {
		t.Fatal(stream.Err())
	}
	r.start(leader)
	c.Work(2, map[string]enginetest.Handler{"later": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport { return enginetest.Succeed("") }})
	enginetest.WantWatchEnds(t, stream, heddlev1.State_STATE_SUCCEEDED)
}

// submissions as the API converts them.
func submissions(t *testing.T, c Config, in ...*heddlev1.Submission) (out []model.Submission) {
	t.Helper()
	for _, m := range in {
		s, err := c.sizeLimits().Submission(m)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, s)
	}
	return out
}
