package raftsched

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// Config is the configuration of a Node. Start from DefaultConfig.
type Config struct {
	// ID names this node in the cluster; it must not change for a Dir.
	ID string
	// Dir holds the Raft log and its snapshots. It is locked while the node runs. It is not used if Ephemeral or
	// Disk is set.
	Dir string
	// Ephemeral keeps the Raft log in memory. It is for tests, and for engines that may forget their leases.
	Ephemeral bool
	// Disk keeps the log instead of Dir, for a cluster of one without Network. The
	// node closes it.
	Disk *Disk
	// Cluster is the id that the cluster must have. A leader that finds another id in the log replaces it. If
	// zero, the cluster keeps its id, and a new one gets a random id. It must not be set with Network.
	Cluster uid.Workflow
	// APIAddr is the URL of this node's API. The other members learn it and Version from the log.
	APIAddr string
	Version string

	// Network carries Raft's messages, and Address is the host:port at which other members reach it. If Network is
	// nil, the node is a cluster of one.
	Network Network
	Address string
	// Peers makes the other calls between nodes. It is required with Network.
	Peers Peers
	// PeerAddrs are the addresses of the nodes to meet, and may include this node's own. A fresh node joins the
	// cluster that it finds there.
	PeerAddrs []string
	// Expect is how many fresh nodes form a cluster together, once they have met. If it is 1, a fresh node forms a
	// cluster alone unless it finds one. If it is 0, a fresh node with PeerAddrs only joins, and one without forms
	// a cluster alone.
	Expect int

	// SessionTTL is how long a session may go without a heartbeat before it is lost. Default 15 s.
	SessionTTL time.Duration
	// Window is how many rows of one stream are read ahead. A stream keeps up to four times as many. Default 2,000.
	Window int
	// MaxGrants is the largest number of grants in one log entry. Default 4,096.
	MaxGrants int
	// EntryInterval is the shortest average time between two log entries. It limits the wear of the disk. Short
	// bursts of small entries may go out faster. Default 2 ms.
	EntryInterval time.Duration
	// UnpacedSingleGrants exempts entries with one grant from EntryInterval. Set it for a Disk on which small entries cost
	// little. Otherwise, jobs that follow each other start at most once per interval in the long run.
	UnpacedSingleGrants bool
	// The releases of leases wait for an entry with grants, so that they need none of their own. They wait for at
	// most ReleaseDelay, and only until there are ReleaseLimit of them. Defaults 200 ms and 4,096.
	ReleaseDelay time.Duration
	ReleaseLimit int
	// SweepInterval is how often the leader searches for ready jobs whose hints were lost, while a worker is free.
	// It bounds how long such a job waits (I10), and must be below 2 s. Default 1.75 s.
	SweepInterval time.Duration
	// SilentGrace is how long after an attempt's timeout the scheduler still waits for its report. Then it ends
	// the attempt. Default 10 s.
	SilentGrace time.Duration
	// CommitStall is how long a leader may be unable to commit by its own fault, such as a broken disk. It then
	// stops its Raft node and calls Fatal. A follower reports a write that takes this long in its Status. Default 3 s.
	CommitStall time.Duration
	// Timings are how long nodes wait for each other, and for the database.
	Timings Timings

	// Features has the highest level of each feature that this node understands. If nil, fsm.Features is used.
	Features map[string]uint64
	// Agree is called before the levels of features are raised, and returns those that may be. Set it if programs
	// other than the members may have to read the log. If nil, all are raised.
	Agree func(ctx context.Context, levels map[string]uint64) (map[string]uint64, error)
	// MayLead returns why the leadership must not be handed to a member. If it is nil,
	// every voter may get it.
	MayLead func(fsm.Member) error

	// TimeoutOf returns the timeout of one attempt from a row's options, or 0 if there is none. It is called from
	// one goroutine at a time. If nil, no attempt has a timeout.
	TimeoutOf func(opts []byte) time.Duration
	// Untimed are bits of a row's flags. If one of them is set, neither the timeout nor the
	// deadline of the row ends its attempts.
	Untimed int32
	// CancelTold reports, from a row's flags, whether the running job has been cancelled. A new leader then sends
	// the cancel to its worker again. If nil, it sends none.
	CancelTold func(flags int32) bool
	// MustClose reports whether a new leader closes a session at once, as lost. That is right if its process has
	// certainly ended, or if its worker must get no more jobs. If nil, all sessions get their TTL.
	MustClose func(fsm.Session) bool
	// LastUnready returns when this node last failed a readiness check, or the zero time. A load balancer then keeps the
	// heartbeats away, so no session is lost until two TTLs after that time, unless it has been silent for 15 minutes
	// while other workers get jobs. It must not block. If nil, the node is always ready.
	LastUnready func() time.Time
	// Reachability is for a leader whose peers are not Raft voters. It reports whether the outcome of their calls to this
	// node after the given time is known, and when such calls last failed. No session is lost while the outcome is unknown,
	// or for two TTLs after a failure, but the delay is limited to three minutes. It must not block. If nil, the node asks
	// the voters.
	Reachability func(since time.Time) (isKnown bool, missedAt time.Time)
	// Lead does the engine's own work while this node leads and dispatches. It must return soon after ctx has
	// ended, because the reign cannot end before that.
	Lead func(ctx context.Context, epoch uint64)
	// Fatal is called once, from a goroutine of its own, when the node has
	// stopped itself and will not come back.
	Fatal func(err error)
	// Logger gets one line per change of the node's state. If nil, nothing is logged.
	Logger *slog.Logger
}

