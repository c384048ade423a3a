//go:build slow

package engine

import (
	"bytes"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// troubled waits until a node says what is wrong.
func (r *ring) troubled(id, says string) {
	r.t.Helper()
	await.Until(r.t, id+" says: "+says, func() bool {
		return strings.Contains(r.engines[id].cluster.Here().GetTrouble(), says)
	})
}

// ready asks a node's readiness.
func (r *ring) ready(id string) (ok bool, body string) {
	r.t.Helper()
	code, body := HTTPGet(r.t, r.engines[id].URL()+"/readyz")
	return code == http.StatusOK, body
}

// A node of another cluster is refused, and both sides say so.
func TestForeignNode(t *testing.T) {
	t.Parallel()
	r := newRing(t, nil, "a")
	r.start("a")
	r.leader()
	other := newRing(t, nil, "b")
	other.start("b")
	other.leader()
	addr := other.engines["b"].Addr()
	other.stop("b")

	// It has learned of the wrong peers.
	b := other.configs["b"]
	b.Listen, b.Peers = addr, []string{r.addrs[0]}
	other.configs["b"] = b
	other.start("b") // it leads its own cluster all the same
	other.leader()
	_, err := r.engines["a"].cluster.Peers().Join(t.Context(), addr, raftsched.JoinRequest{
		Member: memberOf(r.status("a").GetMembers()[0]), Cluster: r.engines["a"].node.Cluster(),
	})
	if !errors.Is(err, raftsched.ErrForeignCluster) || !strings.Contains(err.Error(), "correct its --peers") {
		t.Errorf("a node of another cluster joins: %v", err)
	}
	other.troubled("b", "node of another cluster")
	if ok, body := other.ready("b"); !ok {
		t.Errorf("its own cluster suffers: %s", body)
	}
}

// Two clusters do not share a database: the second one takes no job, says so
// wherever it is asked, and goes on once it has adopted the database.
func TestTwoClustersOnOneDatabase(t *testing.T) {
	t.Parallel()
	r := newRing(t, nil, "a")
	r.start("a")
	r.leader()
	owner := r.engines["a"].node.Cluster()
	id := Dial(t, r.engines["a"].Addr()).Put(Lone("k", "", nil))[0]
	r.stop("a")

	second := newRing(t, func(c *Config) {
		c.Postgres = r.dsn
	}, "x", "y", "z")
	second.start("x", "y", "z")
	for _, node := range []string{"x", "y", "z"} {
		await.Until(t, node+" is not ready", func() bool { ok, _ := second.ready(node); return !ok })
	}
	says := "heddle cluster adopt --owner " + owner.String()
	var refused string
	await.Until(t, "the node that would lead says what to do", func() bool {
		for node, e := range second.engines {
			if _, body := second.ready(node); strings.Contains(e.cluster.Here().GetTrouble(), says) && strings.Contains(body, "belongs to another cluster") {
				refused = node
			}
		}
		return refused != ""
	})
	// Submissions and reads go on.
	c := Dial(t, second.engines[refused].Addr())
	another := c.Put(Lone("k", "", nil))[0]
	c.JobOf(id, 1)

	admin := second.admin(refused)
	for name, c := range map[string]struct {
		owner string
		code  connect.Code
	}{
		"nobody":  {"", connect.CodeInvalidArgument},
		"no id":   {"mine", connect.CodeInvalidArgument},
		"another": {uid.Workflow{1}.String(), connect.CodeFailedPrecondition},
		"itself":  {second.engines[refused].node.Cluster().String(), connect.CodeFailedPrecondition},
	} {
		if _, err := admin.Adopt(t.Context(), connect.NewRequest(&heddlev1.ClusterServiceAdoptRequest{Owner: c.owner})); connect.CodeOf(err) != c.code {
			t.Errorf("adopted from %s: %v", name, err)
		}
	}
	if _, err := admin.Adopt(t.Context(), connect.NewRequest(&heddlev1.ClusterServiceAdoptRequest{Owner: owner.String()})); err != nil {
		t.Fatal(err)
	}
	leader := second.leader()
	w := Dial(t, second.engines[leader].Addr())
	checkHeldThenResume(t, second.engines[leader], "adopted")
	worker := w.Work(2, map[string]Handler{"k": ok})
	w.WantThrough(id, stateSucceeded)
	w.WantThrough(another, stateSucceeded)
	worker.Stop()
	if text := second.engines[leader].cluster.Here().GetTrouble(); strings.Contains(text, "belongs to another") {
		t.Errorf("still said: %s", text)
	}
}

// Who was removed and goes on asking is refused each time, and the log says so once.
func TestRefusedAgainAndAgain(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	config := testConfig(t, Database(t))
	config.NodeID = "a"
	config.Logger = slog.New(slog.NewTextHandler(&log, nil))
	e := startEngine(t, config)
	for range 20 {
		_, err := e.cluster.Peers().Join(t.Context(), e.Addr(), raftsched.JoinRequest{
			Member: fsm.Member{ID: "b", RaftAddr: "127.0.0.1:1", APIAddr: "http://127.0.0.1:1", Features: fsm.Features()}, Cluster: e.node.Cluster(),
		})
		if !errors.Is(err, raftsched.ErrRemoved) {
			t.Fatalf("joins: %v", err)
		}
	}
	stopEngine(t, e)
	if n := strings.Count(log.String(), "node refused"); n != 1 {
		t.Errorf("said %d times:\n%s", n, log.String())
	}
}
