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

// handoverRequest asks the goroutine that follows the leadership to give it to a
// voter.
type handoverRequest struct {
	to     raft.Server
	result chan error
}

// handOverTimeout bounds how long a stop waits for another leader.
const handOverTimeout = 5 * time.Second

// Transfer hands the leadership to a voter, the one that is furthest if to is
// empty, and tells its id. Leader only. The reign ends first: nothing more is
// granted here, entries in flight come to their outcomes, the engine's work
// returns. If the voter does not take the leadership, this node begins another
// reign.
func (n *Node) Transfer(ctx context.Context, to string) (string, error) {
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
	case <-r.loopEnded: // for another reason, and nobody may take it any more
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

// chooseSuccessor is the voter that shall lead: the one that is named, or else the
// furthest; one whom the database answers, if there is a choice.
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

// successorCandidates are the other voters that may answer, or the one that is named. If
// there is none, the error says why.
func (n *Node) successorCandidates(to string) (candidates []raft.Server, err error) {
	if to == n.cfg.ID {
		return nil, fmt.Errorf("node %q is already the leader", to)
	}
	for _, s := range raftServers(n.raft) {
		if s.ID == raft.ServerID(n.cfg.ID) || to != "" && s.ID != raft.ServerID(to) {
			continue
		}
		if to != "" && s.Suffrage != raft.Voter {
			return nil, fmt.Errorf("node %q is not a voter yet", to)
		}
		if to != "" && !n.mayBeAlive(s.ID) {
			return nil, fmt.Errorf("node %q does not answer", to)
		}
		refusal := n.checkMayLead(s.ID)
		if to != "" && refusal != nil {
			return nil, refusal
		}
		if s.Suffrage == raft.Voter && n.mayBeAlive(s.ID) && refusal == nil {
			candidates = append(candidates, s)
		}
	}
	if len(candidates) == 0 {
		if to != "" {
			return nil, fmt.Errorf("%w: %q", ErrNoMember, to)
		}
		return nil, errNoSuccessor
	}
	return candidates, nil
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

// mostUpToDate of servers that answer: the one that has stored most.
func (n *Node) mostUpToDate(servers []raft.Server) raft.Server {
	return slices.MaxFunc(servers, func(a, b raft.Server) int {
		x, y := n.contacts.Of(a.ID), n.contacts.Of(b.ID)
		staleness := func(c transport.Contact) int { return min(int(time.Since(c.At)/n.cfg.Timings.Heartbeat), 1) }
		return cmp.Or(cmp.Compare(staleness(y), staleness(x)), cmp.Compare(x.Match, y.Match))
	})
}

var errNoSuccessor = errors.New("no other voter answers")

// transferRaftLeadership the leadership, with no reign on.
func (n *Node) transferRaftLeadership(to raft.Server) error {
	return n.raft.LeadershipTransferToServer(to.ID, to.Address).Error()
}

// handOverAfterFailure hands the leadership to another voter, if the database answers one: a
// leader whose reign failed gives it up.
func (n *Node) handOverAfterFailure(ctx context.Context) {
	s, err := n.successorWithDatabase(ctx)
	if err != nil {
		return
	}
	if err := n.transferRaftLeadership(s); err != nil {
		n.cfg.Logger.Warn("leadership not transferred", "to", string(s.ID), "error", err)
	}
}

// handOverBeforeStop hands the leadership over before a stop, so that the others need
// not miss this node first. If ctx ends, they will have to.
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

// serveHandover the leadership, with no reign on, and tells whether this node leads
// after that.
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
