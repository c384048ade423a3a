package raftsched

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// changeNotifier wakes all who wait for the next change of the leader or the members.
type changeNotifier struct {
	mu       sync.Mutex
	changed  chan struct{} // nil while nobody waits
	onChange func()        // if set, notify calls it too
}

// next returns a channel that the next call of notify closes.
func (w *changeNotifier) next() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.changed == nil {
		w.changed = make(chan struct{})
	}
	return w.changed
}

func (w *changeNotifier) notify() {
	w.mu.Lock()
	if w.changed != nil {
		close(w.changed)
		w.changed = nil
	}
	w.mu.Unlock()
	if w.onChange != nil {
		w.onChange()
	}
}

// observeRaft is called by Raft, on its own goroutines, for each of its events. It is registered as the filter of
// an observer without a channel, so it always returns false.
func (n *Node) observeRaft(o *raft.Observation) bool {
	const responding, silent = false, true
	switch v := o.Data.(type) {
	case raft.LeaderObservation:
		n.changes.notify()
	case raft.RaftState:
		if v == raft.Candidate {
			n.elections.Add(1)
		}
	case raft.PeerObservation:
		n.contacts.Peer(v.Peer.ID, v.Removed)
	case raft.FailedHeartbeatObservation:
		n.logMemberContact(v.PeerID, silent)
	case raft.ResumedHeartbeatObservation:
		n.logMemberContact(v.PeerID, responding)
	}
	return false
}

// logMemberContact logs when a member stops responding to this leader, and when it responds again.
func (n *Node) logMemberContact(id raft.ServerID, silent bool) {
	if !n.contacts.Lose(id, silent) {
		return
	}
	if silent {
		n.cfg.Logger.Warn("member does not respond", "member", string(id))
	} else {
		n.cfg.Logger.Info("member responds again", "member", string(id))
	}
}

// onMembersChanged is called when the log has changed the members or the cluster's id. It binds this node to that
// cluster, which replaces a promise.
func (n *Node) onMembersChanged() {
	var cluster uid.Workflow
	n.state.read(func(s *fsm.State) { cluster = s.Cluster() })
	if cluster != (uid.Workflow{}) {
		if err := n.bondStore.set(bond{cluster: cluster}); err != nil {
			n.fail(err)
		}
	}
	n.changes.notify()
}

// isStarted reports whether Start has succeeded.
func (n *Node) isStarted() bool {
	select {
	case <-n.started:
		return n.raft != nil
	default:
		return false
	}
}

// LeaderHint returns the leader that this node knows, with its addresses. It returns this node only once it
// dispatches.
func (n *Node) LeaderHint() (leader fsm.Member, known bool) {
	if !n.isStarted() {
		return leader, false
	}
	_, id := n.raft.LeaderWithID()
	if id == "" || string(id) == n.cfg.ID && !n.Ready() {
		return leader, false
	}
	n.state.read(func(s *fsm.State) { leader, known = s.Member(string(id)) })
	return leader, known
}

// Changed returns a channel that is closed when LeaderHint or Ready may have changed. Call it before those
// methods, so that you miss no change.
func (n *Node) Changed() <-chan struct{} { return n.changes.next() }

// Status describes this node and its cluster.
func (n *Node) Status() Status {
	st := Status{Node: n.cfg.ID, State: "stopped", Elections: n.elections.Load(), Terms: n.terms.Load()}
	n.describeTrouble(&st)
	if !n.isStarted() {
		return st
	}
	n.describeRaft(&st)
	n.describeState(&st)
	if st.Cluster == (uid.Workflow{}) && len(st.Members) > 0 {
		st.Cluster = n.bondStore.get().cluster // after a restart, no entry is applied until a leader says that it is committed
	}
	if st.Trouble == "" && st.Leader.ID == "" && (st.State == "follower" || st.State == "candidate") {
		st.Trouble = "no leader is known; a majority of the voters must be running and able to reach each other"
	}
	return st
}

// describeRaft fills in what Raft knows: the node's role, the positions in the log, and the members.
func (n *Node) describeRaft(st *Status) {
	r := n.raft
	switch r.State() {
	case raft.Leader:
		st.State = "leader"
	case raft.Candidate:
		st.State = "candidate"
	case raft.Follower:
		st.State = "follower"
	default:
	}
	st.Term = r.CurrentTerm()
	st.LastIndex = r.LastIndex()
	st.CommitIndex = r.CommitIndex()
	st.AppliedIndex = r.AppliedIndex()
	st.SnapshotIndex, _ = strconv.ParseUint(r.Stats()["last_snapshot_index"], 10, 64)
	addr, leader := r.LeaderWithID()
	st.Leader = fsm.Member{ID: string(leader), RaftAddr: string(addr)}
	voters := 0
	for _, s := range raftServers(r) {
		m := MemberStatus{
			Member: fsm.Member{ID: string(s.ID), RaftAddr: n.movedAddrs.Of(string(s.ID), string(s.Address))},
			Voter:  s.Suffrage == raft.Voter, Leader: s.ID == leader, LastContact: -1,
		}
		if m.Voter {
			voters++
		}
		switch c := n.contacts.Of(s.ID); {
		case m.ID == n.cfg.ID:
			m.LastContact, m.Match = 0, st.LastIndex
		case st.State == "leader" && !c.At.IsZero():
			m.LastContact, m.Match = time.Since(c.At), c.Match
		}
		st.Members = append(st.Members, m)
	}
	slices.SortFunc(st.Members, func(a, b MemberStatus) int { return strings.Compare(a.ID, b.ID) })
	if voters > 0 {
		st.Quorum = voters/2 + 1
	} else if st.State == "follower" {
		st.State = "waiting"
	}
	st.Dispatching = n.Ready()
}

// describeState adds what the replicated state knows. Call it after describeRaft.
func (n *Node) describeState(st *Status) {
	n.state.read(func(s *fsm.State) {
		st.Cluster = s.Cluster()
		st.Epoch = s.Epoch()
		st.Leases = s.Len()
		st.Sessions = s.SessionCount()
		st.Features = s.FeatureLevels()
		check := s.Checked()
		st.CheckedIndex, st.StateHash = check.Index, check.Hash
		for i := range st.Members {
			m := &st.Members[i]
			if record, ok := s.Member(m.ID); ok {
				addr := m.RaftAddr
				m.Member = record
				m.RaftAddr = addr // show the address that is dialled, even if the record has another
			}
			if m.Leader {
				st.Leader = m.Member
			}
		}
	})
}
