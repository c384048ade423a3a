package round

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/jsonvalue"
)

// A round writes in between once its pending changes have this many bytes, or this many new nodes.
const (
	maxPendingBytes = 512 << 10
	maxPendingNodes = 2000
)

// pendingWrite collects the changes that the next write stores.
type pendingWrite struct {
	writes    int32   // how often the flow has written so far; the engine refuses a write that counts otherwise
	calls     []*Call // new or changed
	nodes     []*heddlev1.CallNodes
	abandoned []int32 // nodes of half-filled batches that are replaced by new ones
	replies   []*heddlev1.Reply
	bytes     int // an estimate of the size, as in sizeWithNodes
	// deliveries are what the new calls send.
	deliveries []*heddlev1.Delivery
	// undosWritten is how many undo functions the function had registered at the last write.
	undosWritten int
	// emptySignals are the signals whose mailboxes the pending waits have found empty.
	emptySignals []string

	published    any    // the value that the function has passed to Publish
	publishedSum []byte // the SHA-256 of the published state that is stored
}

// sizeWithNodes returns the size of a message, plus so much for each node of its graph that
// maxPendingNodes of them reach maxPendingBytes. One number then serves both bounds.
func sizeWithNodes(message proto.Message, graph *heddlev1.Graph) int {
	return proto.Size(message) + maxPendingBytes/maxPendingNodes*len(graph.GetNodes())
}

// addNodes lets the next write create nodes for a call: its own node or, if nodes.Into is set, more members of its batch.
func (r *Round) addNodes(c *Call, nodes *heddlev1.CallNodes) {
	nodes.Place = c.edit().GetPlace()
	c.nodePending = c.nodePending || nodes.Into == nil
	r.pending.nodes = append(r.pending.nodes, nodes)
	r.pending.bytes += sizeWithNodes(nodes, nodes.GetGraph())
}

// addPendingBytes counts bytes that go with the next write, and writes at once if they have reached maxPendingBytes.
func (r *Round) addPendingBytes(bytes int) {
	r.pending.bytes += bytes
	if r.pending.bytes >= maxPendingBytes {
		r.exitIf(r.write())
	}
}

// Publish sets the value that is encoded with each write.
func (r *Round) Publish(state any) {
	r.checkCaller()
	r.pending.published = state
}

// takePending returns the pending changes as a request, and forgets them.
func (r *Round) takePending() (*heddlev1.Round, error) {
	r.noteFoundTimeouts()
	pending := &r.pending
	out := &heddlev1.Round{Writes: pending.writes, Nodes: pending.nodes, Abandoned: pending.abandoned, Replies: pending.replies, Stopping: r.stopping}
	out.Deliveries = pending.deliveries
	for _, c := range pending.calls {
		c.isDirty = false
		call := copyToStore(c.Call)
		call.Notes = proto.CloneOf(c.Notes)
		out.Calls = append(out.Calls, call)
	}
	r.addTags(out)
	out.Undos = r.undosToStore()
	r.owedUndos = cmp.Or(out.Undos, r.owedUndos)
	*pending = pendingWrite{writes: pending.writes, undosWritten: len(r.undos), published: pending.published, publishedSum: pending.publishedSum}
	if err := r.addPublishedState(out); err != nil {
		return nil, err
	}
	return out, nil
}

// addPublishedState adds the published state to a request, if it differs from the stored one.
func (r *Round) addPublishedState(out *heddlev1.Round) error {
	if r.pending.published == nil || r.locks.isRenewing {
		return nil
	}
	state, err := r.publishedState()
	if err != nil && (r.stopping || r.hasUndoMarker) {
		r.pending.published = nil // a bad state must not hold up the undoing, so the flow keeps the last good one
		return nil
	}
	if err != nil {
		return err
	}
	if sum := sha256.Sum256(state); !bytes.Equal(sum[:], r.pending.publishedSum) {
		out.Published = state
		r.pending.publishedSum = sum[:]
	}
	return nil
}

