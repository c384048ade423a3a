package views

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// The engine never sees the code of a flow, so it takes the usual order of the calls from some flows of the kind.
const (
	openSamples  = 30
	endedSamples = 10
	// callsSampled is how many calls are read from the start of each sampled flow, and how many from its end.
	callsSampled = 100
	// maxCallsInOrder bounds the calls that the samples add to an order. Names may come from data, so there can be any number.
	maxCallsInOrder = 100
)

// callName identifies a call within a kind of flows. The name alone does not, since an undo function may use it too.
type callName struct {
	name string
	undo bool
}

// callOrder has the calls of a kind in their usual order. Those of undo functions come last.
type callOrder struct {
	names []callName
	types map[callName]heddlev1.CallType
}

// readUsualCallOrder works out the usual order of calls from samples: some of the given open flows, and
// the flows of the routes that ended last.
func (v *Views) readUsualCallOrder(ctx context.Context, routes []int32, open []paging.Key) (*callOrder, error) {
	ended, err := v.readDB.LatestEndedFlows(ctx, db.LatestEndedFlowsParams{Routes: routes, MaxRead: maxCount, MaxRows: endedSamples})
	if err != nil {
		return nil, err
	}
	params := db.CallHeadsParams{Most: callsSampled}
	for _, k := range open[:min(len(open), openSamples)] {
		params.Ids = append(params.Ids, k.ID)
		params.Nodes = append(params.Nodes, k.Node)
	}
	for _, r := range ended {
		params.Ids = append(params.Ids, r.WorkflowID)
		params.Nodes = append(params.Nodes, r.Node)
	}
	heads, err := v.readDB.CallHeads(ctx, params)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(heads, func(a, b db.CallHeadsRow) int { return cmp.Compare(a.Place, b.Place) })
	samples := make([][][]byte, len(params.Ids))
	for _, h := range heads {
		samples[h.Ord-1] = append(samples[h.Ord-1], h.Head)
	}
	slices.SortStableFunc(samples, func(a, b [][]byte) int { return cmp.Compare(len(b), len(a)) })
	order := &callOrder{types: map[callName]heddlev1.CallType{}}
	for _, heads := range samples {
		order.merge(heads)
	}
	return order, nil
}

// merge adds the calls of one flow, given the first bytes of their encodings. A call that is not
// in the order yet is inserted after the one that the flow made before it.
func (o *callOrder) merge(heads [][]byte) {
	next := 0 // the index at which the next new call is inserted
	undo := false
	for _, head := range heads {
		name, callType := readCallHead(head)
		if callType == heddlev1.CallType_CALL_TYPE_UNDO {
			next = o.firstUndo()
			undo = true
			continue
		}
		if callType == heddlev1.CallType_CALL_TYPE_SINCE || name == "" {
			continue
		}
		call := callName{name: flow.WithoutNumber(name), undo: undo}
		o.types[call] = callType
		if known := slices.Index(o.names, call); known >= 0 {
			next = known + 1
		} else if len(o.names) < maxCallsInOrder {
			o.names = slices.Insert(o.names, next, call)
			next++
		}
	}
}

// include adds a call unless the order has it. It goes last among the calls of the function, or of
// the undo functions. The empty name, for flows that stand at no call, goes first.
func (o *callOrder) include(call callName) {
	if slices.Contains(o.names, call) {
		return
	}
	start, end := 0, o.firstUndo()
	if call.undo {
		start, end = end, len(o.names)
	}
	if call.name == "" {
		end = start
	}
	o.names = slices.Insert(o.names, end, call)
}

// firstUndo returns the index at which the calls of undo functions begin.
func (o *callOrder) firstUndo() int {
	if i := slices.IndexFunc(o.names, func(c callName) bool { return c.undo }); i >= 0 {
		return i
	}
	return len(o.names)
}

// These are the numbers of two fields of the message heddle.v1.Call.
const (
	callNameField = 2
	callTypeField = 3
)

// readCallHead decodes the name and the type from the first bytes of an encoded call. Only those
// bytes are read from the database, since the rest can have a megabyte.
func readCallHead(head []byte) (name string, callType heddlev1.CallType) {
	for {
		field, wireType, size := protowire.ConsumeField(head)
		if size < 0 {
			return name, callType
		}
		value := head[protowire.SizeTag(field):size]
		switch {
		case field == callNameField && wireType == protowire.BytesType:
			name, _ = protowire.ConsumeString(value)
		case field == callTypeField && wireType == protowire.VarintType:
			number, _ := protowire.ConsumeVarint(value)
			callType = heddlev1.CallType(number)
		}
		head = head[size:]
	}
}
