package wire

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// maxCalls is how many calls a flow may have, with those of its undo functions and the one that begins the undoing.
const maxCalls = 2*flow.Calls + 1

// Round checks and converts what a round of a flow stores. It may change the options in r.
func (l Limits) Round(r *heddlev1.Round) (*model.Round, error) {
	if err := known(r); err != nil {
		return nil, err
	}
	out := &model.Round{
		Writes: r.GetWrites(), Replies: r.GetReplies(), Published: r.Published, Unreached: r.GetUnreached(),
		Stopping: r.GetStopping(), Awaited: r.GetAwaited(), ContinueArgs: r.Again, Undos: r.GetUndos(), Undoing: r.GetUndoing(), Size: proto.Size(r),
	}
	if err := checkRoundLists(r); err != nil {
		return nil, err
	}
	calls := make(map[int32]*heddlev1.Call, len(r.GetCalls()))
	for i, c := range r.GetCalls() {
		call, err := l.convertCall(c)
		if err == nil && calls[c.GetPlace()] != nil {
			err = invalid("place", "%d is there twice", c.GetPlace())
		}
		if err != nil {
			return nil, withinItem("calls", i, err)
		}
		calls[c.GetPlace()], out.Calls = c, append(out.Calls, call)
	}
	opened := map[int32]bool{}
	for i, n := range r.GetNodes() {
		add, err := l.convertCallNodes(n, calls[n.GetPlace()], opened[n.GetPlace()])
		if err != nil {
			return nil, withinItem("nodes", i, err)
		}
		opened[add.Place], out.Nodes = opened[add.Place] || add.Into < 0, append(out.Nodes, add)
	}
	for _, node := range r.GetAbandoned() {
		out.Abandoned = append(out.Abandoned, dag.ID(node))
	}
	for i, reply := range r.GetReplies() {
		if err := l.checkReply(reply); err != nil {
			return nil, withinItem("replies", i, err)
		}
	}
	if err := checkAwaited(r.GetAwaited(), opened); err != nil {
		return nil, Within("awaited", err)
	}
	if err := l.checkBodySize("published", len(r.Published)); err != nil {
		return nil, err
	}
	if spec := r.GetAgainWith(); spec != nil {
		out.ContinueOptions = &model.Job{}
		if err := l.convertFlow(spec, &jobDefaults{}, out.ContinueOptions); err != nil {
			return nil, Within("again_with", err)
		}
		out.ContinueOptions.Queue = spec.GetQueue()
	}
	return out, l.checkBodySize("again", len(r.Again))
}

// checkRoundLists bounds the lists that the engine stores or walks as they are.
func checkRoundLists(r *heddlev1.Round) error {
	for _, list := range []struct {
		field        string
		length, most int
	}{
		{"abandoned", len(r.GetAbandoned()), maxCalls},
		{"replies", len(r.GetReplies()), maxCalls + flow.Messages},
		{"unreached.places", len(r.GetUnreached().GetPlaces()), maxCalls},
		{"undos.positions", len(r.GetUndos().GetPositions()), flow.UndoPositions},
	} {
		if list.length > list.most {
			return invalid(list.field, "%d entries are over the limit of %d", list.length, list.most)
		}
	}
	if count := r.GetUndos().GetCount(); count < 0 {
		return invalid("undos.count", "%d is negative", count)
	}
	return nil
}

func (l Limits) convertCall(c *heddlev1.Call) (model.Call, error) {
	if err := l.checkCall(c); err != nil {
		return model.Call{}, err
	}
	out, err := model.NewCall(c)
	switch {
	case err != nil:
		return out, invalid("", "cannot be encoded: %v", err)
	case len(out.EncodedNotes) > flow.NotesBytes:
		return out, invalid("notes", "%d bytes are over the limit of %d", len(out.EncodedNotes), flow.NotesBytes)
	}
	return out, nil
}

