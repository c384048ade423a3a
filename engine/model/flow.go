package model

import (
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// CallSelection says which calls of a flow a round reads. The zero value selects all.
type CallSelection struct {
	From    int32   // all calls from this place on
	Earlier []int32 // and those at these lower places, in rising order
	// KnowsOthers is true if the worker remembers which of the other calls have rejected their messages.
	KnowsOthers bool
}

// FlowRead asks for the state of a flow, with some of its calls.
type FlowRead struct {
	Job   uid.Job
	Calls CallSelection
}

// NextRead says which calls a session will read if it gets the next round of a flow.
type NextRead struct {
	Session uint64
	Calls   CallSelection
}

// Round is what a round of a flow asks to store. heddle.v1.Round describes the fields in detail.
type Round struct {
	// Writes is how many writes of its flow the round knows. If the flow has had more, the round is outdated.
	Writes    int32
	Calls     []Call
	Nodes     []CallNodes
	Abandoned []dag.ID // batches that were never filled, and that a new one of the same name replaces
	Replies   []*heddlev1.Reply
	Published []byte             // the published state; if nil, the stored one stays
	Tags      *heddlev1.FlowTags // all that the function has set; if nil, the stored ones stay
	Unreached *heddlev1.Places   // the stored calls that the round has not come to; if nil, the stored list stays
	Stopping  bool               // the round knows that its flow is stopping
	Awaited   *heddlev1.Awaited  // what the flow waits for, or nil
	NextRead  *NextRead          // nil unless the worker wants the state with its next lease
	// HasUnreadFailure is true if the function has succeeded without reading a call that has failed.
	HasUnreadFailure bool
	// Deliveries are what its calls put into the outbox.
	Deliveries []Delivery
	// ContinueArgs are the arguments of the next run or lap. They are nil unless the function has returned Again.
	ContinueArgs []byte
	// ContinueOptions are the options that Again changes, or nil. An empty queue means that the queue stays.
	ContinueOptions *Job
	Undos           *heddlev1.Undos // the registered undo functions; if nil, the stored ones stay
	// Undoing says how the undo functions have fared. It is nil if the round does not end the flow, or if its worker
	// sends no notes.
	Undoing *heddlev1.Undoing
	Size    int // about how many bytes of memory the round takes
}

// Call is a new or changed call.
type Call struct {
	// Call is the message from the worker. Its node is not set if this round creates the node.
	*heddlev1.Call
	// Body is the encoded call without its notes. EncodedNotes has the notes; if it is nil, the stored notes stay.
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

// CallNodes are the nodes that a round creates for one call: the call's own node with its members, or further members
// for a batch that an earlier write has created.
type CallNodes struct {
	Place int32 // the place of the call
	// Into says which batch gets the chunk, as an offset from the node of the call. It is -1 if the chunk begins with
	// the node of the call itself.
	Into  int32
	Chunk Chunk
}

// StoredRound is the result of writing a Round.
type StoredRound struct {
	// MustStop is true if the round must not continue. Either it has missed a write of its flow, and nothing was
	// stored, or the flow was cancelled with force.
	MustStop bool
	// Nodes has the node that each new call has got, by the call's place.
	Nodes            map[int32]int32
	Stopping, Paused bool
}

// These are the flags of a job's row that a worker learns with its lease. Package tables describes all flags.
const (
	FlagFlow     int32 = 1 << 12
	FlagProducer int32 = 1 << 16
	FlagBegun    int32 = 1 << 19
	FlagNew      int32 = 1 << 29
)
