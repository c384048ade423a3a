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

// Config of a Node. Start from DefaultConfig.
type Config struct {
	// ID names this node in the cluster; it must not change for a Dir.
	ID string
	// Dir holds the Raft log and its snapshots. It is locked while the node
	// runs. Unused when Ephemeral.
	Dir string
	// Ephemeral keeps the Raft log in memory: for tests, and engines that may
	// forget their leases.
	Ephemeral bool
	// Disk keeps the log instead of Dir, for a cluster of one without Network. The
	// node closes it.
	Disk *Disk
	// Cluster, unless zero, is the id this cluster shall have: a leader whose
	// state has another one adopts it. Zero: kept, or drawn at random once. Only
	// for a cluster of one without Network.
	Cluster uid.Workflow
	// APIAddr is the URL of this node's API. It and Version are told to the
	// other members.
	APIAddr string
	Version string

	// Network carries Raft; Address is the host:port by which other members
	// reach it. Nil: a cluster of one, without a network.
	Network Network
	Address string
	// Peers is how nodes talk beside Raft. Required with Network.
	Peers Peers
	// PeerAddrs are the addresses of nodes to meet; the own one may be among
	// them. A fresh node joins the cluster that it finds there.
	PeerAddrs []string
	// Expect is how many fresh nodes begin a cluster together, once that many
	// have met. 0: a fresh node with PeerAddrs only joins, one without begins a
	// cluster alone. 1: it begins one alone unless it finds one.
	Expect int

	// SessionTTL: a session silent for longer is lost. Default 15 s.
	SessionTTL time.Duration
	// Window is how many rows of one stream are kept in memory. Default 2,000.
	Window int
	// MaxGrants bounds the grants of one log entry. Default 4,096.
	MaxGrants int
	// EntryInterval is the time between two entries under load, and between
	// all over time (a few with few grants may go ahead, see pace): the
	// disk's endurance, not its speed. Default 2 ms.
	EntryInterval time.Duration
	// ReleaseDelay is how long releases wait for grants to ride along with;
	// ReleaseLimit is how many may pile up before that. Defaults 200 ms, 4,096.
	ReleaseDelay time.Duration
	ReleaseLimit int
	// SweepInterval is how often rows that no hint told of are looked for, while
	// a worker is free. It bounds I10 and must be below 2 s. Default 1.75 s.
	SweepInterval time.Duration
	// SilentGrace is how long after its own timeout an attempt is still awaited,
	// before the scheduler ends it. Default 10 s.
	SilentGrace time.Duration
	// CommitStall: a leader that cannot commit for so long, though a quorum does
	// its part, stops its Raft node and calls Fatal. Default 3 s.
	CommitStall time.Duration
	// Timings are how long nodes wait for each other, and for the database.
	Timings Timings

	// Features this build understands. Nil: fsm.Features.
	Features map[string]uint64
	// Agree is asked before levels of features are raised, if others than the
	// members may have to read the log. It returns those that may be. Nil: all.
	Agree func(ctx context.Context, levels map[string]uint64) (map[string]uint64, error)
	// MayLead returns why the leadership must not be handed to a member. If it is nil,
	// every voter may get it.
	MayLead func(fsm.Member) error

	// TimeoutOf reads the timeout of one attempt from a row's options; 0: none.
	// Nil: no attempt has one. Called from one goroutine at a time.
	TimeoutOf func(opts []byte) time.Duration
	// Untimed are bits of a row's flags. If one of them is set, neither the timeout nor the
	// deadline of the row ends its attempts.
	Untimed int32
	// CancelTold tells from a row's flags that its running job was told to
	// cancel: a new leader tells it again. Nil: none was.
	CancelTold func(flags int32) bool
	// DeadProcess says of the process id a session was opened with that this
	// process has certainly ended, as an in-process worker that died with its
	// engine. A new leader closes such sessions at once. Nil: none has.
	DeadProcess func(process string) bool
	// Lead is the engine's own work while this node leads and dispatches. It
	// must return soon after ctx has ended; the reign ends only then.
	Lead func(ctx context.Context, epoch uint64)
	// Fatal is called once, from a goroutine of its own, when the node has
	// stopped itself and will not come back.
	Fatal func(err error)
	// Logger gets one line per change of the node's state. Nil: none.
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

// Profile has the timings for a sort of network: "lan", the default, for round
// trips below 10 ms, "wan" for those up to 150 ms, also to the database.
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
	// Heartbeat without which a follower stands for election, and how long it
	// waits for votes. Default 250 ms.
	Heartbeat time.Duration
	// LeaderLease without contact to a quorum after which a leader steps down;
	// at most Heartbeat. Safety does not rest on it (a grant counts once it is
	// committed), so it need not be shorter. Default 250 ms.
	LeaderLease time.Duration
	// Commit bounds how long followers wait to hear of a commit. Default 10 ms.
	Commit time.Duration
	// Silence of the database after which it is asked whether it still answers
	// this node, and the others. Default 750 ms.
	Silence time.Duration
	// Answer is how long it has for that: some twenty round trips, for a node asks
	// over a new connection, perhaps with TLS, and another node is asked to do so
	// over one that may be new as well. Default 1 s.
	Answer time.Duration
}

// DefaultConfig has all defaults and no names.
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

// address of this node as members' records and Raft have it.
func (c *Config) address() string {
	if c.Network == nil {
		return "member:" + c.ID
	}
	return c.Address
}

// formsClusterAlone: a fresh node begins a cluster of its own at once.
func (c *Config) formsClusterAlone() bool {
	return c.Network == nil || c.Expect <= 1 && len(c.PeerAddrs) == 0
}

// memberRecord of this node as a member.
func (c *Config) memberRecord() fsm.Member {
	return fsm.Member{ID: c.ID, RaftAddr: c.address(), APIAddr: c.APIAddr, Version: c.Version, Features: c.Features}
}

// Validate names every fault of the configuration.
func (c Config) Validate() error {
	var errs []error
	fault := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.ID == "" || len(c.ID) > 100 {
		fault("ID %q: must have 1 to 100 bytes", c.ID)
	}
	if c.Dir == "" && !c.Ephemeral && c.Disk == nil {
		fault("Dir: must be set unless Ephemeral or Disk is")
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
		fault("Expect %d: needs PeerAddrs to meet the others at", c.Expect)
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
	if t := c.Timings; t.Heartbeat < 5*time.Millisecond || t.LeaderLease < 5*time.Millisecond || t.LeaderLease > t.Heartbeat || t.Commit < time.Millisecond {
		fault("Timings %+v: Heartbeat and LeaderLease must be at least 5ms, LeaderLease at most Heartbeat, Commit at least 1ms", t)
	}
	if t := c.Timings; t.Silence < 10*time.Millisecond || t.Answer < 10*time.Millisecond {
		fault("Timings %+v: Silence and Answer must be at least 10ms", t)
	}
	return errors.Join(errs...)
}
