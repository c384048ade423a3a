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

// memberChangeTimeout bounds one change of the members, of which Raft carries out one at
// a time.
const memberChangeTimeout = 5 * time.Second

// aliveHeartbeats: a member that answered this leader within so many heartbeats of
// an election is alive.
const aliveHeartbeats = 4

// changeMembers the members: one caller at a time, as the leader.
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

// awaitRaft waits for Raft to carry out what call asks of it, until over is closed.
func (r *reign) awaitRaft(ctx context.Context, abort <-chan struct{}, call func() raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- call().Error() }()
	select {
	case err := <-done:
		if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost) || errors.Is(err, raft.ErrLeadershipTransferInProgress) {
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

// addVoter also gives a voter that is there another address.
func (r *reign) addVoter(ctx context.Context, id, addr string) error {
	return r.awaitRaft(ctx, r.ctx.Done(), func() raft.Future {
		return r.node.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(addr), 0, memberChangeTimeout)
	})
}

// removeServer outlasts the reign: a leader that removes itself leads no more
// once that is committed.
func (r *reign) removeServer(ctx context.Context, id string) error {
	return r.awaitRaft(ctx, nil, func() raft.Future { return r.node.raft.RemoveServer(raft.ServerID(id), 0, memberChangeTimeout) })
}

// raftServer with an id, as the newest configuration has it.
func (n *Node) raftServer(id string) (raft.Server, bool) {
	for _, s := range raftServers(n.raft) {
		if s.ID == raft.ServerID(id) {
			return s, true
		}
	}
	return raft.Server{}, false
}

// isAlive: the member answered this leader a moment ago.
func (n *Node) isAlive(id string) bool {
	return time.Since(n.contacts.Of(raft.ServerID(id)).At) < aliveHeartbeats*n.cfg.Timings.Heartbeat
}

// mayBeAlive it is alive: it answered this leader, or this one leads for too short
// a time to tell.
func (n *Node) mayBeAlive(id raft.ServerID) bool {
	return n.isAlive(string(id)) || n.leadershipIsNew() && n.contacts.Of(id).At.IsZero()
}

// leadershipIsNew: this node leads for so short a time that voters which are alive may not
// have been heard yet.
func (n *Node) leadershipIsNew() bool {
	return n.contacts.Age() < aliveHeartbeats*n.cfg.Timings.Heartbeat
}

// Join takes a node in as a non-voter, which is promoted when it has caught up,
// or notes a member's new record. Only a leader can: ErrNotLeader elsewhere.
// Repeating it changes nothing.
func (n *Node) Join(ctx context.Context, req JoinRequest) (cluster uid.Workflow, err error) {
	err = n.changeMembers(ctx, func(ctx context.Context, r *reign) error {
		if err := n.checkJoinRequest(req, &cluster); err != nil {
			return err
		}
		return r.addOrUpdateMember(ctx, req)
	})
	return cluster, err
}

// checkJoinRequest says why a node cannot join, if it cannot.
func (n *Node) checkJoinRequest(req JoinRequest, cluster *uid.Workflow) error {
	m := req.Member
	if m.ID == "" || len(m.ID) > 100 || m.RaftAddr == "" {
		return fmt.Errorf("node %q at %q: must have an id of 1 to 100 bytes and an address", m.ID, m.RaftAddr)
	}
	var features map[string]uint64
	n.state.read(func(s *fsm.State) { *cluster, features = s.Cluster(), s.FeatureLevels() })
	if *cluster == (uid.Workflow{}) {
		return ErrNotLeader // its first entries are under way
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

// addOrUpdateMember a node in, or note its new record.
func (r *reign) addOrUpdateMember(ctx context.Context, req JoinRequest) error {
	n, m := r.node, req.Member
	fresh := req.Cluster == uid.Workflow{}
	s, known := n.raftServer(m.ID)
	switch {
	case m.ID == n.cfg.ID:
		return fmt.Errorf("%w: node id %q belongs to the leader at %s; give the other node its own --node-id", ErrIDTaken, m.ID, n.cfg.address())
	case !known && !fresh:
		return fmt.Errorf("%w: node %q; delete its data directory to let it join again", ErrRemoved, m.ID)
	case known && n.movedAddrs.Of(m.ID, string(s.Address)) != m.RaftAddr && n.isAlive(m.ID):
		return fmt.Errorf("%w: node id %q belongs to a running member at %s; give the other node its own --node-id, or stop that member first", ErrIDTaken, m.ID, s.Address)
	case known && fresh && s.Suffrage == raft.Voter:
		// It has lost its log, and with it what it had voted for and
		// acknowledged: it must not count until it has all of it again. Or it is
		// another node by mistake, and the voter has had no time to be heard yet.
		if n.isAlive(m.ID) || n.leadershipIsNew() {
			return fmt.Errorf("node %q has no data, but the id of a voter that may still be running; it can join once that voter has been silent for a while, or right away with another --node-id", m.ID)
		}
		if err := n.checkQuorumWithout(m.ID); err != nil {
			return fmt.Errorf("node %q has lost its data and cannot be replaced yet: %w", m.ID, err)
		}
		if err := r.removeServer(ctx, m.ID); err != nil {
			return fmt.Errorf("remove voter %q, which lost its data: %w", m.ID, err)
		}
		n.contacts.Drop(raft.ServerID(m.ID)) // what it has stored is gone
		n.cfg.Logger.Info("member lost its data", "member", m.ID)
		known = false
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
		// One that answers is found where it said it is (moves); Raft's copy of
		// a peer's address is best changed while nothing is under way to it.
		add := r.addVoter
		if s.Suffrage != raft.Voter {
			add = r.addNonvoter
		}
		if err := add(ctx, m.ID, m.RaftAddr); err != nil {
			return fmt.Errorf("note address %s of member %q: %w", m.RaftAddr, m.ID, err)
		}
		n.cfg.Logger.Info("member has a new address", "member", m.ID, "address", m.RaftAddr)
	}
	return nil
}

// checkQuorumWithout tells whether enough voters answer to go on without id.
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
		return fmt.Errorf("%w: without %q, only %d of %d voters answer, but %d are needed; start the others first", ErrUnsafe, id, alive, voters, voters/2+1)
	}
	return nil
}

// Remove takes a member out for good. Leader only. A leader that removes itself
// leaves the rest to its successor.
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
