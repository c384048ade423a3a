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
	// While a node searches for its cluster, the pause between two tries grows from minMeetPause to maxMeetPause.
	minMeetPause = 50 * time.Millisecond
	maxMeetPause = time.Second
	// recordCheckInterval is how often a member checks that the log has its current record.
	recordCheckInterval = time.Second
	// peerCheckInterval is how often a member checks that none of its peers belongs to another cluster.
	peerCheckInterval = 30 * time.Second

	meetTimeout = 2 * time.Second
	joinTimeout = 10 * time.Second
)

// isFresh reports whether the node has no Raft configuration: it has neither joined nor formed a cluster.
func (n *Node) isFresh() bool { return len(raftServers(n.raft)) == 0 }

// introduction returns what this node says about itself to others.
func (n *Node) introduction() Introduction {
	addr, _ := n.raft.LeaderWithID()
	return Introduction{
		ID: n.cfg.ID, Address: n.cfg.address(), Fresh: n.isFresh(), Cluster: n.bondStore.get().cluster, Leader: string(addr),
	}
}

// Meet receives the introduction of another node, and returns that of this one. If founding is not empty, the
// other node asks for the promise to form a cluster of exactly these nodes. A node that has not started returns an
// introduction without an id.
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

// notePeer acts on the introduction of another node. A member learns from it that the other has a new address. A
// fresh node learns that its founder has given up the cluster that it promised to form.
func (n *Node) notePeer(from Introduction) {
	if from.ID == n.cfg.ID {
		return
	}
	if !n.isFresh() {
		n.notePeerAddress(from)
		return
	}
	if err := n.bondStore.releaseIfAbandoned(from); err != nil {
		n.cfg.Logger.Error("cannot withdraw the agreement to form a cluster", "error", err)
	}
}

// notePeerAddress makes Raft's transport dial a member at its new address, even a member that has no log yet. That
// is only needed to elect a leader. While there is one, the member must send it the address through Join.
func (n *Node) notePeerAddress(from Introduction) {
	s, known := n.raftServer(from.ID)
	if !known || from.Cluster == (uid.Workflow{}) || from.Cluster != n.bondStore.get().cluster {
		return
	}
	// A member that is back at the address in Raft's configuration always cancels its earlier move.
	if _, leader := n.raft.LeaderWithID(); leader == "" || from.Address == string(s.Address) {
		n.movedAddrs.Note(from.ID, string(s.Address), from.Address)
	}
}

// promiseToFounder binds this fresh node to the cluster that from wants to form. It reports whether the promise is
// on the disk.
func (n *Node) promiseToFounder(from Introduction, founding []string) bool {
	founders := slices.Compact(slices.Sorted(slices.Values(founding)))
	fitsConfig := len(founders) == n.cfg.Expect && slices.Contains(founders, n.cfg.ID)
	askedByFounder := founders[0] == from.ID && from.ID != n.cfg.ID
	if !fitsConfig || !askedByFounder || from.Cluster == (uid.Workflow{}) {
		return false
	}
	err := n.bondStore.promise(bond{cluster: from.Cluster, founders: founders})
	if err != nil && !errors.Is(err, errPromised) {
		n.cfg.Logger.Error("cannot store the agreement to form a cluster", "error", err)
	}
	return err == nil
}

// maintainMembership runs until the node stops. It makes a fresh node join or form a cluster. After that, it keeps
// the node's record in the log up to date, and warns of peers that belong to another cluster.
func (n *Node) maintainMembership(ctx context.Context) {
	retryPause := minMeetPause
	var peersCheckedAt time.Time
	var foreignErr error // the result of that check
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
		timer := time.NewTimer(pause/2 + mrand.N(pause/2+1)) // with jitter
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

// recordIsCurrent reports whether this node is a member that has nothing to announce to its leader.
func (n *Node) recordIsCurrent() bool {
	if n.isFresh() {
		return false
	}
	_, leader := n.raft.LeaderWithID()
	servers := raftServers(n.raft)
	if leader == raft.ServerID(n.cfg.ID) || len(servers) == 1 && servers[0].ID == raft.ServerID(n.cfg.ID) {
		return true // a leader writes its own record, and its steward corrects its address
	}
	var logged fsm.Member
	n.state.read(func(s *fsm.State) { logged, _ = s.Member(n.cfg.ID) })
	// If this node knows a leader, that leader reaches it, whatever address Raft's configuration has.
	return leader != "" && logged.Equal(n.cfg.memberRecord())
}

// findCluster meets all known peers once. It then announces this member's record, joins a cluster, or tries to
// form one. The error says what this node is still waiting for.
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

// peerAddresses returns the addresses of the configured peers and of Raft's members, without this node's own.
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

// meetAll meets the nodes at addrs concurrently. It returns one introduction for each other node that has
// responded, even if several addresses lead to it. meetErr joins the errors of those that have not responded, or
// that claim this node's id or address.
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
			errs[i] = fmt.Errorf("the node at %s, %q, says that its address is %s, but that is this node's address; set --advertise on that node to its own address", addrs[i], peer.ID, peer.Address)
		}
		if errs[i] == nil && !seen[peer.ID] {
			seen[peer.ID] = true
			peers = append(peers, peer)
		}
	}
	return peers, errors.Join(errs...)
}

