package raftsched

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// memberChangeTimeout is how long one change of the members may take, including the wait for earlier ones.
const memberChangeTimeout = 5 * time.Second

// aliveHeartbeats times Timings.Heartbeat is how long a member counts as alive after its last response.
const aliveHeartbeats = 4

// changeMembers calls f if this node leads, for one caller at a time. So the members do not change between f's
// checks and its own change.
func (n *Node) changeMembers(ctx context.Context, f func(context.Context, *reign) error) error {
	r, err := n.activeReign()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, memberChangeTimeout)
	defer cancel()
	select {
	case n.memberChangeLock <- struct{}{}:
		defer func() { <-n.memberChangeLock }()
	case <-r.ctx.Done():
		return ErrNotLeader
	case <-ctx.Done():
		return ctx.Err()
	}
	return f(ctx, r)
}

// awaitRaft makes a call to Raft and waits for its result. It returns ErrNotLeader if the leadership is lost, or
// abort is closed.
func (r *reign) awaitRaft(ctx context.Context, abort <-chan struct{}, call func() raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- awaitFuture(call(), r.node.failed) }()
	select {
	case err := <-done:
		if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost) || errors.Is(err, raft.ErrLeadershipTransferInProgress) ||
			errors.Is(err, raft.ErrRaftShutdown) {
			return fmt.Errorf("%w (%w)", ErrNotLeader, err)
		}
		return err
	case <-abort:
		return ErrNotLeader
	case <-r.node.failed:
		return ErrNotLeader
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *reign) addNonvoter(ctx context.Context, id, addr string) error {
	return r.awaitRaft(ctx, r.ctx.Done(), func() raft.Future {
		return r.node.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(addr), 0, memberChangeTimeout)
	})
}

// addVoter adds a voter, promotes a non-voter, or changes the address of a voter.
func (r *reign) addVoter(ctx context.Context, id, addr string) error {
	return r.awaitRaft(ctx, r.ctx.Done(), func() raft.Future {
		return r.node.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(addr), 0, memberChangeTimeout)
	})
}

// removeServer removes a member from Raft's configuration. It goes on waiting after the reign has ended, because
// that is what happens when a leader removes itself.
func (r *reign) removeServer(ctx context.Context, id string) error {
	return r.awaitRaft(ctx, nil, func() raft.Future { return r.node.raft.RemoveServer(raft.ServerID(id), 0, memberChangeTimeout) })
}

// raftServer returns the member with the given id from Raft's newest configuration.
func (n *Node) raftServer(id string) (raft.Server, bool) {
	for _, s := range raftServers(n.raft) {
		if s.ID == raft.ServerID(id) {
			return s, true
		}
	}
	return raft.Server{}, false
}

// isAlive reports whether a member has recently responded to this leader.
func (n *Node) isAlive(id string) bool {
	return time.Since(n.contacts.Of(raft.ServerID(id)).At) < aliveHeartbeats*n.cfg.Timings.Heartbeat
}

// mayBeAlive is like isAlive, but is also true if this leader is too new to have heard from the member.
func (n *Node) mayBeAlive(id raft.ServerID) bool {
	return n.isAlive(string(id)) || n.leadershipIsNew() && n.contacts.Of(id).At.IsZero()
}

// leadershipIsNew reports whether this node has led for so short a time that running voters may not have responded
// yet.
func (n *Node) leadershipIsNew() bool {
	return n.contacts.Age() < aliveHeartbeats*n.cfg.Timings.Heartbeat
}

// Join adds a node as a non-voter, or updates the record of a member. A non-voter is promoted once it has caught
// up. Join returns the id of the cluster, or ErrNotLeader on a node that does not lead. Repeating it changes
// nothing.
func (n *Node) Join(ctx context.Context, req JoinRequest) (cluster uid.Workflow, err error) {
	err = n.changeMembers(ctx, func(ctx context.Context, r *reign) error {
		if err := n.checkJoinRequest(req, &cluster); err != nil {
			return err
		}
		return r.addOrUpdateMember(ctx, req)
	})
	return cluster, err
}

// checkJoinRequest returns why a node cannot join, or nil. If the request is well-formed, it stores the id of this
// cluster in *cluster.
func (n *Node) checkJoinRequest(req JoinRequest, cluster *uid.Workflow) error {
	m := req.Member
	if m.ID == "" || len(m.ID) > 100 || m.RaftAddr == "" {
		return fmt.Errorf("node %q at %q: must have an id of 1 to 100 bytes and an address", m.ID, m.RaftAddr)
	}
	var features map[string]uint64
	n.state.read(func(s *fsm.State) { *cluster, features = s.Cluster(), s.FeatureLevels() })
	if *cluster == (uid.Workflow{}) {
		return ErrNotLeader // the first leader has not committed the cluster's id yet
	}
	if req.Cluster != (uid.Workflow{}) && req.Cluster != *cluster {
		return fmt.Errorf("%w: node %q belongs to cluster %v, but this is cluster %v; correct its --peers, or delete its data directory to let it join",
			ErrForeignCluster, m.ID, req.Cluster, *cluster)
	}
	for name, level := range features {
		if m.Features[name] < level {
			return fmt.Errorf("%w: node %q (version %q) supports %q up to level %d, but the cluster uses level %d; upgrade that node",
				ErrFeatureLevel, m.ID, m.Version, name, m.Features[name], level)
		}
	}
	return nil
}

