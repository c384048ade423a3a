package model

import (
	"cmp"
	"errors"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
)

// Post is a message for a flow.
type Post struct {
	// To is the flow, unless Key is set. Node 0 is one that was submitted alone.
	To uid.Job
	// Key is the unique key that the flow holds.
	Key string
	// Start is a flow with that key, to start if no run holds it; nil: none is started.
	Start  *Submission
	Signal string
	ID     string
	Value  []byte
	By     string
	// Wait is how long the sender waits for a reply.
	Wait time.Duration
}

// Posted is the answer to one Post.
type Posted struct {
	Run uid.Workflow
	// Scope, with the signal and the id, finds the message again.
	Scope           string
	Stored, Started bool
	// Unheard is set if the flow is not waiting for the signal, and has open calls that may be.
	Unheard bool
	Err     error
}

// UnreadMove drops or redirects unread messages.
type UnreadMove struct {
	From uid.Job
	// Either Signal or Numbers says which messages.
	Signal  string
	Numbers []int64
	// To is the flow that gets them. If it is nil, they are dropped.
	To *uid.Job
	// ToSignal is the signal that they get. If it is empty, they keep theirs.
	ToSignal string
}

// SignalOf returns the signal that a message of this signal has after the move.
func (m *UnreadMove) SignalOf(signal string) string { return cmp.Or(m.ToSignal, signal) }

var (
	// ErrFlowLocked: another transaction is keeping the row of a flow locked.
	ErrFlowLocked = errors.New("another transaction has locked the flow; try again")
	// ErrMailboxFull: a flow has too many unread messages.
	ErrMailboxFull = errors.New("the mailbox is full")
	// ErrNotStarted: no run holds the key of a Post, and the one that it brings has to be started.
	ErrNotStarted = errors.New("no run holds the unique key")
)
