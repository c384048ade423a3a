package raftsched

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/heddle-io/heddle/raftsched/fsm"
	"github.com/heddle-io/heddle/raftsched/internal/transport"
)

// handoverRequest asks watchLeadership to end the reign and give the leadership to another voter.
type handoverRequest struct {
	to     raft.Server
	result chan error // has room for one; serveHandover sends
}

// handOverTimeout bounds how long a stop or a transfer waits for another leader.
const handOverTimeout = 5 * time.Second

// Transfer hands the leadership to the voter with the id to, and returns the id of the new leader. If to is empty, it
// chooses the voter that has stored most of the log, but any other node may win. Only the leader can do this.
//
// The reign ends first: nothing more is granted, the entries in flight get their results, and Config.Lead returns.
// If the voter does not take the leadership, this node begins another reign.
func (n *Node) Transfer(ctx context.Context, to string) (string, error) {
	successor, err := n.stepDownFor(ctx, to)
	if err != nil {
		return "", err
	}
	leader, err := n.awaitLeader(ctx)
	switch {
	case err != nil:
		return "", err
	case leader == n.cfg.ID, to != "" && leader != to:
		return "", fmt.Errorf("node %q did not take the leadership, and node %q leads now; try again", successor, leader)
	}
	return leader, nil
}

