package raftsched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/internal/uid"
)

// move kills nodes, and starts each at the other of its two addresses.
func (r *ring) move(nodes ...*ringNode) {
	for _, n := range nodes {
		n.crash()
		if strings.HasSuffix(n.addr, ":1") {
			n.addr = n.id + ":2"
		} else {
			n.addr = n.id + ":1"
		}
	}
	var peers []string
	for _, n := range r.nodes {
		peers = append(peers, n.id+":1", n.id+":2")
	}
	for _, n := range nodes {
		n.expect, n.peers = 3, peers
		n.start()
	}
}

// reunite waits until all nodes vote in one cluster, and have what its leader has committed.
func (r *ring) reunite() {
	r.t.Helper()
	r.await(time.Minute, "every node follows the leader at its present address", func() bool {
		leader := r.leader()
		if leader == nil {
			return false
		}
		st := leader.at().node.Status()
		return len(st.Members) == len(r.nodes) && !slices.ContainsFunc(r.nodes, func(n *ringNode) bool {
			i := slices.IndexFunc(st.Members, func(m MemberStatus) bool { return m.ID == n.id })
			own := n.at().node.Status()
			return i < 0 || !st.Members[i].Voter || st.Members[i].RaftAddr != n.addr ||
				own.Leader.ID != leader.id || own.Cluster != st.Cluster || own.AppliedIndex < st.CommitIndex
		})
	})
}

// TestMoveBeforeFirstEntry: a node belongs to its cluster before it has a log. If it moves in
// that time, the others must still find it.
func TestMoveBeforeFirstEntry(t *testing.T) {
	for _, movers := range [][]int{{1}, {1, 2}, {0, 1}, {0, 1, 2}} {
		t.Run(fmt.Sprint(movers), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRing(t, 3, 1)
				defer r.close()
				r.await(10*time.Second, "n1 has begun the cluster", func() bool { return !r.nodes[0].at().node.isFresh() })
				var nodes []*ringNode
				for _, i := range movers {
					if i > 0 && !r.nodes[i].at().node.isFresh() {
						t.Fatalf("%s already has a log", r.nodes[i].id)
					}
					nodes = append(nodes, r.nodes[i])
				}
				r.move(nodes...)
				r.reunite()
			})
		})
	}
}

// TestMoveWhileJoining: the same holds for a node that the leader has just taken in.
func TestMoveWhileJoining(t *testing.T) {
	three(t, func(t *testing.T, r *ring) {
		r.lead()
		n := &ringNode{r: r, id: "n4", addr: "n4:1", peers: r.nodes[0].peers, shelf: newShelf()}
		r.nodes = append(r.nodes, n)
		n.startAs(&process{joined: func(err error) { r.alone(n, err == nil) }})
		r.await(10*time.Second, "n4 is taken in", func() bool { return n.at().node.bondStore.get().cluster != uid.Workflow{} })
		if !n.at().node.isFresh() {
			t.Fatal("n4 already has a log")
		}
		r.move(n)
		r.reunite()
	})
}

// TestMoveBack: what the members have noted of an earlier move must not lead them astray.
func TestMoveBack(t *testing.T) {
	three(t, func(t *testing.T, r *ring) {
		r.reunite()
		r.move(r.nodes...)
		r.reunite()
		r.move(r.others(r.lead())[0])
		r.reunite()
	})
}

// TestMovesAtAnyTime: any nodes move, at any moment from their first start on.
func TestMovesAtAnyTime(t *testing.T) {
	for seed := range rounds.Of[uint64](5, 30) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRing(t, 3, seed)
				defer r.close()
				for range 5 {
					time.Sleep(r.between(0, 700*time.Millisecond)) // simulated time: it picks the moment of the fault
					r.move(slices.DeleteFunc(slices.Clone(r.nodes), func(*ringNode) bool { return r.chance(40) })...)
				}
				r.reunite()
			})
		})
	}
}
