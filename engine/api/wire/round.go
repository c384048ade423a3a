package wire

import (
	"cmp"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// maxCalls bounds the calls of a flow: flow.Calls of its function, as many of its undo functions, and
// the one that marks the beginning of the undoing.
const maxCalls = 2*flow.Calls + 1

// Round checks and converts what a round of a flow stores. It may change the options in m.
func (l Limits) Round(m *heddlev1.Round) (*model.Round, error) {
	if err := CheckKnownFields(m); err != nil {
		return nil, err
	}
	round := &model.Round{
		Writes:       m.GetWrites(),
		Replies:      m.GetReplies(),
		Published:    m.Published,
		Tags:         m.GetTags(),
		Unreached:    m.GetUnreached(),
		Stopping:     m.GetStopping(),
		Awaited:      m.GetAwaited(),
		ContinueArgs: m.Again,
		Undos:        m.GetUndos(),
		Undoing:      m.GetUndoing(),
		Size:         proto.Size(m),
	}
	if err := checkRoundLists(m); err != nil {
		return nil, err
	}
	if err := checkReadOrders(m.GetCalls()); err != nil {
		return nil, err
	}
	callByPlace := make(map[int32]*heddlev1.Call, len(m.GetCalls()))
	for i, message := range m.GetCalls() {
		call, err := l.convertCall(message)
		if err == nil && callByPlace[message.GetPlace()] != nil {
			err = Invalid("place", "%d appears twice", message.GetPlace())
		}
		if err != nil {
			return nil, withinItem("calls", i, err)
		}
		callByPlace[message.GetPlace()] = message
		round.Calls = append(round.Calls, call)
	}
	getsNode := map[int32]bool{} // the places of the calls whose own node this round creates
	for i, message := range m.GetNodes() {
		place := message.GetPlace()
		nodes, err := l.convertCallNodes(message, callByPlace[place], getsNode[place])
		if err != nil {
			return nil, withinItem("nodes", i, err)
		}
		if nodes.Into < 0 {
			getsNode[place] = true
		}
		round.Nodes = append(round.Nodes, nodes)
	}
	deliveries, err := l.convertDeliveries(m.GetDeliveries(), callByPlace)
	if err != nil {
		return nil, err
	}
	round.Deliveries = deliveries
	for _, node := range m.GetAbandoned() {
		round.Abandoned = append(round.Abandoned, dag.ID(node))
	}
	for i, reply := range m.GetReplies() {
		if err := l.checkReply(reply); err != nil {
			return nil, withinItem("replies", i, err)
		}
	}
	if err := checkAwaited(m.GetAwaited(), getsNode); err != nil {
		return nil, Within("awaited", err)
	}
	if err := checkFlowTags(m.GetTags()); err != nil {
		return nil, Within("tags", err)
	}
	if err := l.checkBodySize("published", len(m.Published)); err != nil {
		return nil, err
	}
	if spec := m.GetAgainWith(); spec != nil {
		round.ContinueOptions = &model.Job{}
		// What again_with leaves unset stays as it is in this run, whatever defaults the kind has.
		if err := l.convertFlowAsSent(spec, &jobDefaults{}, round.ContinueOptions); err != nil {
			return nil, Within("again_with", err)
		}
		round.ContinueOptions.Queue = spec.GetQueue() // here, an empty queue means the current one, and not the default
	}
	return round, l.checkBodySize("again", len(m.Again))
}

// checkRoundLists bounds the lists of a round that the engine stores or loops over without converting them.
func checkRoundLists(m *heddlev1.Round) error {
	for _, list := range []struct {
		field             string
		length, maxLength int
	}{
		{"abandoned", len(m.GetAbandoned()), maxCalls},
		{"deliveries", len(m.GetDeliveries()), len(m.GetCalls())},
		{"replies", len(m.GetReplies()), maxCalls + flow.MaxUnreadMessages},
		{"unreached.places", len(m.GetUnreached().GetPlaces()), maxCalls},
		{"tags.tags", len(m.GetTags().GetTags()), maxTags},
		{"undoing.accounted_for.places", len(m.GetUndoing().GetAccountedFor().GetPlaces()), maxCalls},
		{"undos.positions", len(m.GetUndos().GetPositions()), flow.UndoPositions},
	} {
		if list.length > list.maxLength {
			return Invalid(list.field, "%d entries are over the limit of %d", list.length, list.maxLength)
		}
	}
	if count := m.GetUndos().GetCount(); count < 0 {
		return Invalid("undos.count", "%d is negative", count)
	}
	return nil
}

// checkReadOrders refuses numbers that do not put the answers of a write in one order.
func checkReadOrders(calls []*heddlev1.Call) error {
	nameByOrder := map[int32]string{}
	for i, call := range calls {
		order := call.GetNotes().GetReadOrder()
		if order < 0 {
			return withinItem("calls", i, Invalid("notes.read_order", "%d is negative", order))
		}
		if other, taken := nameByOrder[order]; taken {
			return withinItem("calls", i, Invalid("notes.read_order", "%d is already used by the call %q; number the call results consecutively, in the order in which the flow read them", order, clipForError(other)))
		}
		if order > 0 {
			nameByOrder[order] = call.GetName()
		}
	}
	return nil
}

func (l Limits) convertCall(call *heddlev1.Call) (model.Call, error) {
	if err := l.checkCall(call); err != nil {
		return model.Call{}, err
	}
	out, err := model.NewCall(call)
	switch {
	case err != nil:
		return out, Invalid("", "cannot be encoded: %v", err)
	case len(out.EncodedNotes) > flow.NotesBytes+min(flow.HeaderBytes(out.GetNotes().GetMessageHeaders()), flow.MessageHeaderBytes):
		return out, Invalid("notes", "%d bytes are over the limit of %d", len(out.EncodedNotes), flow.NotesBytes)
	}
	return out, nil
}

func (l Limits) checkCall(call *heddlev1.Call) error {
	if err := Between("place", call.GetPlace(), 0, maxCalls-1); err != nil {
		return err
	}
	if err := checkRequiredText("name", call.GetName(), maxTextBytes); err != nil {
		return err
	}
	if _, known := heddlev1.CallType_name[int32(call.GetType())]; !known || call.GetType() == 0 {
		return Invalid("type", "%d is unknown", call.GetType())
	}
	if err := checkText("kind", call.GetKind(), maxTextBytes); err != nil {
		return err
	}
	if err := checkText("error", call.GetError(), maxErrorBytes); err != nil {
		return err
	}
	if err := checkErrorCodes(call.GetErrorCodes(), call.GetError() != ""); err != nil {
		return err
	}
	if n := len(call.GetEvents()); n > flow.Events {
		return Invalid("events", "%d events are over the limit of %d", n, flow.Events)
	}
	for _, place := range call.GetAfter() {
		if place < 0 || place >= call.GetPlace() {
			return Invalid("after", "%d is not the position of an earlier call; this call is at position %d", place, call.GetPlace())
		}
	}
	if err := cmp.Or(checkText("recipient", call.GetRecipient(), flow.RecipientBytes), OptionalText("address", call.GetAddress()), l.checkBodySize("args", len(call.GetArgs()))); err != nil {
		return err
	}
	hasArgsOfNode := len(call.GetArgs()) > 0 && call.GetType() != heddlev1.CallType_CALL_TYPE_DETACH
	if hasArgsOfNode || len(call.GetMembers()) > 0 || call.GetCounts() != nil || call.GetMayHaveRun() {
		return Invalid("", "has args, members, counts or may_have_run, which the engine fills in itself; omit these fields")
	}
	return l.checkBodySize("result", len(call.GetResult()))
}

// convertCallNodes checks and converts nodes that a round creates for a call. If m.Into is not set,
// they are the call's own node with its members. Otherwise they are more members for a batch of the
// call. call is nil if the round has no call at that place. hasNewNode is true if an earlier entry of
// this round has created the call's own node.
func (l Limits) convertCallNodes(m *heddlev1.CallNodes, call *heddlev1.Call, hasNewNode bool) (model.CallNodes, error) {
	out := model.CallNodes{Place: m.GetPlace(), Into: -1}
	isOwnNode := m.Into == nil
	hasNode := hasNewNode || call.GetNode() > 0
	switch {
	case !flow.HasNode(call.GetType()):
		return out, Invalid("place", "%d does not identify a call in this flow replay, or that call creates no graph node (such as a job or batch)", m.GetPlace())
	case isOwnNode && hasNewNode:
		return out, Invalid("into", "is not set, but call %d already has a graph node; to add more nodes, specify the batch to add them to", m.GetPlace())
	case !isOwnNode && (m.GetInto() < 0 || !hasNode):
		return out, Invalid("into", "%d does not identify a batch that belongs to call %d", m.GetInto(), m.GetPlace())
	case !isOwnNode:
		out.Into = m.GetInto()
		if len(m.GetGraph().GetNodes()) == 0 {
			return out, nil
		}
	}
	if m.GetGraph().GetParts() != nil {
		return out, Within("graph", errPartsOutsideAddition)
	}
	chunk, err := l.Append(m.GetGraph(), nil)
	if err != nil {
		return out, Within("graph", err)
	}
	out.Chunk = *chunk
	for _, edge := range chunk.Edges {
		if edge.Parent >= 0 {
			return out, Invalid("graph", "has an edge from the existing node %d; a call can only connect its own nodes", edge.Parent)
		}
	}
	if isOwnNode {
		return out, checkOwnNode(chunk.Nodes, call.GetName())
	}
	return out, nil
}

// checkOwnNode checks that the first of the nodes has the name of their call, and contains all others.
func checkOwnNode(nodes []model.NewNode, callName string) error {
	for i, node := range nodes {
		isOutermost := node.Container >= 0 // the new batches have negative numbers
		if isOutermost != (i == 0) {
			return Invalid("graph", "must have exactly one node at the top level, with all other nodes nested inside it")
		}
	}
	if nodes[0].Name != callName {
		return Invalid("graph", "begins with a node named %q, but the call is %q", nodes[0].Name, callName)
	}
	return nil
}

// checkReply checks what a flow sends back to the sender of a message.
func (l Limits) checkReply(reply *heddlev1.Reply) error {
	if len(reply.GetValue()) > 0 && reply.GetError() != "" {
		return Invalid("error", "cannot be combined with a value; set only one of them")
	}
	if err := checkText("error", reply.GetError(), maxErrorBytes); err != nil {
		return err
	}
	if err := checkErrorCodes(reply.GetErrorCodes(), reply.GetError() != ""); err != nil {
		return err
	}
	return l.checkBodySize("value", len(reply.GetValue()))
}

// checkFlowTags checks the tags that a flow's function has set. They may be nil.
func checkFlowTags(set *heddlev1.FlowTags) error {
	if set == nil {
		return nil
	}
	if err := CheckKnownFields(set); err != nil {
		return err
	}
	names := map[string]bool{}
	for i, tag := range set.GetTags() {
		if err := CheckKnownFields(tag); err != nil {
			return withinItem("tags", i, err)
		}
		if err := flow.CheckTag(tag.GetName(), tag.GetValue()); err != nil {
			return withinItem("tags", i, Invalid("", "%v", err))
		}
		if names[tag.GetName()] {
			return withinItem("tags", i, Invalid("name", "%q appears twice", tag.GetName()))
		}
		names[tag.GetName()] = true
	}
	return checkText("history", set.GetHistory(), maxTextBytes)
}

// checkAwaited checks the events that a parked flow waits for. A call whose node this round creates
// has no node number yet, so it is named by its place. getsNode has those places.
func checkAwaited(awaited *heddlev1.Awaited, getsNode map[int32]bool) error {
	calls := len(awaited.GetNodes()) + len(awaited.GetPlaces()) + len(awaited.GetDeliveries())
	signals := len(awaited.GetSignals())
	switch {
	case signals > flow.Events:
		return Invalid("", "%d events are over the limit of %d", signals, flow.Events)
	case !awaited.GetAnyCall() && calls+signals > flow.Events:
		return Invalid("", "%d events are over the limit of %d; set any_call to wait for more calls", calls+signals, flow.Events)
	case awaited.GetAnyCall() && calls == 0:
		return Invalid("any_call", "is set, but no call is listed; list the calls that the flow is waiting for, so that the engine can check whether one has already finished")
	case calls > maxCalls:
		return Invalid("", "%d calls are over the limit of %d", calls, maxCalls)
	}
	for i, signal := range awaited.GetSignals() {
		if err := checkRequiredText(fmt.Sprintf("signals[%d]", i), signal, maxTextBytes); err != nil {
			return err
		}
	}
	for _, place := range awaited.GetPlaces() {
		if !getsNode[place] {
			return Invalid("places", "%d does not identify a call whose node is sent with this flow replay", place)
		}
	}
	if until := awaited.GetUntilUs(); until < 0 || until > model.Never.UnixMicro() {
		return Invalid("until_us", "%s is out of range", time.UnixMicro(until).UTC())
	}
	return nil
}