func (l Limits) checkCall(c *heddlev1.Call) error {
	if err := between("place", c.GetPlace(), 0, maxCalls-1); err != nil {
		return err
	}
	if err := checkRequiredText("name", c.GetName(), maxTextBytes); err != nil {
		return err
	}
	if _, known := heddlev1.CallType_name[int32(c.GetType())]; !known || c.GetType() == 0 {
		return invalid("type", "%d is unknown", c.GetType())
	}
	if err := checkText("kind", c.GetKind(), maxTextBytes); err != nil {
		return err
	}
	if err := checkText("error", c.GetError(), maxErrorBytes); err != nil {
		return err
	}
	if n := len(c.GetEvents()); n > flow.Events {
		return invalid("events", "%d events are over the limit of %d", n, flow.Events)
	}
	for _, place := range c.GetAfter() {
		if place < 0 || place >= c.GetPlace() {
			return invalid("after", "%d is not the place of a call before this one, which has the place %d", place, c.GetPlace())
		}
	}
	if len(c.GetArgs())+len(c.GetMembers()) > 0 || c.GetCounts() != nil || c.GetMayHaveRun() {
		return invalid("", "has args, members, counts or may_have_run, which the engine takes from the call's node; leave them out")
	}
	return l.checkBodySize("result", len(c.GetResult()))
}

// convertCallNodes converts nodes for a call. opened: this round has brought the call's own node before.
func (l Limits) convertCallNodes(n *heddlev1.CallNodes, c *heddlev1.Call, opened bool) (model.CallNodes, error) {
	out := model.CallNodes{Place: n.GetPlace(), Into: -1}
	switch {
	case !flow.HasNode(c.GetType()):
		return out, invalid("place", "%d is not that of a call in this round that has a node", n.GetPlace())
	case n.Into == nil && opened:
		return out, invalid("into", "is not set, but call %d has its node already", n.GetPlace())
	case n.Into != nil && (n.GetInto() < 0 || !opened && c.GetNode() <= 0):
		return out, invalid("into", "%d does not lead to a batch of call %d", n.GetInto(), n.GetPlace())
	case n.Into != nil:
		out.Into = n.GetInto()
		if len(n.GetGraph().GetNodes()) == 0 {
			return out, nil
		}
	}
	chunk, err := l.Append(n.GetGraph(), nil)
	if err != nil {
		return out, Within("graph", err)
	}
	out.Chunk = *chunk
	for _, e := range chunk.Edges {
		if e.Parent >= 0 {
			return out, invalid("graph", "has an edge from the existing node %d; a call can only connect its own nodes", e.Parent)
		}
	}
	for i, node := range chunk.Nodes {
		if n.Into == nil && (i == 0) != (node.Container >= 0) {
			return out, invalid("graph", "must be one node, with all others inside it")
		}
	}
	if n.Into == nil && chunk.Nodes[0].Name != c.GetName() {
		return out, invalid("graph", "begins with a node named %q, but the call is %q", chunk.Nodes[0].Name, c.GetName())
	}
	return out, nil
}

func (l Limits) checkReply(r *heddlev1.Reply) error {
	if len(r.GetValue()) > 0 && r.GetError() != "" {
		return invalid("error", "is set, but so is the value; set only one of them")
	}
	if err := checkText("error", r.GetError(), maxErrorBytes); err != nil {
		return err
	}
	return l.checkBodySize("value", len(r.GetValue()))
}

// checkAwaited checks what a flow waits for. opened are the places of the calls that get their nodes now.
func checkAwaited(a *heddlev1.Awaited, opened map[int32]bool) error {
	if n := len(a.GetNodes()) + len(a.GetPlaces()) + len(a.GetSignals()); n > flow.Events {
		return invalid("", "%d events are over the limit of %d", n, flow.Events)
	}
	for i, signal := range a.GetSignals() {
		if err := checkRequiredText(fmt.Sprintf("signals[%d]", i), signal, maxTextBytes); err != nil {
			return err
		}
	}
	for _, place := range a.GetPlaces() {
		if !opened[place] {
			return invalid("places", "%d is not that of a call whose node comes with this round", place)
		}
	}
	if until := a.GetUntilUs(); until < 0 || until > model.Never.UnixMicro() {
		return invalid("until_us", "%s is out of range", time.UnixMicro(until).UTC())
	}
	return nil
}
