package cluster

import (
	"context"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/porttest"
	"github.com/heddle-io/heddle/test/harness"
)

// Three nodes begin a cluster; jobs that are submitted to any of them run, and
// go on running when the leader stops; who comes back finds its place, also at
// another address.
func TestThreeNodes(t *testing.T) {
	t.Parallel()
	r := harness.NewCluster(t, nil, "a", "b", "c")
	r.Start("a", "b", "c")
	first := r.Leader()
	r.AwaitVoters("a", "b", "c")

	clients := make(map[string]*Client)
	for id, e := range r.Engines {
		clients[id] = Dial(t, e.Addr())
	}
	worker := clients[first].Work(4, map[string]Handler{"k": ok})
	// The leader last: it does not know yet of a kind that another node met first.
	for _, id := range []string{r.Follower(), first} {
		clients[id].WantThrough(clients[id].Put(Lone("k", "", nil))[0], heddlev1.State_STATE_SUCCEEDED)
	}
	worker.Stop()
	r.AwaitMembers("a", "b", "c")

	follower := r.Follower()
	var s *heddlev1.ClusterServiceStatusResponse
	await.Until(t, "all members are well", func() bool {
		s = r.Status(follower)
		return len(s.GetMembers()) == 3 && !slices.ContainsFunc(s.GetMembers(), func(m *heddlev1.Member) bool {
			return m.GetTrouble() != "" || m.GetState() == "" || m.GetApi() == "" || m.GetLastContact() == nil
		})
	})
	if s.GetNode() != follower || s.GetLeader() != first || !s.GetDispatching() || s.GetQuorum() != 2 || s.GetClusterId() == "" || s.GetEpoch() == 0 {
		t.Errorf("status: %v", s)
	}
	for _, m := range s.GetMembers() {
		if m.GetSuffrage() != heddlev1.Suffrage_SUFFRAGE_VOTER || m.GetApi() != "http://"+m.GetAddress() ||
			m.GetLeader() != (m.GetId() == first) {
			t.Errorf("member: %v", m)
		}
	}

	r.Stop(first)
	second := r.Leader()
	for _, m := range r.Status(second).GetMembers() {
		if m.GetId() == first && (m.GetState() != "" || !strings.Contains(m.GetTrouble(), "no response")) {
			t.Errorf("a stopped member: %v", m)
		}
	}
	if second == first {
		t.Fatal("a stopped node leads")
	}
	c := clients[second]
	w := c.Work(4, map[string]Handler{"k": ok})
	c.WantThrough(c.Put(Lone("k", "", nil))[0], heddlev1.State_STATE_SUCCEEDED)
	w.Stop()

	// It comes back at another address.
	config := r.Configs[first]
	config.Listen = porttest.Addrs(t, 1)[0]
	r.Configs[first] = config
	r.Start(first)
	r.AwaitMembers("a", "b", "c")
	r.AwaitVoters("a", "b", "c")
}

// A node that was alone, even without an address, takes others in; after that it
// needs its address.
func TestGrowsFromOne(t *testing.T) {
	t.Parallel()
	r := harness.NewCluster(t, nil, "a", "b")
	a := r.Configs["a"]
	alone := a
	alone.Listen, alone.Peers, alone.ClusterExpect = "", nil, 0
	r.Configs["a"] = alone
	r.Start("a")
	r.Stop("a")

	a.Peers, a.ClusterExpect = nil, 0 // as it was, but for its address
	r.Configs["a"] = a
	r.Start("a")
	b := r.Configs["b"]
	b.Peers, b.ClusterExpect = r.Addrs[:1], 0
	r.Configs["b"] = b
	r.Start("b")
	r.AwaitVoters("a", "b")
	r.AwaitMembers("a", "b")
	r.Stop("b")
	r.Stop("a")

	e, err := engine.New(alone)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	if err := e.Start(ctx); err == nil || !strings.Contains(err.Error(), `member of the cluster of ["a" "b"]`) {
		t.Errorf("a member without an address starts: %v", err)
	}
}

// The leadership is handed to whom the operator names.
func TestTransfer(t *testing.T) {
	t.Parallel()
	r := harness.NewCluster(t, nil, "a", "b", "c")
	r.Start("a", "b", "c")
	r.AwaitVoters("a", "b", "c")
	to := r.Follower()
	r.Transfer(to)
	await.Until(t, to+" leads", func() bool { return r.Leader() == to })
	if _, err := r.Admin(to).Transfer(t.Context(), connect.NewRequest(&heddlev1.ClusterServiceTransferRequest{To: to})); connect.CodeOf(err) != connect.CodeFailedPrecondition {
		t.Errorf("transfer to itself: %v", err)
	}
}
