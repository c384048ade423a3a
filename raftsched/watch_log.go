package raftsched

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/heddle-io/heddle/raftsched/internal/disk"
)

// logHealth follows whether this node can store and commit.
type logHealth struct {
	storing atomic.Bool // entries are being stored now

	mu           sync.Mutex
	firstErr     error // the first one of a row
	failingSince time.Time
	lastFailedAt time.Time // the last one
	storeErr     error     // why the newest entries could not be stored
}

// diskError tells why this node stores nothing now; nil: it does. A follower in that
// state goes on, for its cluster does without it, and says so.
func (h *logHealth) diskError() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.storeErr
}

func (n *Node) diskWatch() disk.Watch {
	return disk.Watch{Stored: n.recordStoreResult, Storing: n.health.storing.Store, Term: func() { n.terms.Add(1) }, Broken: n.fail}
}

// fail stops the Raft node for good and tells the owner.
func (n *Node) fail(err error) {
	n.failOnce.Do(func() {
		n.cfg.Logger.Error("scheduler stopped", "error", err)
		n.setLeadTrouble(err)
		close(n.failed)
		n.changes.notify()
		go func() {
			<-n.started
			if n.shutdownRaft != nil {
				n.shutdownRaft() // not awaited: its disk may hang
			}
			if n.cfg.Fatal != nil {
				n.cfg.Fatal(err) // may call Stop
			}
		}()
	})
}

// recordCommitResult follows the log's health from the outcomes of entries. On a full or
// broken disk the first entry fails and Raft steps down; from then on it is
// elected again and again without coming to commit anything. That the
// leadership was lost says nothing of the disk.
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
		h.firstErr = nil // after so long, others have led meanwhile
	}
	if err == nil {
		h.mu.Unlock()
		return
	}
	if h.firstErr == nil {
		h.firstErr, h.failingSince = err, now
	}
	h.lastFailedAt = now
	firstErr, failingFor := h.firstErr, now.Sub(h.failingSince)
	h.mu.Unlock()
	if failingFor >= n.cfg.CommitStall {
		n.fail(fmt.Errorf("cannot commit for %v: %w", n.cfg.CommitStall, firstErr))
	}
}

// recordStoreResult follows the same from what Raft stores, also for itself.
func (n *Node) recordStoreResult(err error) {
	if err != nil {
		err = fmt.Errorf("store the log: %w", err)
	}
	n.health.mu.Lock()
	n.health.storeErr = err
	n.health.mu.Unlock()
	n.recordCommitResult(err)
}

// stallTicks is in how many looks at the entries that wait a stall is found. It
// takes that many, and not only that much time: a process that was stopped for
// a while and goes on has looked once.
const stallTicks = 12

// watchForStall looks whether entries come to their outcomes while this node leads.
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
			lastCompleted, stalledTicks, reported = completed, 0, false
			continue
		}
		stalledTicks++
		if stalledTicks <= stallTicks {
			continue
		}
		stalledTicks = 0
		err := n.diagnoseStall(p.indexAtStart)
		switch {
		case errors.Is(err, errNotStored):
			if !reported {
				n.cfg.Logger.Error("the other members do not store entries", "error", err)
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

// diagnoseStall tells why nothing is committed. A quorum that does not store is not
// this node's fault, and it can do no more about it than another leader could:
// if it does not even answer, Raft steps down by itself. Of the entries up to before,
// others may have had some under an earlier leader: Raft commits none of those alone.
func (n *Node) diagnoseStall(indexAtStart uint64) error {
	stall := n.cfg.CommitStall
	if n.health.storing.Load() {
		return fmt.Errorf("no commit for %v: the disk of %s does not answer", stall, n.cfg.Dir)
	}
	commit, last := n.raft.CommitIndex(), n.raft.LastIndex()
	if last <= commit {
		return fmt.Errorf("no commit for %v: entry %d is committed, and no further one is taken or applied", stall, commit)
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