// announceRecord sends this member's current record to the leader, through the first of the clustered peers that
// succeeds. If none does and no leader is known, it returns why, together with meetErr.
func (n *Node) announceRecord(ctx context.Context, clustered []Introduction, meetErr error) error {
	ownCluster := n.bondStore.get().cluster
	err := meetErr
	for _, peer := range clustered {
		if peer.Cluster != ownCluster {
			err = errors.Join(err, foreignPeerError(peer, ownCluster))
			continue
		}
		_, joinErr := n.requestJoin(ctx, peer, ownCluster)
		if joinErr == nil || ctx.Err() != nil {
			return nil
		}
		err = addErrorIfNew(err, joinErr)
	}
	if _, leader := n.raft.LeaderWithID(); leader != "" {
		return nil // the leader reaches this node, and the rest of the record can wait
	}
	if err == nil {
		err = errors.New("no other member was found")
	}
	return fmt.Errorf("no leader is known: %w", err)
}

// lostDataError returns an error if some of the fresh peers are voters of this cluster. They have lost their logs,
// and cannot vote until a leader has added them again. A fresh voter that is bound to this cluster has lost
// nothing: it has not received the log yet.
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
		return fmt.Errorf("the nodes %q lost their data; they can join again once the other nodes have a leader, so start any that are down", lostIDs)
	default:
		return fmt.Errorf("the nodes %q lost their data, and the remaining %d of %d voters are not a majority; restore the data directories "+
			"or, if they are lost permanently, stop all nodes, delete all data directories, start a new cluster and adopt the "+
			"database",
			lostIDs, left, voters)
	}
}

// checkForForeignPeers meets all peers, and returns an error for those that belong to another cluster.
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

// requestJoin sends a JoinRequest to the leader that peer knows, or else to peer itself. It returns the id of the
// cluster.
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

// joinAsFreshNode joins the cluster that the clustered peers belong to, unless this node has promised to form
// another one.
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
		// This node has already joined, or is one of the founders, but has no log yet. Its address may have
		// changed since it became a member.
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
		err = addErrorIfNew(err, joinErr)
		if ctx.Err() != nil {
			return nil
		}
	}
	return err
}

// addErrorIfNew joins also to err, unless err already has that text. Several members pass a request on to the same
// leader, and return the same refusal.
func addErrorIfNew(err, also error) error {
	if err != nil && slices.Contains(strings.Split(err.Error(), "\n"), also.Error()) {
		return err
	}
	return errors.Join(err, also)
}

// promiseError explains that this node is waiting for the founder to which it is bound.
func (n *Node) promiseError(b bond) error {
	return fmt.Errorf("this node has agreed to let %q form a cluster with the nodes %q, and is waiting for that node; start it, or delete the data directory of this one", b.founder(), b.founders)
}

// tryToFormCluster forms a cluster if Config.Expect fresh nodes have met, and this one has the lowest id among
// them. Otherwise it returns what it is waiting for.
func (n *Node) tryToFormCluster(ctx context.Context, fresh []Introduction, meetErr error) error {
	if n.cfg.Expect == 0 {
		return errors.Join(errors.New("none of the peers belongs to a cluster yet; start a member of the existing cluster, or set --cluster-expect to the number of nodes in a new cluster"), meetErr)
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

// formCluster asks all founders for their promises, and then bootstraps Raft with them. Each promise is on its
// node's disk before it is given, and this node's own comes first. So if two sets of founders share a node, at
// most one of them can form a cluster.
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
			return fmt.Errorf("ask node %q to agree to form a cluster: %w", id, err)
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
