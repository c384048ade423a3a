package raftsched

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	mrand "math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	minMeetPause        = 50 * time.Millisecond // between rounds of meeting, growing
	maxMeetPause        = time.Second
	recordCheckInterval = time.Second      // between looks at whether the members know this node right
	peerCheckInterval   = 30 * time.Second // between looks at whether all peers belong here
	meetTimeout         = 2 * time.Second
	joinTimeout         = 10 * time.Second
)

// isFresh: no cluster has taken this node in yet, nor has it begun one.
func (n *Node) isFresh() bool { return len(raftServers(n.raft)) == 0 }

// introduction of this node.
func (n *Node) introduction() Introduction {
	addr, _ := n.raft.LeaderWithID()
	return Introduction{
		ID: n.cfg.ID, Address: n.cfg.address(), Fresh: n.isFresh(), Cluster: n.bondStore.get().cluster, Leader: string(addr),
	}
}

// Meet answers a node that introduces itself. founding, unless nil, asks for
// the promise to begin a cluster with exactly these nodes. The answer of a node
// that has not started has no id.
func (n *Node) Meet(from Introduction, founding []string) Introduction {
	if !n.isStarted() {
		return Introduction{}
	}
	n.notePeer(from)
	promised := false
	if len(founding) > 0 && n.isFresh() {
		promised = n.promiseToFounder(from, founding)
	}
	self := n.introduction()
	self.Promised = promised
	return self
}

// notePeer another node: where a member has moved, and that a founder has given up
// what this node promised.
func (n *Node) notePeer(from Introduction) {
	if from.ID == n.cfg.ID {
		return
	}
	if !n.isFresh() {
		n.notePeerAddress(from)
		return
	}
	if err := n.bondStore.releaseIfAbandoned(from); err != nil {
		n.cfg.Logger.Error("promise not released", "error", err)
	}
}

// notePeerAddress notes where a member has moved, also one that has no log yet. While
// there is a leader, it is to be told by the member.
func (n *Node) notePeerAddress(from Introduction) {
	s, known := n.raftServer(from.ID)
	if !known || from.Cluster == (uid.Workflow{}) || from.Cluster != n.bondStore.get().cluster {
		return
	}
	// A member that is where Raft has it undoes an earlier move from there.
	if _, leader := n.raft.LeaderWithID(); leader == "" || from.Address == string(s.Address) {
		n.movedAddrs.Note(from.ID, string(s.Address), from.Address)
	}
}

// promiseToFounder this fresh node to a set, in writing.
func (n *Node) promiseToFounder(from Introduction, founding []string) bool {
	founders := slices.Compact(slices.Sorted(slices.Values(founding)))
	if len(founders) != n.cfg.Expect || founders[0] != from.ID || from.ID == n.cfg.ID || from.Cluster == (uid.Workflow{}) || !slices.Contains(founders, n.cfg.ID) {
		return false
	}
	err := n.bondStore.promise(bond{cluster: from.Cluster, founders: founders})
	if err != nil && !errors.Is(err, errPromised) {
		n.cfg.Logger.Error("promise not given", "error", err)
	}
	return err == nil
}

// maintainMembership finds a fresh node its cluster, or begins one with others, and later
// keeps what the members know of this node right.
func (n *Node) maintainMembership(ctx context.Context) {
	retryPause := minMeetPause
	var peersCheckedAt time.Time
	var foreignErr error // what was seen then
	for {
		pause := recordCheckInterval
		if n.recordIsCurrent() {
			n.setMembershipTrouble(foreignErr)
			if time.Since(peersCheckedAt) >= peerCheckInterval {
				peersCheckedAt = time.Now()
				foreignErr = n.checkForForeignPeers(ctx)
				n.setMembershipTrouble(foreignErr)
			}
			retryPause = minMeetPause
		} else {
			n.setMembershipTrouble(n.findCluster(ctx))
			pause = retryPause
			retryPause = min(retryPause*3/2, maxMeetPause)
		}
		timer := time.NewTimer(pause/2 + mrand.N(pause/2+1))
		select {
		case <-timer.C:
		case <-n.failed:
			timer.Stop()
			return
		case <-ctx.Done():
			timer.Stop()
			return
		}
	}
}

