//go:build slow

package engine

import (
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/porttest"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// ring is a cluster of engines in this process, each at an address of its own.
type ring struct {
	t       *testing.T
	dsn     string
	configs map[string]Config
	engines map[string]*Engine
	addrs   []string
}

// newRing prepares a cluster of the nodes given; start starts them.
func newRing(t *testing.T, change func(*Config), ids ...string) *ring {
	t.Helper()
	r := &ring{t: t, dsn: Database(t), configs: make(map[string]Config), engines: make(map[string]*Engine), addrs: porttest.Addrs(t, len(ids))}
	for i, id := range ids {
		c := r.config(id, r.addrs[i])
		c.ClusterExpect = len(ids)
		if change != nil {
			change(&c)
		}
		r.configs[id] = c
	}
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	return r
}

// config of a node, whose patience keeps the leader where it is, also on a busy machine.
func (r *ring) config(id, addr string) Config {
	c := testConfig(r.t, r.dsn)
	c.NodeID, c.Listen, c.Peers, c.RaftProfile = id, addr, r.addrs, "wan"
	c.Logger = slog.New(slog.NewTextHandler(testWriter{r.t}, &slog.HandlerOptions{Level: slog.LevelInfo})).With("on", id)
	return c
}

func (r *ring) start(ids ...string) {
	r.t.Helper()
	for _, id := range ids {
		r.engines[id] = startEngine(r.t, r.configs[id])
	}
}

func (r *ring) stop(id string) {
	r.t.Helper()
	stopEngine(r.t, r.engines[id])
	delete(r.engines, id)
}

// leader waits until a node leads and every other one knows it.
func (r *ring) leader() string {
	r.t.Helper()
	var id string
	await.Until(r.t, "one node leads and the others know it", func() bool {
		id = ""
		for _, e := range r.engines {
			hint, known := e.node.LeaderHint()
			if !known || id != "" && id != hint.ID || r.engines[hint.ID] == nil {
				return false
			}
			id = hint.ID
		}
		return r.engines[id].node.Ready()
	})
	return id
}

func (r *ring) follower() string {
	r.t.Helper()
	leader := r.leader()
	for id := range r.engines {
		if id != leader {
			return id
		}
	}
	r.t.Fatal("no follower is left")
	return ""
}

// transfer makes a node the leader. A transfer times out after 1.5 s, which can be too short on
// a busy machine. In that case it asks again, as an operator would.
func (r *ring) transfer(to string) {
	r.t.Helper()
	await.Until(r.t, "the leadership goes to "+to, func() bool {
		from := r.leader()
		if from == to { // it has won late
			return true
		}
		res, err := r.admin(from).Transfer(r.t.Context(), connect.NewRequest(&heddlev1.ClusterServiceTransferRequest{To: to}))
		switch {
		case err != nil && strings.Contains(err.Error(), "leadership transfer timeout"):
			return false
		case err != nil:
			r.t.Fatal(err)
		case res.Msg.GetLeader() != to:
			r.t.Errorf("%q leads, they say, not %q", res.Msg.GetLeader(), to)
		}
		return true
	})
}

// status asks a node for the whole cluster.
func (r *ring) status(id string) *heddlev1.ClusterServiceStatusResponse {
	r.t.Helper()
	c := r.engines[id].cluster.Status(r.t.Context())
	return c
}

// voters waits until exactly these nodes are voters, as the leader sees it.
func (r *ring) voters(ids ...string) {
	r.t.Helper()
	slices.Sort(ids)
	await.Until(r.t, "the voters are as wanted", func() bool {
		var got []string
		for _, m := range r.engines[r.leader()].node.Status().Members {
			if m.Voter {
				got = append(got, m.ID)
			}
		}
		slices.Sort(got)
		return slices.Equal(got, ids)
	})
}

// known waits until the leader has these nodes' addresses, and nothing else.
func (r *ring) known(ids ...string) {
	r.t.Helper()
	await.Until(r.t, "the members are known", func() bool {
		members := r.engines[r.leader()].node.Status().Members
		for _, m := range members {
			if e := r.engines[m.ID]; e == nil || m.RaftAddr != e.Addr() || m.APIAddr != e.URL() {
				return false
			}
		}
		return len(members) == len(ids)
	})
}

// admin is the ClusterService of a node.
func (r *ring) admin(id string) heddlev1connect.ClusterServiceClient {
	return heddlev1connect.NewClusterServiceClient(http.DefaultClient, "http://"+r.engines[id].Addr())
}

// A fourth node joins through any member, counts once it has caught up, and is
// removed; removed, it is refused.
func TestJoinAndRemove(t *testing.T) {
	t.Parallel()
	r := newRing(t, nil, "a", "b", "c")
	r.start("a", "b", "c")
	through := r.follower()
	d := r.config("d", "127.0.0.1:0")
	d.Peers = []string{r.engines[through].Addr()}
	r.configs["d"] = d
	r.start("d")
	r.voters("a", "b", "c", "d")

	// A node that does not lead passes a request on.
	r.known("a", "b", "c", "d")
	joined, err := r.engines["d"].cluster.Peers().Join(t.Context(), r.engines[r.follower()].Addr(), raftsched.JoinRequest{
		Member: memberOf(r.status("d").GetMembers()[3]), Cluster: r.engines["d"].node.Cluster(),
	})
	if err != nil || joined != r.engines["d"].node.Cluster() {
		t.Errorf("joined %v through a follower: %v", joined, err)
	}

	leader := r.leader()
	if _, err := r.admin(leader).Remove(t.Context(), connect.NewRequest(&heddlev1.ClusterServiceRemoveRequest{Id: "nobody"})); connect.CodeOf(err) != connect.CodeNotFound {
		t.Errorf("removal of nobody: %v", err)
	}
	if leader == "d" {
		r.transfer("a")
		await.Until(t, "a leads", func() bool { return r.leader() == "a" })
		leader = "a"
	}
	if _, err := r.admin(leader).Remove(t.Context(), connect.NewRequest(&heddlev1.ClusterServiceRemoveRequest{Id: "d"})); err != nil {
		t.Fatal(err)
	}
	r.stop("d")
	r.voters("a", "b", "c")
	r.start("d")
	await.Until(t, "the removed node says that it is", func() bool {
		return strings.Contains(r.engines["d"].cluster.Here().GetTrouble(), "removed")
	})
	r.stop("d")
}

// memberOf is a member as nodes know it.
func memberOf(m *heddlev1.Member) fsm.Member {
	return fsm.Member{ID: m.GetId(), RaftAddr: m.GetAddress(), APIAddr: m.GetApi(), Version: m.GetVersion(), Features: m.GetFeatures()}
}
