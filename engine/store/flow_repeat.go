package store

import (
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// A worker sends a write again if it gets no response. If the store called that outdated, the worker would have to assume that
// the answers of its steps were lost.

// repeatsLastWrite reports whether a write is the one that the flow has stored last.
//
// Only calls can be compared, and another round may have stored the same ones with other nodes. So the write must have a
// step or a new child, whose times differ from round to round.
func (p *roundPlanner) repeatsLastWrite(round *model.Round) bool {
	if round == nil || round.Writes != p.flowRow.version.writes-1 || len(round.Abandoned) > 0 {
		return false
	}
	hasOwnTimes := false
	for _, call := range round.Calls {
		if !isStoredAs(call, p.found.conflicts.history.AtPlace[call.Place]) {
			return false
		}
		isStep := call.GetType() == heddlev1.CallType_CALL_TYPE_STEP && !call.GetUsed()
		isNewChild := call.GetType() == heddlev1.CallType_CALL_TYPE_CHILD && call.GetNode() == 0
		hasOwnTimes = hasOwnTimes || (call.GetAtUs() != 0 && (isStep || isNewChild))
	}
	return hasOwnTimes
}

// isStoredAs reports whether writing a call would change nothing. stored is nil if its place is free.
func isStoredAs(call model.Call, stored *heddlev1.Call) bool {
	if stored == nil {
		return false
	}
	expected := proto.CloneOf(call.Call)
	expected.Node = stored.GetNode()
	if expected.Notes == nil { // a write without notes keeps the stored ones
		expected.Notes = stored.GetNotes()
	}
	return proto.Equal(expected, stored)
}

// nodesOfRepeat returns the nodes that the calls of a repeated write got the first time, by place.
func (p *roundPlanner) nodesOfRepeat(round *model.Round) map[int32]int32 {
	nodes := map[int32]int32{}
	for i := range round.Nodes {
		if added := &round.Nodes[i]; beginsWithNodeOfCall(added) {
			nodes[added.Place] = p.found.conflicts.history.AtPlace[added.Place].GetNode()
		}
	}
	return nodes
}