// recordIsCurrent: the members know this node, by its present record.
func (n *Node) recordIsCurrent() bool {
	if n.isFresh() {
		return false
	}
	_, leader := n.raft.LeaderWithID()
	servers := raftServers(n.raft)
	if leader == raft.ServerID(n.cfg.ID) || len(servers) == 1 && servers[0].ID == raft.ServerID(n.cfg.ID) {
		return true // its steward sees to that
	}
	var logged fsm.Member
	n.state.read(func(s *fsm.State) { logged, _ = s.Member(n.cfg.ID) })
	// A leader that is known reaches this node, wherever Raft has it.
	return leader != "" && logged.Equal(n.cfg.memberRecord())
}

// findCluster all known addresses once and act on the answers. The error says what
// this node waits for.
func (n *Node) findCluster(ctx context.Context) error {
	peers, meetErr := n.meetAll(ctx, n.peerAddresses())
	if ctx.Err() != nil {
		return nil
	}
	for _, peer := range peers {
		n.notePeer(peer)
	}
	var clustered, fresh []Introduction
	for _, peer := range peers {
		if peer.Fresh {
			fresh = append(fresh, peer)
		} else if peer.Cluster != (uid.Workflow{}) {
			clustered = append(clustered, peer)
		}
	}
	if !n.isFresh() {
		return n.announceRecord(ctx, clustered, errors.Join(n.lostDataError(fresh), meetErr))
	}
	if len(clustered) > 0 {
		return n.joinAsFreshNode(ctx, clustered, meetErr)
	}
	return n.tryToFormCluster(ctx, fresh, meetErr)
}

// peerAddresses of all who may be there, but for this node's own.
func (n *Node) peerAddresses() []string {
	addrs := map[string]bool{}
	for _, a := range n.cfg.PeerAddrs {
		addrs[a] = true
	}
	for _, s := range raftServers(n.raft) {
		if s.ID != raft.ServerID(n.cfg.ID) {
			addrs[string(s.Address)] = true
		}
	}
	delete(addrs, n.cfg.Address)
	return slices.Sorted(maps.Keys(addrs))
}

// meetAll the nodes at addresses, side by side. Each is answered for once; the
// faults are of those that did not answer.
func (n *Node) meetAll(ctx context.Context, addrs []string) (peers []Introduction, meetErr error) {
	self := n.introduction()
	responses := make([]Introduction, len(addrs))
	errs := make([]error, len(addrs))
	var wg sync.WaitGroup
	for i, addr := range addrs {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, meetTimeout)
			defer cancel()
			responses[i], errs[i] = n.cfg.Peers.Meet(ctx, addr, self, nil)
			if errs[i] != nil {
				errs[i] = fmt.Errorf("meet %s: %w", addr, errs[i])
			}
		})
	}
	wg.Wait()
	seen := map[string]bool{n.cfg.ID: true, "": true}
	for i, peer := range responses {
		switch {
		case errs[i] != nil:
		case peer.ID == n.cfg.ID && peer.Address != self.Address:
			errs[i] = fmt.Errorf("%w: the node at %s is also called %q; give one of them another --node-id", ErrIDTaken, peer.Address, peer.ID)
		case peer.ID != n.cfg.ID && peer.ID != "" && peer.Address == self.Address:
			errs[i] = fmt.Errorf("the node at %s, %q, says that its address is %s, which is this node; set --advertise on that node to its own address", addrs[i], peer.ID, peer.Address)
		}
		if errs[i] == nil && !seen[peer.ID] {
			seen[peer.ID] = true
			peers = append(peers, peer)
		}
	}
	return peers, errors.Join(errs...)
}

