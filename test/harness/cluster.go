package harness

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/embedded"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/porttest"
)

// Cluster is a Raft cluster of engines inside the test's process. It observes them only through their API.
type Cluster struct {
	DSN   string
	Addrs []string
	// Configs has all nodes by their ids, and Engines has those that are running.
	Configs map[string]engine.Config
	Engines map[string]*Engine
	t       *testing.T
}

// NewCluster configures the nodes of a cluster, but does not start them. change may be nil.
func NewCluster(t *testing.T, change func(*engine.Config), ids ...string) *Cluster {
	t.Helper()
	c := &Cluster{
		DSN: enginetest.Database(t), Addrs: porttest.Addrs(t, len(ids)),
		Configs: map[string]engine.Config{}, Engines: map[string]*Engine{}, t: t,
	}
	for i, id := range ids {
		config := c.Config(id, c.Addrs[i])
		config.ClusterExpect = len(ids)
		if change != nil {
			change(&config)
		}
		c.Configs[id] = config
	}
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	return c
}

// StartThreeNodes starts a cluster of the nodes a, b and c, and waits for its leader.
func StartThreeNodes(t *testing.T) (c *Cluster, leader string, followers []string) {
	t.Helper()
	c = NewCluster(t, nil, "a", "b", "c")
	c.Start("a", "b", "c")
	leader = c.Leader()
	return c, leader, c.nodesExcept(leader)
}

// Config returns the configuration of a node. Its long Raft timeouts prevent elections on a busy machine.
func (c *Cluster) Config(id, addr string) engine.Config {
	config := EngineConfig(c.t, c.DSN)
	config.NodeID, config.Listen, config.Peers, config.RaftProfile = id, addr, c.Addrs, "wan"
	config.Logger = config.Logger.With("on", id)
	return config
}

// Start starts nodes, one after the other.
func (c *Cluster) Start(ids ...string) {
	c.t.Helper()
	for _, id := range ids {
		c.Engines[id] = StartEngine(c.t, c.Configs[id])
	}
}

// Stop stops a node gracefully.
func (c *Cluster) Stop(id string) {
	c.t.Helper()
	embedded.Stop(c.t, c.Engines[id])
	delete(c.Engines, id)
}

// Leader waits until one node is dispatching and all running nodes know it, and returns its id.
func (c *Cluster) Leader() (id string) {
	c.t.Helper()
	await.Until(c.t, "one node leads and the others know it", func() bool {
		id = ""
		for _, e := range c.Engines {
			status := e.LocalStatus()
			leader := status.GetLeader()
			if c.Engines[leader] == nil || status.GetLeaderApi() == "" || id != "" && id != leader {
				return false
			}
			id = leader
		}
		return c.Engines[id].IsDispatching()
	})
	return id
}

// Follower returns the id of a running node that is not the leader.
func (c *Cluster) Follower() string {
	c.t.Helper()
	followers := c.nodesExcept(c.Leader())
	if len(followers) == 0 {
		c.t.Fatal("no follower is left")
	}
	return followers[0]
}

func (c *Cluster) nodesExcept(id string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.Engines)), func(other string) bool { return other == id })
}

// Transfer makes a node the leader. A transfer times out after 1.5 s, which can be too short on
// a busy machine. In that case it asks again, as an operator would.
func (c *Cluster) Transfer(to string) {
	c.t.Helper()
	await.Until(c.t, "the leadership goes to "+to, func() bool {
		from := c.Leader()
		if from == to { // an attempt has succeeded after its timeout
			return true
		}
		res, err := c.Admin(from).Transfer(c.t.Context(), connect.NewRequest(&heddlev1.ClusterServiceTransferRequest{To: to}))
		switch {
		case err != nil && strings.Contains(err.Error(), "leadership transfer timeout"):
			return false
		case err != nil:
			c.t.Fatal(err)
		case res.Msg.GetLeader() != to:
			c.t.Errorf("the new leader is %q, want %q", res.Msg.GetLeader(), to)
		}
		return true
	})
}