// publishedState encodes the state, or returns why the engine cannot store it.
func (r *Round) publishedState() ([]byte, error) {
	state, err := encodeState(r.pending.published)
	if jsonvalue.IsEmptied(err) { // no flow reads its published state, so that must not hold one up
		if _, warned := warnedLines.LoadOrStore(r.attempt.Lease.GetKind()+err.Error(), true); !warned {
			r.warnAt(nil, "part of the state passed to f.Publish is lost in JSON encoding", "error", err)
		}
		err = nil
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("the published state cannot be encoded: %v", err)
	case r.StoredBytes(state) > r.MaxBodyBytes():
		return nil, fmt.Errorf("the published state has %d bytes, but at most %d are allowed; publish a summary", r.StoredBytes(state), r.MaxBodyBytes())
	}
	return state, nil
}

// encodeState returns v as JSON. It turns a panic in the user's methods into an error, because
// it is also called outside the function's goroutine, where nothing else would recover.
func encodeState(v any) (state []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = attempt.NewPanicError(p)
		}
	}()
	return jsonvalue.Marshal(v)
}

// copyToStore returns a copy of a call with the fields that a round may write. The answer of a call
// with a node is left out, because the engine reads it from that node.
func copyToStore(c *heddlev1.Call) *heddlev1.Call {
	out := &heddlev1.Call{
		Place: c.Place, Name: c.Name, Type: c.Type, Kind: c.Kind, AtUs: c.AtUs, DueUs: c.DueUs, Node: c.Node, Used: c.Used, Undo: c.Undo, Replied: c.Replied,
		Filling: c.Filling, Tries: c.Tries, Life: c.Life, Message: c.Message, FlowBeganUs: c.FlowBeganUs, Events: c.Events, Winner: c.Winner, After: c.After,
		Awaited: c.Awaited, Unfilled: c.Unfilled,
	}
	if flow.IsDelivery(c.Type) {
		out.Recipient = c.Recipient
		out.Args = c.Args
		flow.KeepAnswer(c, out)
	}
	if !flow.HasNode(c.Type) || c.Unfilled || c.Filling {
		out.EndedUs = c.EndedUs
		out.Outcome = c.Outcome
		out.Result = c.Result
		out.Error = c.Error
		out.ErrorCodes = c.ErrorCodes
	}
	return out
}

// write stores the pending changes in the middle of a round. It returns nil if the round may go on, and otherwise how the round has to end.
func (r *Round) write() *exit {
	if end := r.endOfTrial(); end != nil {
		return end
	}
	out, err := r.takePending()
	if err != nil {
		return &exit{kind: exitStuck, err: err}
	}
	if slices.ContainsFunc(out.GetCalls(), flow.BeginsUndoing) { // later rounds need the list, even if this one is lost before its report
		out.Unreached = r.changedUnreached()
	}
	held := r.addHeldAnswer(out)
	end := r.send(out)
	mayBeForTheRest := end != nil && (end.kind == exitFailed || slices.ContainsFunc(out.GetCalls(), receivesMessage))
	if mayBeForTheRest && r.stepNotStored && r.ctx.Err() == nil {
		r.heldAnswer.Store(held) // the engine may have refused only the rest, such as a message that somebody has dropped
	}
	return end
}

func receivesMessage(c *heddlev1.Call) bool { return c.GetMessage() != 0 }

// send is the second half of write.
func (r *Round) send(out *heddlev1.Round) *exit {
	res, err := r.engine.StoreCalls(r.ctx, out)
	switch {
	case err != nil:
		return &exit{kind: exitFailed, err: fmt.Errorf("cannot store the calls of the flow: %v", err)}
	case res.GetOutdated():
		return &exit{kind: exitParked}
	}
	r.pending.writes++
	r.stepNotStored = false
	for place, node := range res.GetNodes() {
		r.calls[place].Node = node
		r.calls[place].nodePending = false
	}
	r.clockUs = max(r.clockUs, r.engine.NowUs())
	r.paused = res.GetPaused()
	if res.GetStopping() && !r.stopping {
		return &exit{kind: exitParked} // the next round sees what the cancel has done
	}
	return nil
}