var (
	lanTimings = Timings{
		Heartbeat: 250 * time.Millisecond, LeaderLease: 250 * time.Millisecond, Commit: 10 * time.Millisecond,
		Silence: 750 * time.Millisecond, Answer: time.Second,
	}
	wanTimings = Timings{
		Heartbeat: 1500 * time.Millisecond, LeaderLease: 1000 * time.Millisecond, Commit: 50 * time.Millisecond,
		Silence: 2 * time.Second, Answer: 3 * time.Second,
	}
)

// Profile returns the timings for a sort of network: "lan", the default, for round trips below 10 ms, or "wan" for
// those up to 150 ms. That includes the round trips to the database.
func Profile(name string) (Timings, error) {
	switch name {
	case "lan", "":
		return lanTimings, nil
	case "wan":
		return wanTimings, nil
	}
	return Timings{}, fmt.Errorf("raft profile %q: must be lan or wan", name)
}

// Timings are how long a node waits for others and for the database. All nodes
// of a cluster should have the same.
type Timings struct {
	// Heartbeat is how long a follower waits to hear from the leader before it starts an election, and how long it
	// then waits for votes. Default 250 ms.
	Heartbeat time.Duration
	// LeaderLease is how long a leader may be out of contact with a quorum before it steps down. It must not
	// exceed Heartbeat. It need not be shorter, because a grant only counts once it is committed. Default 250 ms.
	LeaderLease time.Duration
	// Commit bounds how long followers wait to hear of a commit. Default 10 ms.
	Commit time.Duration
	// Silence is how long the database may be silent. The leader then checks whether the database still responds
	// to it, and to the other nodes. Default 750 ms.
	Silence time.Duration
	// Answer is the timeout of that check. It must allow for some twenty round trips: a node opens a new
	// connection to the database, perhaps with TLS, and the call to that node may need a new connection too.
	// It is also the interval and the timeout of the calls that check whether the leader is reachable. Default 1 s.
	Answer time.Duration
}

// DefaultConfig returns a Config with every default. Set ID, and where the log is kept, before you use it.
func DefaultConfig() Config {
	return Config{
		SessionTTL:    15 * time.Second,
		Window:        2000,
		MaxGrants:     4096,
		EntryInterval: 2 * time.Millisecond,
		ReleaseDelay:  200 * time.Millisecond,
		ReleaseLimit:  4096,
		SweepInterval: 1750 * time.Millisecond,
		SilentGrace:   10 * time.Second,
		CommitStall:   3 * time.Second,
		Timings:       lanTimings,
	}
}

