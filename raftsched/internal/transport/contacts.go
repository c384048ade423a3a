package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Contacts is what this node, leading, knows of the others from their answers.
type Contacts struct {
	mu    sync.Mutex
	by    map[raft.ServerID]Contact
	since time.Time // noted from then on
	// next is closed with the next answer of a member; nil: this node does not lead.
	next    map[raft.ServerID]chan struct{}
	removed map[raft.ServerID]bool // nobody waits for these
}

// Contact is what is known of one member.
type Contact struct {
	At    time.Time // of the last answer
	Match uint64    // stored there, at least
	lost  bool      // it was said that it does not answer
}

// Of returns what is known of a member.
func (c *Contacts) Of(id raft.ServerID) Contact {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.by[id]
}

// Forget all: a new reign begins, and may find other logs.
func (c *Contacts) Forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.by, c.since = nil, time.Now()
	if c.next == nil {
		c.next = map[raft.ServerID]chan struct{}{}
	}
}

// End lets go of all who wait for an answer: this node leads no more.
func (c *Contacts) End() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, next := range c.next {
		close(next)
	}
	c.next = nil
}

// Age is for how long contacts have been noted.
func (c *Contacts) Age() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(c.since)
}

// Drop what is known of one.
func (c *Contacts) Drop(id raft.ServerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.by, id)
}

// Note records that a member has answered, and has stored the log up to match.
func (c *Contacts) Note(id raft.ServerID, match uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.by == nil {
		c.by = map[raft.ServerID]Contact{}
	}
	now := c.by[id]
	c.by[id] = Contact{At: time.Now(), Match: max(now.Match, match), lost: now.lost}
}

// Peer notes that Raft begins to replicate to a member, or that it was removed.
func (c *Contacts) Peer(id raft.ServerID, removed bool) {
	c.mu.Lock()
	if c.removed == nil {
		c.removed = map[raft.ServerID]bool{}
	}
	c.removed[id] = removed
	c.mu.Unlock()
	if removed {
		c.answered(id)
	}
}

// answer gives a channel that is closed when a member answers next, is removed, or
// this node leads no more; nil if one of these is so already.
func (c *Contacts) answer(id raft.ServerID) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.next != nil && c.next[id] == nil && !c.removed[id] {
		c.next[id] = make(chan struct{})
	}
	return c.next[id]
}

func (c *Contacts) answered(id raft.ServerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if next := c.next[id]; next != nil {
		close(next)
		delete(c.next, id)
	}
}

// Lose notes whether a member answers, and tells whether that is news.
func (c *Contacts) Lose(id raft.ServerID, gone bool) (news bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.by[id]
	if now.lost == gone {
		return false
	}
	now.lost = gone
	if c.by == nil {
		c.by = map[raft.ServerID]Contact{}
	}
	c.by[id] = now
	return true
}

// appended notes the answer to entries or to a heartbeat.
func (c *Contacts) appended(id raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	if resp.Term > req.Term {
		return
	}
	var match uint64
	if resp.Success {
		match = req.PrevLogEntry
		if n := len(req.Entries); n > 0 {
			match = req.Entries[n-1].Index
		}
	}
	c.Note(id, match)
}
