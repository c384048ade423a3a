package model

import (
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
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

// The flags of a job that its lease shows. Package tables describes them with the others.
const (
	FlagFlow  int32 = 1 << 12
	FlagBegun int32 = 1 << 19
	FlagNew   int32 = 1 << 29
)

// Rewind asks a flow to forget a call and all later ones, and to run again.
type Rewind struct {
	Call string
	// Downstream also runs again what ran after the flow.
	Downstream bool
	// EvenOpen allows it for a flow that has not ended.
	EvenOpen bool
}