// announceRecord this member's present record to its cluster.
func (n *Node) announceRecord(ctx context.Context, clustered []Introduction, meetErr error) error {
	ownCluster := n.bondStore.get().cluster
	err := meetErr
	for _, peer := range clustered {
		if peer.Cluster != ownCluster {
			err = errors.Join(err, foreignPeerError(peer, ownCluster))
			continue
		}
		if _, joined := n.requestJoin(ctx, peer, ownCluster); joined == nil {
			return nil
		} else if err = joinIfNew(err, joined); ctx.Err() != nil {
			return nil
		}
	}
	if _, leader := n.raft.LeaderWithID(); leader != "" {
		return nil // who leads knows this node's address; the rest can wait
	}
	if err == nil {
		err = errors.New("no other member was found")
	}
	return fmt.Errorf("no leader is known: %w", err)
}

// lostDataError voters have lost their logs: none of them counts before a leader has
// taken it in again. One that is bound to this cluster has not had a log yet.
func (n *Node) lostDataError(fresh []Introduction) error {
	var lostIDs []string
	for _, peer := range fresh {
		if s, known := n.raftServer(peer.ID); known && s.Suffrage == raft.Voter && peer.Cluster != n.bondStore.get().cluster {
			lostIDs = append(lostIDs, peer.ID)
		}
	}
	voters := 0
	for _, s := range raftServers(n.raft) {
		if s.Suffrage == raft.Voter {
			voters++
		}
	}
	switch left := voters - len(lostIDs); {
	case len(lostIDs) == 0:
		return nil
	case left > voters/2:
		return fmt.Errorf("%q lost their data; they can join again once the other nodes have a leader", lostIDs)
	default:
		return fmt.Errorf("%q lost their data, and the remaining %d of %d voters are not a majority; restore the data directories or, if they are lost for good, stop all nodes, delete all data directories, start a new cluster and adopt the database",
			lostIDs, left, voters)
	}
}

// checkForForeignPeers among the peers of a node that has its cluster.
func (n *Node) checkForForeignPeers(ctx context.Context) error {
	var err error
	ownCluster := n.bondStore.get().cluster
	peers, _ := n.meetAll(ctx, n.peerAddresses())
	for _, peer := range peers {
		n.notePeer(peer)
		if !peer.Fresh && peer.Cluster != ownCluster && peer.Cluster != (uid.Workflow{}) {
			err = errors.Join(err, foreignPeerError(peer, ownCluster))
		}
	}
	return err
}

func foreignPeerError(peer Introduction, ownCluster uid.Workflow) error {
	return fmt.Errorf("%w: %q at %s belongs to cluster %v, but this node belongs to %v; correct --peers, or delete the data directory of the node that is wrong",
		ErrForeignCluster, peer.ID, peer.Address, peer.Cluster, ownCluster)
}

// requestJoin by way of a member, at its leader if it knows one.
func (n *Node) requestJoin(ctx context.Context, peer Introduction, ownCluster uid.Workflow) (uid.Workflow, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	addr := cmp.Or(peer.Leader, peer.Address)
	id, err := n.cfg.Peers.Join(ctx, addr, JoinRequest{Member: n.cfg.memberRecord(), Cluster: ownCluster})
	if err != nil {
		return id, fmt.Errorf("join by %s: %w", addr, err)
	}
	return id, nil
}

// joinAsFreshNode the cluster that peers belong to, as a fresh node.
func (n *Node) joinAsFreshNode(ctx context.Context, clustered []Introduction, meetErr error) error {
	for _, peer := range clustered[1:] {
		if peer.Cluster != clustered[0].Cluster {
			return fmt.Errorf("the peers belong to different clusters: %q to %v, %q to %v; correct --peers", clustered[0].ID, clustered[0].Cluster, peer.ID, peer.Cluster)
		}
	}
	if b := n.bondStore.get(); !b.isZero() && b.founder() != n.cfg.ID {
		if b.cluster != clustered[0].Cluster {
			return n.promiseError(b)
		}
		// It is a member without a log, and may have moved since it became one.
		return cmp.Or(n.announceRecord(ctx, clustered, meetErr), errors.New("waiting for the leader of the new cluster"))
	}
	err := meetErr
	for _, peer := range clustered {
		id, joinErr := n.requestJoin(ctx, peer, uid.Workflow{})
		if joinErr == nil {
			if err := n.bondStore.set(bond{cluster: id}); err != nil {
				return err
			}
			n.cfg.Logger.Info("joined cluster", "cluster", id)
			return nil
		}
		err = joinIfNew(err, joinErr)
		if ctx.Err() != nil {
			return nil
		}
	}
	return err
}

