package round

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// What has gathered is written once it has so many bytes, or so many nodes.
const (
	writeBytes = 512 << 10
	writeNodes = 2000
)

// gathered is what the next write stores.
type gathered struct {
	writes    int32
	calls     []*Call
	nodes     []*heddlev1.CallNodes
	abandoned []int32
	replies   []*heddlev1.Reply
	bytes     int
	// undosWritten is how many undo functions the function had registered at the last write.
	undosWritten int

	published    any
	publishedSum []byte
}

func (r *Round) addNodes(c *Call, nodes *heddlev1.CallNodes) {
	nodes.Place = c.edit().GetPlace()
	c.adding = c.adding || nodes.Into == nil
	r.out.nodes = append(r.out.nodes, nodes)
	r.out.bytes += proto.Size(nodes) + writeBytes/writeNodes*len(nodes.GetGraph().GetNodes())
}

// gathers counts bytes that go with the next write, and makes that write if they have become many.
func (r *Round) gathers(bytes int) {
	r.out.bytes += bytes
	if r.out.bytes >= writeBytes {
		r.leaveIf(r.write())
	}
}

// Publish sets the value that is encoded with each write.
func (r *Round) Publish(state any) {
	r.enter()
	r.out.published = state
}

// take empties what has gathered into a message.
func (r *Round) take() (*heddlev1.Round, error) {
	g := &r.out
	out := &heddlev1.Round{Writes: g.writes, Nodes: g.nodes, Abandoned: g.abandoned, Replies: g.replies, Stopping: r.stopping}
	for _, c := range g.calls {
		c.dirty = false
		call := stored(c.Call)
		if r.state.GetKeepsNotes() {
			call.Notes = proto.CloneOf(c.Notes)
		}
		out.Calls = append(out.Calls, call)
	}
	out.Undos = r.risenUndos()
	r.owed, g.undosWritten = cmp.Or(out.Undos, r.owed), len(r.undos)
	g.calls, g.nodes, g.abandoned, g.replies, g.bytes = nil, nil, nil, nil, 0
	if g.published == nil {
		return out, nil
	}
	state, err := r.publishedState()
	if err != nil && (r.stopping || r.undone) { // the flow keeps its last state, which must not hold up its undoing
		g.published = nil
		return out, nil
	}
	if err != nil {
		return nil, err
	}
	if sum := sha256.Sum256(state); !bytes.Equal(sum[:], g.publishedSum) {
		out.Published, g.publishedSum = state, sum[:]
	}
	return out, nil
}

// publishedState encodes the state, or returns why the engine cannot store it.
func (r *Round) publishedState() ([]byte, error) {
	state, err := encodeState(r.out.published)
	switch {
	case err != nil:
		return nil, fmt.Errorf("the published state cannot be encoded: %v", err)
	case len(state) > r.MaxBodyBytes():
		return nil, fmt.Errorf("the published state has %d bytes, but at most %d are allowed; publish a summary", len(state), r.MaxBodyBytes())
	}
	return state, nil
}

// encodeState runs methods of the user's types, also outside the function's goroutine.
func encodeState(v any) (state []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = attempt.NewPanicError(p)
		}
	}()
	return json.Marshal(v)
}

// stored returns a copy of a call, without what the engine takes from its node.
func stored(c *heddlev1.Call) *heddlev1.Call {
	out := &heddlev1.Call{
		Place: c.Place, Name: c.Name, Type: c.Type, Kind: c.Kind, AtUs: c.AtUs, DueUs: c.DueUs, Node: c.Node, Used: c.Used, Undo: c.Undo, Replied: c.Replied,
		Filling: c.Filling, Tries: c.Tries, Life: c.Life, Message: c.Message, FlowBeganUs: c.FlowBeganUs, Events: c.Events, Winner: c.Winner, After: c.After,
		Awaited: c.Awaited, Unfilled: c.Unfilled,
	}
	if !flow.HasNode(c.Type) || c.Unfilled || c.Filling {
		out.EndedUs, out.Outcome, out.Result, out.Error = c.EndedUs, c.Outcome, c.Result, c.Error
	}
	return out
}