// writeIfNeeded is write, but does nothing if no change is pending.
func (r *Round) writeIfNeeded() *exit {
	owesMoreUndos := r.undosToStore() != nil
	hasCalls := len(r.pending.calls)+len(r.pending.replies) > 0 || r.heldAnswer.Load() != nil
	if !hasCalls && !owesMoreUndos && !r.tagsChanged() && !r.stateChanged() {
		return nil
	}
	return r.write()
}

// stateChanged reports whether the published state is not the stored one.
func (r *Round) stateChanged() bool {
	if r.pending.published == nil {
		return false
	}
	state, err := encodeState(r.pending.published)
	sum := sha256.Sum256(state)
	return err != nil || !bytes.Equal(sum[:], r.pending.publishedSum)
}

// cancelNodes asks the engine to cancel the nodes of open calls, unless it was asked before. It returns nil if the round may go on.
func (r *Round) cancelNodes(calls ...*Call) *exit {
	calls = slices.DeleteFunc(calls, func(c *Call) bool { return c.GetCancelRequested() || c.isDelivery() })
	if len(calls) == 0 {
		return nil
	}
	if end := r.endOfTrial(); end != nil {
		return end
	}
	if end := r.writeIfNeeded(); end != nil {
		return end
	}
	nodes := make([]int32, len(calls))
	for i, c := range calls {
		nodes[i] = c.GetNode()
	}
	if err := r.engine.CancelCalls(r.ctx, nodes); err != nil {
		return &exit{kind: exitFailed, err: fmt.Errorf("cancel the call %q: %v", calls[0].GetName(), err)}
	}
	for _, c := range calls {
		c.ensureCopy() // not edit: no write stores this field
		c.CancelRequested = true
	}
	return nil
}

// parkedExit returns the exit of a round that waits until one of the calls ends, a message of one of
// the signals arrives, or untilUs has come. If untilUs is 0, it waits for no time.
func (r *Round) parkedExit(calls []*Call, signals []string, untilUs int64) *exit {
	awaited := &heddlev1.Awaited{Signals: signals, UntilUs: untilUs}
	for _, c := range calls {
		switch {
		case c.isDelivery():
			awaited.Deliveries = append(awaited.Deliveries, c.GetPlace())
		case c.nodePending: // the node has no number yet
			awaited.Places = append(awaited.Places, c.GetPlace())
		default:
			awaited.Nodes = append(awaited.Nodes, c.GetNode())
		}
	}
	end := r.attachPending(&exit{kind: exitParked, carriesAnswer: r.heldAnswer.Load() != nil})
	if end.kind == exitParked {
		end.round.Awaited = awaited
	}
	return end
}

// attachPending adds the pending changes to an exit, so that the report of the round stores them. It also lists
// the stored calls that the round has not reached. If the changes cannot be stored, it returns a stuck exit instead.
func (r *Round) attachPending(end *exit) *exit {
	var err error
	end.round, err = r.takePending()
	if err != nil {
		return &exit{kind: exitStuck, err: err}
	}
	r.addHeldAnswer(end.round)
	if r.locks.isRenewing {
		return end
	}
	end.round.Unreached = r.changedUnreached()
	if places := end.round.Unreached.GetPlaces(); len(places) > 0 && r.attempt.BaseLogger != nil {
		var names []string
		for _, place := range places[:min(len(places), 20)] {
			names = append(names, r.calls[place].GetName())
		}
		r.attempt.Logger().Warn("the replay did not reach some of the flow's stored calls; a release may have removed, renamed or moved them", "calls", names)
	}
	return end
}

// changedUnreached returns the places of the stored calls that the round has not reached. It returns nil if the stored list is to stay.
func (r *Round) changedUnreached() *heddlev1.Places {
	if r.state.GetWaived() && slices.ContainsFunc(r.state.GetCalls(), flow.BeginsUndoing) && r.checkSameCallsAsAtStart() != nil {
		return nil // the final round has to find the difference too, and report it
	}
	var places []int32
	for _, c := range r.calls {
		if len(places) == r.unreachedCalls {
			break
		}
		if !c.reached && !c.isSince() { // a release may remove the line of a Since
			places = append(places, c.GetPlace())
		}
	}
	if slices.Equal(places, r.state.GetUnreached()) {
		return nil
	}
	return &heddlev1.Places{Places: places}
}
