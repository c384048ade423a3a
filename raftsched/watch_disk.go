package raftsched

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// watchDisk times the writes of the log, the term and the vote, until the node's last reign has ended.
//
// If a write takes longer than Config.CommitStall, a leader stops itself, because its heartbeats would keep the others
// from electing another one. A follower holds nobody up, so it only reports the problem until the write returns.
func (n *Node) watchDisk() {
	ticker := time.NewTicker(n.cfg.CommitStall / stallTicks)
	defer ticker.Stop()
	var watched uint64 // the write that was pending at the previous tick
	stalledTicks := 0
	for {
		select {
		case <-ticker.C:
		case <-n.leadershipDone:
			return
		}
		pending := n.health.writes.Pending()
		if pending == 0 || pending != watched {
			if stalledTicks > stallTicks {
				n.cfg.Logger.Info("disk responds again")
			}
			watched, stalledTicks = pending, 0
			continue
		}
		stalledTicks++
		if stalledTicks != stallTicks+1 {
			continue
		}
		err := n.hungWriteError()
		n.health.setHungWrite(pending, err)
		// A deposed leader still has its reign, because Raft cannot announce the change while it waits for the disk.
		if n.raft.State() == raft.Leader || n.reign.Load() != nil {
			n.fail(fmt.Errorf("no commit for %v: %w", n.cfg.CommitStall, err))
			return
		}
		n.cfg.Logger.Error("disk is not responding", "error", err)
	}
}

func (n *Node) hungWriteError() error {
	if n.cfg.Disk != nil {
		return errors.New("postgres has not stored the log")
	}
	return fmt.Errorf("the disk of %s does not respond", n.cfg.Dir)
}
