package round

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// note changes the notes of a call, if the engine keeps them.
func (r *Round) note(c *Call, change func(*heddlev1.CallNotes)) {
	if !r.state.GetKeepsNotes() {
		return
	}
	m := c.edit()
	if m.Notes == nil {
		m.Notes = &heddlev1.CallNotes{}
	}
	change(m.Notes)
}

// A stored value must not be read as zero because a release has renamed its field. A sender may add one field
// and leave out another, which looks the same. So the first read notes the gaps between the value and its type,
// and later reads only mind new ones.

// Gaps compares a stored value with the type that reads it today.
type Gaps interface {
	// All returns the gaps, for the notes.
	All() *heddlev1.FieldGaps
	// Renamed returns an error if the gaps beyond those of the first read look like a renamed field.
	Renamed(first *heddlev1.FieldGaps) error
}

const renameCure = "keep the old name in a json tag until such flows have ended"

// CheckArgs ends the function if a field of the flow's arguments has been renamed.
func (r *Round) CheckArgs(gaps Gaps) {
	var first *heddlev1.FieldGaps
	switch {
	case r.state.GetContinued(): // the flow has written them itself
		first = &heddlev1.FieldGaps{}
	case len(r.calls) > 0:
		first = r.calls[0].GetNotes().GetArgsGaps()
	}
	if first == nil {
		first = r.firstRead(gaps, "the arguments")
	} else if err := renamed(gaps, first); err != nil {
		r.ExitStuck("the arguments of the flow no longer fit their type: %v; %s", err, renameCure)
	}
	r.argsGaps = first
}

// CheckMessage ends the function if a field of the message that a call has received has been renamed.
func (r *Round) CheckMessage(c *Call, gaps Gaps) {
	first := c.GetNotes().GetMessageGaps()
	if first == nil {
		first = r.firstRead(gaps, fmt.Sprintf("a message of %q", c.GetKind()))
		wasDirty := c.dirty
		r.note(c, func(n *heddlev1.CallNotes) { n.MessageGaps = first })
		if c.dirty && !wasDirty { // an older worker has stored it, and all its messages may not fit into one request
			r.gathers(proto.Size(c.Call))
		}
	} else if err := renamed(gaps, first); err != nil {
		r.ExitStuck("the message of the call %q no longer fits its type: %v; %s", c.GetName(), err, renameCure)
	}
}

func renamed(gaps Gaps, first *heddlev1.FieldGaps) error {
	if !flow.RenamesAreNoticed.Applies() {
		return nil
	}
	return gaps.Renamed(first)
}

// firstRead returns the gaps of a value that no round has noted them for. It cannot tell a sender's ways from
// a rename that came while the value was waiting, so it only warns of one.
func (r *Round) firstRead(gaps Gaps, what string) *heddlev1.FieldGaps {
	all := gaps.All()
	if len(all.GetExtra()) == 0 || len(all.GetMissing()) == 0 {
		return all
	}
	if !flow.OnlyNewGapsCount.Applies() {
		return &heddlev1.FieldGaps{}
	}
	if r.preview != nil {
		r.preview.find(ReadsZero, fmt.Sprintf("would read zero for %q in %s, and ignore %q", all.GetMissing()[0], what, all.GetExtra()[0]))
	} else if r.a.BaseLogger != nil && r.state.GetKeepsNotes() {
		r.a.Logger().Warn("the flow reads zero for one field and ignores another; a release may have renamed it", "in", what, "zero", all.GetMissing()[0], "ignored", all.GetExtra()[0])
	}
	return all
}

// noteArgs puts the gaps of the flow's arguments into the notes of its first call, unless they are there.
func (r *Round) noteArgs(c *Call) {
	if c.GetPlace() == 0 && c.GetNotes().GetArgsGaps() == nil && r.argsGaps != nil {
		r.note(c, func(n *heddlev1.CallNotes) { n.ArgsGaps = r.argsGaps })
	}
}
