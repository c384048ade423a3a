package raftsched

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// TestVoterLosesItsDisk: a voter loses its disk and comes back empty at once, while its
// leader still takes it for alive and the third node lacks what the two have
// committed. It must not vote on the strength of an empty log, nor count for
// anything, before it has all of it again: what was committed survives.
func TestVoterLosesItsDisk(t *testing.T) {
	three(t, func(t *testing.T, r *ring) {
		leader := r.lead()
		others := r.others(leader)
		behind, lost := others[0], others[1]
		k := leader.at().worker("p0")
		r.await(20*time.Second, "all know each other", func() bool {
			return leader.at().node.recordIsCurrent() && behind.at().node.recordIsCurrent() && lost.at().node.recordIsCurrent()
		})
		r.alone(behind, true)
		leader.at().submit(1)
		g := k.poll(1, time.Second)[0] // on the leader's disk and on the one that is lost

		lost.crash()
		lost.shelf = newShelf()
		asked := make(chan error, 1)
		lost.startAs(&process{joined: func(err error) {
			select {
			case asked <- err:
				r.alone(leader, true) // before it sends any entry
			default:
			}
		}})
		if err := <-asked; err == nil || errors.Is(err, ErrNotLeader) {
			t.Errorf("asked to be taken in: %v", err)
		}
		r.net.setCut(behind.addr, lost.addr, false)
		r.net.setCut(lost.addr, behind.addr, false)
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			for _, n := range others {
				if n.at().node.Ready() {
					t.Fatalf("%s leads by the vote of a node that has forgotten what it had acknowledged", n.id)
				}
			}
		}
		r.heal()
		next := r.lead()
		next.at().node.state.read(func(s *fsm.State) {
			if lease, ok := s.Lease(g.Lease.Job); !ok || lease.ID != g.Lease.ID {
				t.Errorf("the lease %+v that was committed is %+v now", g.Lease, lease)
			}
		})
		r.await(20*time.Second, "it votes again, with all of the log", func() bool {
			for _, m := range next.at().node.Status().Members {
				if m.ID == lost.id {
					return m.Voter && lost.at().leases() == 1
				}
			}
			return false
		})
	})
}

// TestIDOfAVoterNotHeardYet: a leader that was elected a moment ago has not heard all. It
// does not give a voter's place to a fresh node that was started under its id by mistake.
func TestIDOfAVoterNotHeardYet(t *testing.T) {
	three(t, func(t *testing.T, r *ring) {
		leader := r.lead()
		other, third := r.others(leader)[0], r.others(leader)[1]
		r.await(20*time.Second, "all know each other", leader.at().node.recordIsCurrent)
		node := leader.at().node
		node.contacts.Forget()
		node.contacts.Note(raft.ServerID(third.id), 1)
		mistake := fsm.Member{ID: other.id, RaftAddr: "elsewhere:1", APIAddr: "http://elsewhere:1"}
		if _, err := node.Join(t.Context(), JoinRequest{Member: mistake}); err == nil || errors.Is(err, ErrNotLeader) {
			t.Errorf("joined: %v", err)
		}
		if s, known := node.raftServer(other.id); !known || string(s.Address) != other.addr {
			t.Errorf("the voter is %v now", s)
		}
	})
}

// TestMajorityLosesItsDisks: what is left says so, and what to do. It keeps the
// cluster's id in mind when it starts anew, though no leader tells it how much of
// its log counts.
func TestMajorityLosesItsDisks(t *testing.T) {
	three(t, func(t *testing.T, r *ring) {
		left := r.nodes[0]
		node, _ := left.now()
		var cluster uid.Workflow
		r.await(10*time.Second, "it knows its cluster", func() bool {
			cluster = node.Status().Cluster
			return cluster != (uid.Workflow{})
		})
		for _, n := range r.nodes {
			n.crash()
		}
		left.start()
		node, _ = left.now()
		if st := node.Status(); st.Cluster != cluster {
			t.Errorf("it says it belongs to %v, not to %v", st.Cluster, cluster)
		}
		say := func(what string) {
			t.Helper()
			r.await(10*time.Second, "it says what is the matter", func() bool { return strings.Contains(node.Status().Trouble, what) })
		}
		r.nodes[1].shelf = newShelf()
		r.nodes[1].start()
		say(`["n2"] lost their data; they can join again once the other nodes have a leader`)
		r.nodes[2].shelf = newShelf()
		r.nodes[2].start()
		say(`["n2" "n3"] lost their data, and the remaining 1 of 3 voters are not a majority; restore the data directories`)
		for _, n := range r.nodes[1:] {
			if st := n.at().node.Status(); !strings.Contains(st.Trouble, "not the leader") {
				t.Errorf("%s says %q", n.id, st.Trouble)
			}
		}
	})
}
