package model

import (
	"cmp"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Round is what a round of a flow stores: see heddle.v1.Round.
type Round struct {
	Writes          int32
	Calls           []Call
	Nodes           []CallNodes
	Abandoned       []dag.ID
	Replies         []*heddlev1.Reply
	Published       []byte           // nil: as before
	Unreached       *heddlev1.Places // nil: as before
	Stopping        bool
	Awaited         *heddlev1.Awaited // nil: nothing
	ContinueArgs    []byte            // nil: the flow does not begin anew
	ContinueOptions *Job              // the options that change with Again, where an empty queue stays too; nil: none
	Undos           *heddlev1.Undos   // nil: as before
	Undoing         *heddlev1.Undoing // nil: the round does not end the flow, or its worker takes no notes
	Size            int               // about how many bytes it keeps
}

// Call is a new or changed call.
type Call struct {
	// Call has no node if it gets one with this round.
	*heddlev1.Call
	// Body is the encoded call without its notes, and EncodedNotes are those. If nil, the stored notes stay.
	Body, EncodedNotes []byte
}

// NewCall encodes a call for the table calls.
func NewCall(c *heddlev1.Call) (Call, error) {
	notes := c.Notes
	c.Notes = nil
	body, err := proto.Marshal(c)
	c.Notes = notes
	if err != nil || notes == nil {
		return Call{Call: c, Body: body}, err
	}
	encodedNotes, err := proto.Marshal(notes)
	return Call{Call: c, Body: body, EncodedNotes: encodedNotes}, err
}

// UniqueName returns the column calls.name. It is empty for the call that begins the undoing, which no round finds by name.
func (c *Call) UniqueName() string {
	if c.GetType() == heddlev1.CallType_CALL_TYPE_UNDO {
		return ""
	}
	return c.GetName()
}

// CallMessages returns the calls of the round as they came from the worker.
func (r *Round) CallMessages() []*heddlev1.Call {
	calls := make([]*heddlev1.Call, len(r.Calls))
	for i, c := range r.Calls {
		calls[i] = c.Call
	}
	return calls
}

// CallNodes are the node of a call with what is in it, or more jobs for its batch.
type CallNodes struct {
	Place int32
	// Into counts from the node of the call to the batch that gets the chunk. -1: the chunk
	// begins with the node of the call.
	Into  int32
	Chunk Chunk
}

// StoredRound is what has become of a Round.
type StoredRound struct {
	// MustStop: the round must not go on. Either it does not know all writes of its flow, and nothing
	// was stored, or the flow was cancelled with force.
	MustStop bool
	// Nodes are those that calls have got, by their places.
	Nodes            map[int32]int32
	Stopping, Paused bool
}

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

// The flags of a job that its lease shows. Package tables describes them with the others.
const (
	FlagFlow  int32 = 1 << 12
	FlagBegun int32 = 1 << 19
	FlagNew   int32 = 1 << 29
)