// Status asks one node for the status of the whole cluster.
func (c *Cluster) Status(id string) *heddlev1.ClusterServiceStatusResponse {
	c.t.Helper()
	return c.Engines[id].status(&heddlev1.ClusterServiceStatusRequest{})
}

// AwaitVoters waits until the leader has exactly these voters.
func (c *Cluster) AwaitVoters(ids ...string) {
	c.t.Helper()
	slices.Sort(ids)
	await.Until(c.t, "the voters are "+strings.Join(ids, ", "), func() bool {
		var voters []string
		for _, m := range c.members() {
			if m.GetSuffrage() == heddlev1.Suffrage_SUFFRAGE_VOTER {
				voters = append(voters, m.GetId())
			}
		}
		slices.Sort(voters)
		return slices.Equal(voters, ids)
	})
}

// AwaitMembers waits until the leader has the current addresses of these nodes, and no other members.
func (c *Cluster) AwaitMembers(ids ...string) {
	c.t.Helper()
	await.Until(c.t, "the members are "+strings.Join(ids, ", "), func() bool {
		members := c.members()
		for _, m := range members {
			if e := c.Engines[m.GetId()]; e == nil || m.GetAddress() != e.Addr() || m.GetApi() != e.URL() {
				return false
			}
		}
		return len(members) == len(ids)
	})
}

func (c *Cluster) members() []*heddlev1.Member {
	return c.Engines[c.Leader()].LocalStatus().GetMembers()
}

// AwaitTrouble waits until a node reports a problem that contains a text.
func (c *Cluster) AwaitTrouble(id, text string) {
	c.t.Helper()
	await.Until(c.t, id+" reports: "+text, func() bool { return strings.Contains(c.Engines[id].LocalStatus().GetTrouble(), text) })
}

// AwaitFeature waits until a node uses a feature at this level.
func (c *Cluster) AwaitFeature(id, feature string, level uint64) {
	c.t.Helper()
	await.Until(c.t, feature+" is in use", func() bool { return c.Engines[id].LocalStatus().GetFeatures()[feature] == level })
}

// Ready requests /readyz from a node.
func (c *Cluster) Ready(id string) (ready bool, body string) {
	c.t.Helper()
	status, body := enginetest.HTTPGet(c.t, c.Engines[id].URL()+"/readyz")
	return status == http.StatusOK, body
}

// URL returns the plain HTTP address of a node.
func (c *Cluster) URL(id string) string { return "http://" + c.Engines[id].Addr() }

// Dial returns a client of a node.
func (c *Cluster) Dial(id string) *enginetest.Client {
	return enginetest.Dial(c.t, c.Engines[id].Addr())
}

// Admin returns a client that calls the ClusterService of a node over the network, as an operator does.
func (c *Cluster) Admin(id string) heddlev1connect.ClusterServiceClient {
	return heddlev1connect.NewClusterServiceClient(http.DefaultClient, c.URL(id))
}

// ReplicaConfig configures an engine in discovery mode, without a port for its API.
func ReplicaConfig(t testing.TB, dsn string) engine.Config {
	config := EngineConfig(t, dsn)
	config.DataDir, config.Listen, config.Discover, config.DiscoverListen = "", "", true, "127.0.0.1:0"
	return config
}

// StartReplicas starts n engines in discovery mode at the same time. The first one in the result is the leader.
func StartReplicas(t *testing.T, dsn string, n int) []*Engine {
	t.Helper()
	replicas := make([]*Engine, n)
	var starting sync.WaitGroup
	for i := range replicas {
		config := ReplicaConfig(t, dsn)
		e, err := engine.New(config)
		if err != nil {
			t.Fatal(err)
		}
		replicas[i] = &Engine{Engine: e, Config: config, t: t}
		t.Cleanup(func() { embedded.Stop(t, e) })
		starting.Go(func() {
			if err := e.Start(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	starting.Wait()
	var leader int
	await.Until(t, "one of the replicas leads", func() bool {
		leader = slices.IndexFunc(replicas, (*Engine).IsDispatching)
		return leader >= 0
	})
	replicas[0], replicas[leader] = replicas[leader], replicas[0]
	return replicas
}