// addOrUpdateMember brings the log and Raft's configuration in line with a request, unless the node's id is taken
// or has been removed.
func (r *reign) addOrUpdateMember(ctx context.Context, req JoinRequest) error {
	n, m := r.node, req.Member
	fresh := req.Cluster == uid.Workflow{}
	s, known := n.raftServer(m.ID)
	switch {
	case !fresh && m.Equal(n.cfg.memberRecord()):
		return nil // this node sent the request before it was elected, and a leader writes its own record
	case m.ID == n.cfg.ID:
		return fmt.Errorf("%w: node id %q belongs to the leader at %s; give the other node its own --node-id", ErrIDTaken, m.ID, n.cfg.address())
	case !known && !fresh:
		return fmt.Errorf("%w: node %q; delete its data directory to let it join again", ErrRemoved, m.ID)
	case known && n.movedAddrs.Of(m.ID, string(s.Address)) != m.RaftAddr && n.isAlive(m.ID):
		return fmt.Errorf("%w: node id %q belongs to a running member at %s; give the other node its own --node-id, or stop that member first", ErrIDTaken, m.ID, s.Address)
	case known && fresh && s.Suffrage == raft.Voter:
		if err := r.removeVoterThatLostItsData(ctx, m.ID); err != nil {
			return err
		}
		known = false // it joins again below, as a non-voter
	}
	var record fsm.Member
	n.state.read(func(st *fsm.State) { record, _ = st.Member(m.ID) })
	if !record.Equal(m) {
		if _, err := r.commitContext(ctx, fsm.SetMember{Member: m}); err != nil {
			return fmt.Errorf("note member %q: %w", m.ID, err)
		}
	}
	switch {
	case !known:
		if err := r.addNonvoter(ctx, m.ID, m.RaftAddr); err != nil {
			return fmt.Errorf("add member %q: %w", m.ID, err)
		}
		n.cfg.Logger.Info("member joins", "member", m.ID, "address", m.RaftAddr)
	case string(s.Address) != m.RaftAddr && !n.isAlive(m.ID):
		// Raft's copy of an address is only changed while nothing is on its way there. A member that responds is
		// already dialled at its new address, through movedAddrs.
		add := r.addVoter
		if s.Suffrage != raft.Voter {
			add = r.addNonvoter
		}
		if err := add(ctx, m.ID, m.RaftAddr); err != nil {
			return fmt.Errorf("record address %s of member %q: %w", m.RaftAddr, m.ID, err)
		}
		n.cfg.Logger.Info("member has a new address", "member", m.ID, "address", m.RaftAddr)
	}
	return nil
}

// removeVoterThatLostItsData removes a voter whose id a fresh node claims. The voter has forgotten its votes and
// the entries that it acknowledged, so it must not count until it has the whole log again.
func (r *reign) removeVoterThatLostItsData(ctx context.Context, id string) error {
	n := r.node
	// The fresh node may instead be another one that was given this id by mistake.
	if n.isAlive(id) || n.leadershipIsNew() {
		return fmt.Errorf("node %q has no data, but has the ID of a voter that may still be running; "+
			"it can join once that voter has been unreachable for a while, or right away with another --node-id", id)
	}
	if err := n.checkQuorumWithout(id); err != nil {
		return fmt.Errorf("node %q has lost its data and cannot be replaced yet: %w", id, err)
	}
	if err := r.removeServer(ctx, id); err != nil {
		return fmt.Errorf("remove voter %q, which lost its data: %w", id, err)
	}
	n.contacts.Drop(raft.ServerID(id)) // or it would seem to have caught up already
	n.cfg.Logger.Info("member lost its data", "member", id)
	return nil
}

// checkQuorumWithout returns ErrUnsafe unless a majority of the voters other than id is alive.
func (n *Node) checkQuorumWithout(id string) error {
	voters, alive := 0, 0
	for _, s := range raftServers(n.raft) {
		if s.Suffrage != raft.Voter || s.ID == raft.ServerID(id) {
			continue
		}
		voters++
		if s.ID == raft.ServerID(n.cfg.ID) || n.isAlive(string(s.ID)) {
			alive++
		}
	}
	if voters == 0 {
		return fmt.Errorf("%w: %q is the last voter", ErrUnsafe, id)
	}
	if alive <= voters/2 {
		return fmt.Errorf("%w: without %q, only %d of %d voters are reachable, but %d are needed for a quorum; start the others first", ErrUnsafe, id, alive, voters, voters/2+1)
	}
	return nil
}

// Remove takes a member out of the cluster for good. Only the leader can do this. If it removes itself, its
// successor deletes its record from the log.
func (n *Node) Remove(ctx context.Context, id string) error {
	return n.changeMembers(ctx, func(ctx context.Context, r *reign) error {
		s, known := n.raftServer(id)
		if !known {
			return fmt.Errorf("%w: %q", ErrNoMember, id)
		}
		if s.Suffrage == raft.Voter {
			if err := n.checkQuorumWithout(id); err != nil {
				return err
			}
		}
		if err := r.removeServer(ctx, id); err != nil {
			return fmt.Errorf("remove member %q: %w", id, err)
		}
		n.cfg.Logger.Info("member removed", "member", id)
		if id != n.cfg.ID {
			if _, err := r.commitContext(ctx, fsm.RemoveMember{ID: id}); err != nil {
				return fmt.Errorf("forget member %q: %w", id, err)
			}
		}
		return nil
	})
}
