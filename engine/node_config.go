package engine

import (
	"context"
	"path/filepath"
	"strings"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/process"
	"github.com/heddle-io/heddle/internal/retry"
	"github.com/heddle-io/heddle/raftsched"
)

// inProcessPrefix marks sessions of workers that live in an engine's own process.
const inProcessPrefix = "in-process:"

func (e *Engine) nodeConfig() raftsched.Config {
	c := raftsched.DefaultConfig()
	c.ID, c.Ephemeral, c.Version = e.cfg.NodeID, e.cfg.Ephemeral, e.cfg.Version
	if !e.cfg.Ephemeral {
		c.Dir = filepath.Join(e.cfg.DataDir, "raft")
	}
	c.Timings = e.cfg.timings()
	c.APIAddr, c.SessionTTL, c.Logger = e.cluster.API(), e.cfg.SessionTTL, e.log
	if e.cluster.Joinable() {
		c.Network, c.Address, c.Peers = e.server.port.Raft(), e.cluster.Address(), e.cluster.Peers()
		c.PeerAddrs, c.Expect = e.cfg.Peers, e.cfg.ClusterExpect
	} else {
		c.Timings.Heartbeat, c.Timings.LeaderLease = soleVoterTimeout, soleVoterTimeout
	}
	c.Features, c.MayLead = e.cfg.features, e.cluster.Abilities().MayLead
	c.TimeoutOf = func(opts []byte) time.Duration { return retry.Decode(opts).Timeout }
	c.Untimed = tables.FlagFlow // their timeouts apply to each step
	c.CancelTold = func(flags int32) bool { return flags&tables.FlagCancelled != 0 }
	c.DeadProcess = e.isDeadProcess
	c.Lead = func(ctx context.Context, epoch uint64) {
		e.firstReignOnce.Do(func() { close(e.firstReign) })
		e.leader.Lead(ctx, epoch)
	}
	c.Fatal = func(err error) {
		e.log.Error("engine stopped itself", "error", err)
		e.fatal <- err // called once
		if e.cfg.Fatal != nil {
			e.cfg.Fatal(err)
		}
	}
	if e.cfg.Discover {
		e.adjustForReplica(&c)
	}
	return c
}

// isDeadProcess reports whether a worker's process has certainly ended. Whoever holds
// the directory's lock knows that the engine before it has ended, and with it the
// workers in its process.
func (e *Engine) isDeadProcess(processID string) bool {
	ownPrefix := inProcessPrefix + e.cfg.NodeID + ":"
	return strings.HasPrefix(processID, ownPrefix) && !strings.HasPrefix(processID, ownPrefix+process.ID())
}