// write stores what has gathered. It returns nil if the round may go on.
func (r *Round) write() *exit {
	out, err := r.take()
	if err != nil {
		return &exit{how: stuck, err: err}
	}
	res, err := r.engine.StoreCalls(r.ctx, out)
	switch {
	case err != nil:
		return &exit{how: failed, err: fmt.Errorf("store the calls of the flow: %v", err)}
	case res.GetOutdated():
		return &exit{how: parked}
	}
	r.out.writes++
	r.stepNotStored = false
	for place, node := range res.GetNodes() {
		r.calls[place].Node, r.calls[place].adding = node, false
	}
	r.clock = max(r.clock, r.engine.NowUs())
	r.paused = res.GetPaused()
	if res.GetStopping() && !r.stopping {
		return &exit{how: parked} // the next round sees what the cancel has done
	}
	return nil
}

// flush is write, if anything has gathered that later work may rest on.
func (r *Round) flush() *exit {
	undosHaveRisen := r.risenUndos() != nil && flow.UndosAreStoredBeforeSteps.Applies()
	if len(r.out.calls)+len(r.out.replies) == 0 && !undosHaveRisen && !r.stateChanged() {
		return nil
	}
	return r.write()
}

// stateChanged reports whether the published state is not the stored one.
func (r *Round) stateChanged() bool {
	if r.out.published == nil {
		return false
	}
	state, err := encodeState(r.out.published)
	sum := sha256.Sum256(state)
	return err != nil || !bytes.Equal(sum[:], r.out.publishedSum)
}

// cancel cancels the nodes of open calls. It returns nil if the round may go on.
func (r *Round) cancel(calls ...*Call) *exit {
	calls = slices.DeleteFunc(calls, (*Call).GetCancelRequested)
	if len(calls) == 0 {
		return nil
	}
	if x := r.flush(); x != nil {
		return x
	}
	nodes := make([]int32, len(calls))
	for i, c := range calls {
		nodes[i] = c.GetNode()
	}
	if err := r.engine.CancelCalls(r.ctx, nodes); err != nil {
		return &exit{how: failed, err: fmt.Errorf("cancel the call %q: %v", calls[0].GetName(), err)}
	}
	for _, c := range calls {
		if !c.own {
			c.Call, c.own = proto.CloneOf(c.Call), true
		}
		c.CancelRequested = true
	}
	return nil
}

// park returns the exit that waits for the end of a call, a message or a time.
func (r *Round) park(calls []*Call, signals []string, until int64) *exit {
	a := &heddlev1.Awaited{Signals: signals, UntilUs: until}
	for _, c := range calls {
		if c.adding {
			a.Places = append(a.Places, c.GetPlace())
		} else {
			a.Nodes = append(a.Nodes, c.GetNode())
		}
	}
	x := r.report(&exit{how: parked})
	if x.how == parked {
		x.round.Awaited = a
	}
	return x
}

// report adds what has gathered to an exit, and names the stored calls that the round has not made.
func (r *Round) report(x *exit) *exit {
	var err error
	x.round, err = r.take()
	if err != nil {
		return &exit{how: stuck, err: err}
	}
	var places []int32
	var names []string
	for _, c := range r.calls {
		if !c.reached {
			places, names = append(places, c.GetPlace()), append(names, c.GetName())
		}
	}
	if !slices.Equal(places, r.state.GetUnreached()) {
		x.round.Unreached = &heddlev1.Places{Places: places}
		if len(names) > 0 && r.a.BaseLogger != nil {
			r.a.Logger().Warn("the flow has not made some of its stored calls again; a release may have removed, renamed or moved them", "calls", names[:min(len(names), 20)])
		}
	}
	return x
}