// address returns this node's address for Raft and for its member record. Without a network, it is made up.
func (c *Config) address() string {
	if c.Network == nil {
		return "member:" + c.ID
	}
	return c.Address
}

// formsClusterAlone reports whether a fresh node forms a cluster of one at once, without meeting others.
func (c *Config) formsClusterAlone() bool {
	return c.Network == nil || c.Expect <= 1 && len(c.PeerAddrs) == 0
}

// memberRecord returns what the log should say about this node.
func (c *Config) memberRecord() fsm.Member {
	return fsm.Member{ID: c.ID, RaftAddr: c.address(), APIAddr: c.APIAddr, Version: c.Version, Features: c.Features}
}

// Validate returns all mistakes at once, each with the name of its field.
func (c Config) Validate() error {
	var errs []error
	fault := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.ID == "" || len(c.ID) > 100 {
		fault("ID %q: must have 1 to 100 bytes", c.ID)
	}
	if c.Dir == "" && !c.Ephemeral && c.Disk == nil {
		fault("Dir: must be set unless Ephemeral or Disk is set")
	}
	if c.Disk != nil && c.Network != nil {
		fault("Disk: must not be set with Network")
	}
	if c.Network != nil {
		if _, _, err := net.SplitHostPort(c.Address); err != nil {
			fault("Address %q: must be the host:port by which others reach Network: %w", c.Address, err)
		}
		if c.Peers == nil {
			fault("Peers: must be set with Network")
		}
		if c.Cluster != (uid.Workflow{}) {
			fault("Cluster %v: must not be set with Network", c.Cluster)
		}
	} else if len(c.PeerAddrs) > 0 || c.Expect > 1 {
		fault("PeerAddrs %q, Expect %d: need a Network", c.PeerAddrs, c.Expect)
	}
	if c.Expect < 0 {
		fault("Expect %d: must not be negative", c.Expect)
	}
	if c.Expect > 1 && len(c.PeerAddrs) == 0 {
		fault("Expect %d: needs PeerAddrs to find the other nodes", c.Expect)
	}
	if c.SessionTTL < 100*time.Millisecond {
		fault("SessionTTL %v: must be at least 100ms", c.SessionTTL)
	}
	if c.Window < 2 {
		fault("Window %d: must be at least 2", c.Window)
	}
	if c.MaxGrants < 1 {
		fault("MaxGrants %d: must be at least 1", c.MaxGrants)
	}
	if c.EntryInterval < 0 {
		fault("EntryInterval %v: must not be negative", c.EntryInterval)
	}
	if c.ReleaseDelay <= 0 || c.ReleaseLimit < 1 {
		fault("ReleaseDelay %v, ReleaseLimit %d: must be positive", c.ReleaseDelay, c.ReleaseLimit)
	}
	if c.SweepInterval <= 0 || c.SweepInterval >= 2*time.Second {
		fault("SweepInterval %v: must be positive and below 2s", c.SweepInterval)
	}
	if c.SilentGrace < 0 {
		fault("SilentGrace %v: must not be negative", c.SilentGrace)
	}
	if c.CommitStall <= 0 {
		fault("CommitStall %v: must be positive", c.CommitStall)
	}
	t := c.Timings
	tooShort := t.Heartbeat < 5*time.Millisecond || t.LeaderLease < 5*time.Millisecond || t.Commit < time.Millisecond
	if tooShort || t.LeaderLease > t.Heartbeat {
		fault("Timings %+v: Heartbeat and LeaderLease must be at least 5ms, LeaderLease at most Heartbeat, Commit at least 1ms", t)
	}
	if t.Silence < 10*time.Millisecond || t.Answer < 10*time.Millisecond {
		fault("Timings %+v: Silence and Answer must be at least 10ms", t)
	}
	return errors.Join(errs...)
}
