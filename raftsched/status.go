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

// changeNotifier wakes those who wait for a change.
type changeNotifier struct {
	mu       sync.Mutex
	changed  chan struct{}
	onChange func() // told as well, unless nil

	seekErr, leadErr error     // trouble: in finding a cluster; else
	leadErrAt        time.Time // when suffer was noted
	readErr          error     // why the dispatcher has been unable to read for a while
	readErrAt        time.Time // when it last was
	seekingSince     time.Time // since when it looks for one
	loggedSeekErr    string    // of that, in the log
}

// seekLogDelay is how long a node looks for its cluster before it says so.
const seekLogDelay = 500 * time.Millisecond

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

// observeRaft is told by Raft of its changes, on its goroutines.
func (n *Node) observeRaft(o *raft.Observation) bool {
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
		n.logMemberContact(v.PeerID, true)
	case raft.ResumedHeartbeatObservation:
		n.logMemberContact(v.PeerID, false)
	}
	return false
}

// logMemberContact logs once that a member does not answer this leader, and that it does
// again.
func (n *Node) logMemberContact(id raft.ServerID, silent bool) {
	if !n.contacts.Lose(id, silent) {
		return
	}
	if silent {
		n.cfg.Logger.Warn("member does not answer", "member", string(id))
	} else {
		n.cfg.Logger.Info("member answers again", "member", string(id))
	}
}

// onMembersChanged is told when the members or the cluster's id have changed.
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

// isStarted: Start has come to its end, well.
func (n *Node) isStarted() bool {
	select {
	case <-n.started:
		return n.raft != nil
	default:
		return false
	}
}

// LeaderHint tells who leads as this node knows, with its addresses. This node
// itself is told only once it dispatches.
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

// Changed is closed at the next change of LeaderHint or Ready. Ask for it
// first, then look.
func (n *Node) Changed() <-chan struct{} { return n.changes.next() }

// Status of this node.
func (n *Node) Status() Status {
	st := Status{Node: n.cfg.ID, State: "stopped", Elections: n.elections.Load(), Terms: n.terms.Load()}
	n.changes.mu.Lock()
	seekErr, leadErr := n.changes.seekErr, n.changes.leadErr
	if time.Since(n.changes.leadErrAt) > leadErrShownFor && n.isStarted() && n.raft.State() == raft.Follower {
		leadErr = nil
	}
	var readErr error
	if time.Since(n.changes.readErrAt) < readErrShownFor {
		readErr = n.changes.readErr
	}
	n.changes.mu.Unlock()
	diskErr := n.health.diskError()
	st.Hindered = leadErr != nil || diskErr != nil || readErr != nil
	for _, err := range []error{leadErr, diskErr, readErr, seekErr} {
		if err != nil && st.Trouble == "" {
			st.Trouble = strings.ReplaceAll(err.Error(), "\n", "; ")
		}
	}
	if !n.isStarted() {
		return st
	}
	n.describeRaft(&st)
	n.describeState(&st)
	if st.Cluster == (uid.Workflow{}) && len(st.Members) > 0 {
		st.Cluster = n.bondStore.get().cluster // the log waits for a leader to tell how much of it counts
	}
	if st.Trouble == "" && st.Leader.ID == "" && (st.State == "follower" || st.State == "candidate") {
		st.Trouble = "no leader is known; a majority of the voters must be running and able to reach each other"
	}
	return st
}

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
	st.Term, st.LastIndex, st.CommitIndex, st.AppliedIndex = r.CurrentTerm(), r.LastIndex(), r.CommitIndex(), r.AppliedIndex()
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

func (n *Node) describeState(st *Status) {
	n.state.read(func(s *fsm.State) {
		st.Cluster, st.Epoch, st.Leases, st.Sessions = s.Cluster(), s.Epoch(), s.Len(), s.SessionCount()
		st.Features = s.FeatureLevels()
		check := s.Checked()
		st.CheckedIndex, st.StateHash = check.Index, check.Hash
		for i := range st.Members {
			m := &st.Members[i]
			if record, ok := s.Member(m.ID); ok {
				addr := m.RaftAddr
				m.Member = record
				m.RaftAddr = addr // what is dialled
			}
			if m.Leader {
				st.Leader = m.Member
			}
		}
	})
}