// joinIfNew joins an error that says something new: several members pass a
// request on to the same leader.
func joinIfNew(err, also error) error {
	if err != nil && slices.Contains(strings.Split(err.Error(), "\n"), also.Error()) {
		return err
	}
	return errors.Join(err, also)
}

func (n *Node) promiseError(b bond) error {
	return fmt.Errorf("this node has agreed to let %q form the cluster of %q, and is waiting for it; start that node, or delete the data directory of this one", b.founder(), b.founders)
}

// tryToFormCluster a cluster once as many fresh nodes as expected have met.
func (n *Node) tryToFormCluster(ctx context.Context, fresh []Introduction, meetErr error) error {
	if n.cfg.Expect == 0 {
		return errors.Join(errors.New("none of the peers belongs to a cluster yet; start a node that does, or set --cluster-expect to the number of nodes that form a new one"), meetErr)
	}
	if errors.Is(meetErr, ErrIDTaken) {
		return meetErr
	}
	addrs := map[string]string{n.cfg.ID: n.cfg.Address}
	for _, peer := range fresh {
		addrs[peer.ID] = peer.Address
	}
	if len(addrs) < n.cfg.Expect {
		return errors.Join(fmt.Errorf("found %d of the %d nodes that form the cluster", len(addrs), n.cfg.Expect), meetErr)
	}
	founders := slices.Sorted(maps.Keys(addrs))[:n.cfg.Expect]
	if founders[0] != n.cfg.ID {
		if b := n.bondStore.get(); !b.isZero() && b.founder() != founders[0] {
			return n.promiseError(b)
		}
		return fmt.Errorf("waiting for %q to form the cluster of %s", founders[0], strings.Join(founders, ", "))
	}
	return n.formCluster(ctx, founders, addrs)
}

// formCluster a cluster of these nodes, all of which must have promised themselves to
// it. Every promise is on its node's disk before it is given, this node's own
// first, so of two sets that share a node at most one can begin.
func (n *Node) formCluster(ctx context.Context, founders []string, addrs map[string]string) error {
	b := n.bondStore.get()
	if b.isZero() || !slices.Equal(b.founders, founders) {
		b = bond{cluster: newClusterID(), founders: founders}
	}
	if err := n.bondStore.promise(b); err != nil {
		return n.promiseError(n.bondStore.get())
	}
	servers := []raft.Server{{Suffrage: raft.Voter, ID: raft.ServerID(n.cfg.ID), Address: raft.ServerAddress(n.cfg.Address)}}
	self := n.introduction()
	for _, id := range founders[1:] {
		ctx, cancel := context.WithTimeout(ctx, meetTimeout)
		peer, err := n.cfg.Peers.Meet(ctx, addrs[id], self, founders)
		cancel()
		if err != nil {
			return fmt.Errorf("ask %q for its promise: %w", id, err)
		}
		if peer.ID != id || !peer.Promised {
			return fmt.Errorf("%q does not agree to form a cluster of %s; it needs the same --cluster-expect, and must not belong to another cluster", id, strings.Join(founders, ", "))
		}
		servers = append(servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(peer.Address)})
	}
	if n.bondStore.get().cluster != b.cluster {
		return errors.New("another node is already forming the cluster")
	}
	if err := n.raft.BootstrapCluster(raft.Configuration{Servers: servers}).Error(); err != nil && !errors.Is(err, raft.ErrCantBootstrap) {
		return fmt.Errorf("begin the cluster: %w", err)
	}
	n.cfg.Logger.Info("cluster formed", "cluster", b.cluster, "nodes", strings.Join(founders, ", "))
	return nil
}
