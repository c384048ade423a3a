package raftsched

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// Join, Remove and Transfer refuse with these errors. Each is wrapped in a sentence that says what to do.
var (
	// ErrForeignCluster means that the node belongs to another cluster.
	ErrForeignCluster = errors.New("node of another cluster")
	// ErrFeatureLevel means that the node is too old for a feature that the cluster already uses.
	ErrFeatureLevel = errors.New("feature level not understood")
	// ErrIDTaken means that another running member has this id.
	ErrIDTaken = errors.New("node id is taken")
	// ErrRemoved means that the node has been removed from the cluster, but still has its old log.
	ErrRemoved = errors.New("node was removed from the cluster")
	// ErrNoMember means that no member has this id.
	ErrNoMember = errors.New("no such member")
	// ErrUnsafe means that after the change, too few voters would respond to make a majority.
	ErrUnsafe = errors.New("too few voters would be left")
)

// Network carries Raft's messages between members. Accept must return only the connections that were made for
// Raft. This package sends its own greeting on each connection.
type Network interface {
	net.Listener
	// Dial connects to the member with the given id. addr is that member's Config.Address. A Network that can
	// verify who is at the other end refuses any other node.
	Dial(id, addr string, timeout time.Duration) (net.Conn, error)
}

// Introduction is what a node says about itself when it meets another one.
type Introduction struct {
	ID      string
	Address string
	// Fresh is set if the node has no log yet, and so is not a member of any cluster.
	Fresh bool
	// Cluster is the id of its cluster. For a fresh node, it is the cluster that the node has promised to
	// form, or zero.
	Cluster uid.Workflow
	// Leader is the address of its leader, or empty if it knows none.
	Leader string
	// Promised is set in a response if the node has given the promise that it was asked for.
	Promised bool
}

// JoinRequest asks the leader to add a node to the cluster, or to update the record of a member.
type JoinRequest struct {
	Member fsm.Member // includes the features that the node understands
	// Cluster is the id of the node's cluster, or zero if the node is fresh.
	Cluster uid.Workflow
}

// Peers makes the calls to other nodes that do not go through Raft. Each must return soon after ctx ends.
type Peers interface {
	// Meet calls Node.Meet on the node at addr.
	Meet(ctx context.Context, addr string, from Introduction, founding []string) (Introduction, error)
	// Join calls Node.Join on the leader. If the node at addr does not lead, it passes the request on.
	Join(ctx context.Context, addr string, req JoinRequest) (uid.Workflow, error)
	// Reaches calls Store.Answers on the node at addr. It returns nil if the database responds to that node.
	Reaches(ctx context.Context, addr string) error
}

// Prober is an optional interface of Peers. With it, a leader that the other voters cannot call hands over.
type Prober interface {
	// Probe asks the node at addr to call the members with the given ids, other than itself, and returns whether each
	// has responded within Timings.Answer. It omits unknown results.
	Probe(ctx context.Context, addr string, members []string) (map[string]bool, error)
}

// Status describes a node and its cluster for people.
type Status struct {
	Node    string
	Cluster uid.Workflow // zero if the node belongs to none yet
	// State is "leader", "follower", "candidate", "stopped", or "waiting" if the node belongs to no cluster yet.
	State string
	// Leader is the leader that this node knows. Its id is empty if there is none.
	Leader  fsm.Member
	Members []MemberStatus // ordered by id, or by age if they come from Others
	// Quorum is the smallest number of voters that can commit, or 0 if there are no members.
	Quorum int
	// Dispatching is set if this node leads and grants jobs.
	Dispatching bool

	Term, Epoch                                         uint64
	LastIndex, CommitIndex, AppliedIndex, SnapshotIndex uint64
	Leases, Sessions                                    int
	// Elections counts the elections in which this node was a candidate, and Terms the terms that it has seen
	// begin. Both count from Start.
	Elections, Terms uint64

	// StateHash is the hash of the replicated state at CheckedIndex. All nodes compute it at the same indexes, so
	// they can be compared. Both are 0 before the first time.
	CheckedIndex, StateHash uint64
	// Features has the level at which the cluster uses each feature.
	Features map[string]uint64
	// Trouble says in a sentence what is wrong, or what this node is waiting for. It is empty if all is well.
	Trouble string
	// Hindered is set if the node cannot lead, write its log or read jobs. Trouble with peers does not set it.
	Hindered bool
}

// MemberStatus is a member as this node sees it.
type MemberStatus struct {
	fsm.Member
	Voter  bool
	Leader bool
	// LastContact is the time since the member last responded to this leader. It is 0 for this node itself, and
	// negative if this node does not lead or the member has never responded.
	LastContact time.Duration
	// Match is the index up to which the member is known to have stored the log, or 0 if that is not known.
	Match uint64
	// StartedAt is when a replica started. Lonely is set if it cannot reach the leader. Only Others fills in these
	// two.
	StartedAt time.Time
	Lonely    bool
	// Unproven is set if the replica has never responded to this one. Its row may have come with a copy of the
	// database, so callers must not be sent there.
	Unproven bool
}