// stepDownFor is like Transfer, but returns the chosen voter as soon as this node has stepped down. That voter may still
// lose the election.
func (n *Node) stepDownFor(ctx context.Context, to string) (string, error) {
	r, err := n.activeReign()
	if err != nil {
		return "", err
	}
	successor, err := n.chooseSuccessor(ctx, to)
	if err != nil {
		return "", err
	}
	request := handoverRequest{to: successor, result: make(chan error, 1)}
	select {
	case n.handovers <- request:
	case <-r.loopEnded: // the reign has ended for another reason, and the request may never be received
		return "", ErrNotLeader
	case <-n.leadershipDone:
		return "", ErrNotLeader
	case <-ctx.Done():
		return "", ctx.Err()
	}
	select {
	case err := <-request.result:
		if err != nil {
			return "", fmt.Errorf("node %q did not take the leadership: %w; check which node leads now, and try again", successor.ID, err)
		}
		return string(successor.ID), nil
	case <-n.leadershipDone:
		return "", ErrNotLeader
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// awaitLeader waits until this node knows a leader, and returns its id.
func (n *Node) awaitLeader(ctx context.Context) (string, error) {
	timeout := time.NewTimer(handOverTimeout)
	defer timeout.Stop()
	for {
		changed := n.Changed()
		if _, id := n.raft.LeaderWithID(); id != "" {
			return string(id), nil
		}
		select {
		case <-changed:
		case <-timeout.C:
			return "", fmt.Errorf("node %q has stepped down, but knows of no new leader after %v; check the status of the cluster", n.cfg.ID, handOverTimeout)
		case <-n.leadershipDone:
			return "", ErrNotLeader
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}

// chooseSuccessor returns the voter that should lead next. Among several candidates, it prefers those to which the
// database responds, and then the most up-to-date one.
func (n *Node) chooseSuccessor(ctx context.Context, to string) (raft.Server, error) {
	candidates, err := n.successorCandidates(to)
	if err != nil {
		return raft.Server{}, err
	}
	if len(candidates) > 1 {
		if withDatabase := n.serversWithDatabase(ctx, candidates); len(withDatabase) > 0 {
			candidates = withDatabase
		}
	}
	return n.mostUpToDate(candidates), nil
}

// successorCandidates returns the other voters that may be alive and are allowed to lead. If to is not empty, it
// considers only that one. If there is no candidate, the error says why.
func (n *Node) successorCandidates(to string) (candidates []raft.Server, err error) {
	if to == n.cfg.ID {
		return nil, fmt.Errorf("node %q is already the leader", to)
	}
	if to != "" {
		s, err := n.namedSuccessor(to)
		if err != nil {
			return nil, err
		}
		return []raft.Server{s}, nil
	}
	for _, s := range raftServers(n.raft) {
		isOtherVoter := s.ID != raft.ServerID(n.cfg.ID) && s.Suffrage == raft.Voter
		if isOtherVoter && n.mayBeAlive(s.ID) && n.checkMayLead(s.ID) == nil {
			candidates = append(candidates, s)
		}
	}
	if len(candidates) == 0 {
		return nil, errNoSuccessor
	}
	return candidates, nil
}

// namedSuccessor returns the member with the given id, or why it cannot get the leadership.
func (n *Node) namedSuccessor(id string) (raft.Server, error) {
	s, isMember := n.raftServer(id)
	switch {
	case !isMember:
		return s, fmt.Errorf("%w: %q", ErrNoMember, id)
	case s.Suffrage != raft.Voter:
		return s, fmt.Errorf("node %q is not a voter yet", id)
	case !n.mayBeAlive(s.ID):
		return s, fmt.Errorf("node %q does not respond", id)
	}
	return s, n.checkMayLead(s.ID)
}

// checkMayLead returns why the leadership must not be handed to a member, or nil.
func (n *Node) checkMayLead(id raft.ServerID) error {
	if n.cfg.MayLead == nil {
		return nil
	}
	var member fsm.Member
	n.state.read(func(s *fsm.State) { member, _ = s.Member(string(id)) })
	return n.cfg.MayLead(member)
}

// mostUpToDate returns the server that has stored most of the log. Servers that have responded within the last
// heartbeat come before all others.
func (n *Node) mostUpToDate(servers []raft.Server) raft.Server {
	return slices.MaxFunc(servers, func(a, b raft.Server) int {
		x, y := n.contacts.Of(a.ID), n.contacts.Of(b.ID)
		staleness := func(c transport.Contact) int { return min(int(time.Since(c.At)/n.cfg.Timings.Heartbeat), 1) }
		return cmp.Or(cmp.Compare(staleness(y), staleness(x)), cmp.Compare(x.Match, y.Match))
	})
}

var errNoSuccessor = errors.New("no other voter responds")

// transferRaftLeadership asks Raft to make another server the leader. The reign must have ended before.
func (n *Node) transferRaftLeadership(to raft.Server) error {
	return awaitFuture(n.raft.LeadershipTransferToServer(to.ID, to.Address), n.failed)
}

// handOverAfterFailure gives up the leadership after a reign has failed, provided that the database responds to
// another voter.
func (n *Node) handOverAfterFailure(ctx context.Context) {
	s, err := n.successorWithDatabase(ctx)
	if err != nil {
		return
	}
	if err := n.transferRaftLeadership(s); err != nil {
		n.cfg.Logger.Warn("leadership not transferred", "to", string(s.ID), "error", err)
	}
}

// handOverBeforeStop hands the leadership over, so that the others need not wait for an election timeout. If it
// fails, or ctx ends, they elect a leader as after a crash.
func (n *Node) handOverBeforeStop(ctx context.Context) {
	if n.raft.State() != raft.Leader || len(raftServers(n.raft)) < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	to, err := n.Transfer(ctx, "")
	switch {
	case err == nil:
		n.cfg.Logger.Info("leadership handed over", "to", to)
	case !errors.Is(err, ErrNotLeader) && !errors.Is(err, raft.ErrNotLeader) && !errors.Is(err, errNoSuccessor):
		n.cfg.Logger.Warn("leadership not handed over", "error", err)
	}
}

// serveHandover carries out a request after the reign has ended. It reports whether this node leads afterwards.
// changes is Raft's channel of leadership changes.
func (n *Node) serveHandover(ctx context.Context, h handoverRequest, changes <-chan bool) bool {
	err := n.transferRaftLeadership(h.to)
	h.result <- err
	if err != nil {
		return n.raft.State() == raft.Leader
	}
	select {
	case leading := <-changes:
		return leading
	case <-n.failed:
	case <-ctx.Done():
	}
	return false
}
