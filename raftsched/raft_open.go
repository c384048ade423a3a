package raftsched

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/heddle-io/heddle/raftsched/internal/disk"
)

// ErrLocked means that another process uses the data directory.
var ErrLocked = disk.ErrLocked

// Disk is where a node keeps its log, its votes and its snapshots.
type Disk = disk.Disk

const (
	// Raft checks every snapshotInterval whether snapshotEntries have been added, and then takes a snapshot and
	// deletes old entries. That must happen often: deleting 100,000 entries at once stalls grants for 0.2 s.
	snapshotInterval = 5 * time.Second
	snapshotEntries  = 4096
	// trailingEntries are kept after a snapshot, so that a slow follower can catch up from the log.
	trailingEntries = 8192
	// trailingEntriesWithoutFollowers replaces that with Config.Disk, where Raft has only one member.
	trailingEntriesWithoutFollowers = 64
)

// raftConfig translates the node's configuration into Raft's.
func raftConfig(cfg Config) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(cfg.ID)
	c.HeartbeatTimeout = cfg.Timings.Heartbeat
	c.ElectionTimeout = cfg.Timings.Heartbeat
	c.LeaderLeaseTimeout = cfg.Timings.LeaderLease
	c.CommitTimeout = cfg.Timings.Commit
	c.SnapshotInterval = snapshotInterval
	c.SnapshotThreshold = snapshotEntries
	c.TrailingLogs = trailingEntries
	if cfg.Disk != nil {
		c.TrailingLogs = trailingEntriesWithoutFollowers
	}
	c.ShutdownOnRemove = false
	c.Logger = disk.QuietLog(cfg.Logger)
	return c
}

// openRaft starts the node's Raft. A fresh node that forms a cluster alone is bootstrapped here. Any other fresh
// node has no members until it joins or forms a cluster with others.
func openRaft(cfg Config, fsm raft.FSM, d *disk.Disk, bonds *bondStore, addr raft.ServerAddress, t raft.Transport, diskWatch disk.Watch) (*raft.Raft, error) {
	c := raftConfig(cfg)
	hasState, err := raft.HasExistingState(d.Log, d.Stable, d.Snapshots)
	if err != nil {
		return nil, fmt.Errorf("read raft log: %w", err)
	}
	claimed, err := checkDiskOwner(cfg, d.Stable)
	if err != nil {
		return nil, err
	}
	boundToOthers := !bonds.get().isZero() && bonds.get().founder() != cfg.ID
	if !hasState && cfg.formsClusterAlone() && !boundToOthers {
		if err := bonds.set(bond{cluster: firstClusterID(cfg), founders: []string{cfg.ID}}); err != nil {
			return nil, err
		}
		err := raft.BootstrapCluster(c, d.Log, d.Stable, d.Snapshots, t, raft.Configuration{
			Servers: []raft.Server{{Suffrage: raft.Voter, ID: c.LocalID, Address: addr}},
		})
		if err != nil {
			return nil, fmt.Errorf("bootstrap: %w", err)
		}
	}
	r, err := raft.NewRaft(c, fsm, disk.WatchedLog{LogStore: d.Log, Watch: diskWatch}, disk.WatchedTerm{StableStore: d.Stable, Watch: diskWatch}, d.Snapshots, t)
	if err != nil {
		return nil, fmt.Errorf("start raft: %w", err)
	}
	if !claimed {
		err := claimDisk(cfg, d.Stable, raftServers(r))
		if err != nil {
			return nil, errors.Join(err, r.Shutdown().Error())
		}
	}
	return r, nil
}

// raftServers returns the members in Raft's newest configuration, which may not be committed yet.
func raftServers(r *raft.Raft) []raft.Server {
	f := r.GetConfiguration()
	if f.Error() != nil {
		return nil // it never fails
	}
	return f.Configuration().Servers
}

// checkDiskOwner returns an error if the data directory belongs to another node. known is false if the directory
// does not name an owner yet.
func checkDiskOwner(cfg Config, stable raft.StableStore) (known bool, err error) {
	owner, err := readKey(stable, keyNode)
	switch {
	case err != nil:
		return false, fmt.Errorf("read which node owns data directory %s: %w", cfg.Dir, err)
	case owner == nil:
		return false, nil
	case string(owner) != cfg.ID:
		return false, fmt.Errorf("data directory %s belongs to node %q, so node %q cannot use it; start with --node-id %q, or with another data directory",
			cfg.Dir, owner, cfg.ID, owner)
	}
	return true, nil
}

// claimDisk writes this node's id into a data directory that has none. The directory is new, or comes from a
// version that did not store the id. In that case, this node must be among its members.
func claimDisk(cfg Config, stable raft.StableStore, servers []raft.Server) error {
	var ids []raft.ServerID
	for _, s := range servers {
		ids = append(ids, s.ID)
	}
	if len(ids) > 0 && !slices.Contains(ids, raft.ServerID(cfg.ID)) {
		return fmt.Errorf("data directory %s belongs to the cluster of %q, and node %q is not a member of it; use another data directory", cfg.Dir, ids, cfg.ID)
	}
	if err := stable.Set(keyNode, []byte(cfg.ID)); err != nil {
		return fmt.Errorf("record which node owns data directory %s: %w", cfg.Dir, err)
	}
	return nil
}

func openDisk(cfg Config) (*disk.Disk, error) {
	if cfg.Disk != nil {
		return cfg.Disk, nil
	}
	return disk.Open(cfg.Dir, cfg.Ephemeral, cfg.Logger)
}
