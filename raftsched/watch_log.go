package raftsched

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/heddle-io/heddle/raftsched/internal/disk"
)

// logHealth tracks whether this node can store and commit entries.
type logHealth struct {
	writes disk.Writes

	mu           sync.Mutex
	firstErr     error     // the first of the current series of failures; nil if there is none
	failingSince time.Time // when that series began
	lastFailedAt time.Time // when its latest failure was
	storeErr     error     // why the last write to the disk has failed; nil if it has succeeded
	hungWrite    uint64    // the latest write that has taken too long, as numbered by writes.Pending
	hungErr      error     // applies while that write is pending
}

// diskError returns an error if a write of the log hangs, or the last one has failed. Status shows it.
func (h *logHealth) diskError() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.hungErr != nil && h.hungWrite == h.writes.Pending() {
		return h.hungErr
	}
	return h.storeErr
}

func (h *logHealth) setHungWrite(write uint64, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.hungWrite, h.hungErr = write, err
}

// diskWatch returns the callbacks by which the disk reports its writes to this node.
func (n *Node) diskWatch() disk.Watch {
	return disk.Watch{Stored: n.recordStoreResult, Writes: &n.health.writes, Term: func() { n.terms.Add(1) }, Broken: n.fail}
}

// fail stops the Raft node for good, and calls Config.Fatal.
func (n *Node) fail(err error) {
	n.failOnce.Do(func() {
		n.cfg.Logger.Error("scheduler stopped", "error", err)
		n.setLeadTrouble(err)
		close(n.failed)
		n.changes.notify()
		go func() {
			<-n.started
			if n.shutdownRaft != nil {
				n.shutdownRaft() // do not wait for it, since the disk may hang
				// Until the disk responds, Raft continues to send heartbeats, which would prevent an election.
				_ = n.closeTransport()
			}
			if n.cfg.Fatal != nil {
				n.cfg.Fatal(err) // may call Stop
			}
		}()
	})
}

// recordCommitResult stops the node if entries have kept failing for Config.CommitStall. On a full or broken disk,
// the first entry fails and Raft steps down. The node could then be elected again and again without ever
// committing anything. Errors that only mean a lost leadership say nothing about the disk, and are ignored.
func (n *Node) recordCommitResult(err error) {
	for _, leadershipErr := range []error{raft.ErrLeadershipLost, raft.ErrNotLeader, raft.ErrLeadershipTransferInProgress, raft.ErrRaftShutdown, raft.ErrEnqueueTimeout} {
		if errors.Is(err, leadershipErr) {
			return
		}
	}
	now := time.Now()
	h := &n.health
	h.mu.Lock()
	if err == nil || now.Sub(h.lastFailedAt) > n.cfg.CommitStall {
		h.firstErr = nil // the series is over; after so long a gap, other nodes have led in between
	}
	if err == nil {
		h.mu.Unlock()
		return
	}
	if h.firstErr == nil {
		h.firstErr = err
		h.failingSince = now
	}
	h.lastFailedAt = now
	firstErr, failingFor := h.firstErr, now.Sub(h.failingSince)
	h.mu.Unlock()
	if failingFor >= n.cfg.CommitStall {
		n.fail(fmt.Errorf("cannot commit for %v: %w", n.cfg.CommitStall, firstErr))
	}
}

// recordStoreResult notes the result of a write to the log, and counts it like that of a commit. So the entries
// that Raft writes for itself count too.
func (n *Node) recordStoreResult(err error) {
	if err != nil {
		err = fmt.Errorf("store the log: %w", err)
	}
	n.health.mu.Lock()
	n.health.storeErr = err
	n.health.mu.Unlock()
	n.recordCommitResult(err)
}

// stallTicks is the number of checks into which Config.CommitStall is divided. A stall is measured in checks and
// not in time, so a process that was suspended for a while does not mistake that for one.
const stallTicks = 12

// watchForStall acts if entries are waiting and none gets its result for Config.CommitStall. If the other members
// are at fault, it reports that as trouble. Otherwise it stops the node.
func (p *proposer) watchForStall(n *Node) {
	tick := time.NewTicker(n.cfg.CommitStall / stallTicks)
	defer tick.Stop()
	var lastCompleted uint64
	stalledTicks, reported := 0, false
	for {
		select {
		case <-p.ended:
			return
		case <-tick.C:
		}
		completed := p.completed.Load()
		if completed != lastCompleted || p.proposed.Load() == completed {
			if reported {
				n.setLeadTrouble(nil)
			}
			lastCompleted = completed
			stalledTicks = 0
			reported = false
			continue
		}
		stalledTicks++
		if stalledTicks <= stallTicks {
			continue
		}
		stalledTicks = 0
		if n.health.writes.Pending() != 0 {
			continue // watchDisk times the write
		}
		err := n.diagnoseStall(p.indexAtStart)
		switch {
		case errors.Is(err, errNotStored):
			if !reported {
				n.cfg.Logger.Error("the other members are not storing log entries", "error", err)
				n.setLeadTrouble(err)
			}
			reported = true
		case err != nil:
			n.fail(err)
			return
		}
	}
}

var errNotStored = errors.New("not stored by a quorum")

// diagnoseStall returns why nothing is committed. The error is errNotStored if too few voters store the entries.
// That is not this node's fault, and another leader would do no better. If they do not even respond, Raft steps
// down by itself.
//
// Only entries after indexAtStart count. Voters may have earlier ones from a previous leader, but Raft commits
// those only together with an entry of this term.
func (n *Node) diagnoseStall(indexAtStart uint64) error {
	stall := n.cfg.CommitStall
	commit, last := n.raft.CommitIndex(), n.raft.LastIndex()
	if last <= commit {
		return fmt.Errorf("no commit for %v: entry %d is committed, but no later entry is accepted or applied", stall, commit)
	}
	next := max(commit, indexAtStart) + 1
	voters, stored := 0, 0
	for _, s := range raftServers(n.raft) {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if s.ID == raft.ServerID(n.cfg.ID) || n.contacts.Of(s.ID).Match >= next {
			stored++
		}
	}
	if stored <= voters/2 {
		return fmt.Errorf("no commit for %v: entry %d is stored by %d of %d voters: %w", stall, next, stored, voters, errNotStored)
	}
	return fmt.Errorf("no commit for %v, though %d of %d voters have stored entry %d", stall, stored, voters, next)
}
