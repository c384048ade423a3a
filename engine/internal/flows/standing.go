package flows

import (
	"slices"
	"strings"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Standing is where a flow stands, as its row stores it.
type Standing struct {
	Call       string // without its number; empty if the flow has made none
	SinceUs    int64  // 0 if the flow has made no call
	WaitingFor heddlev1.WaitingFor
	Undoing    bool
}

// StandingAmong returns where a flow stands, given some of its calls. awaited is nil unless the flow waits for events.
// If none of the calls is the one that it waits at, found is false, and the last of them takes that place.
func StandingAmong(calls []*heddlev1.Call, awaited *heddlev1.Awaited) (standing Standing, found bool) {
	undoing := slices.ContainsFunc(calls, (*heddlev1.Call).GetUndo)
	// The waits of the function stay open when the undoing begins.
	at := lastOf(calls, func(c *heddlev1.Call) bool { return c.GetUndo() == undoing && isOpenFor(c, awaited) })
	if at == nil {
		at = lastOf(calls, func(c *heddlev1.Call) bool {
			byPlace := slices.Contains(awaited.GetPlaces(), c.GetPlace()) || slices.Contains(awaited.GetDeliveries(), c.GetPlace())
			return byPlace || c.GetNode() != 0 && slices.Contains(awaited.GetNodes(), c.GetNode())
		})
	}
	found = at != nil
	standing = Standing{Undoing: undoing, WaitingFor: waitingFor(at, awaited)}
	if !found {
		at = lastOf(calls, func(*heddlev1.Call) bool { return true })
	}
	standing.SinceUs = at.GetAtUs()
	if at.GetType() != heddlev1.CallType_CALL_TYPE_UNDO {
		standing.Call = flow.WithoutNumber(at.GetName())
	}
	return standing, found
}

// lastOf returns the call with the highest place among those that fit, or nil.
func lastOf(calls []*heddlev1.Call, fits func(*heddlev1.Call) bool) *heddlev1.Call {
	var last *heddlev1.Call
	for _, c := range calls {
		if fits(c) && (last == nil || c.GetPlace() > last.GetPlace()) {
			last = c
		}
	}
	return last
}

// isOpenFor reports whether a call without a node has no answer yet, and would wait for these events.
func isOpenFor(c *heddlev1.Call, awaited *heddlev1.Awaited) bool {
	if c.GetOutcome() != 0 {
		return false
	}
	if awaited == nil {
		return c.GetType() == heddlev1.CallType_CALL_TYPE_STEP
	}
	signals := awaited.GetSignals()
	switch c.GetType() {
	case heddlev1.CallType_CALL_TYPE_SLEEP:
		return !awaitsNodes(awaited) && len(signals) == 0
	case heddlev1.CallType_CALL_TYPE_RECEIVE:
		return !awaitsNodes(awaited) && slices.Contains(signals, c.GetKind())
	case heddlev1.CallType_CALL_TYPE_FIRST:
		hasCalls := slices.ContainsFunc(c.GetEvents(), func(event string) bool { return strings.HasPrefix(event, "call:") })
		lacksSignal := slices.ContainsFunc(signals, func(signal string) bool { return !slices.Contains(c.GetEvents(), "signal:"+signal) })
		return hasCalls == awaitsNodes(awaited) && !lacksSignal
	}
	return false
}

func awaitsNodes(awaited *heddlev1.Awaited) bool {
	return len(awaited.GetNodes())+len(awaited.GetPlaces())+len(awaited.GetDeliveries()) > 0
}

// waitingFor returns why a parked flow stands at a call, which may be nil.
func waitingFor(at *heddlev1.Call, awaited *heddlev1.Awaited) heddlev1.WaitingFor {
	switch {
	case at.GetType() == heddlev1.CallType_CALL_TYPE_FIRST:
		return heddlev1.WaitingFor_WAITING_FOR_FIRST
	case at.GetType() == heddlev1.CallType_CALL_TYPE_APPROVAL:
		return heddlev1.WaitingFor_WAITING_FOR_APPROVAL
	case at.GetType() == heddlev1.CallType_CALL_TYPE_AWAIT, flow.IsDelivery(at.GetType()):
		return heddlev1.WaitingFor_WAITING_FOR_RUN
	case awaited == nil, awaitsNodes(awaited):
		return heddlev1.WaitingFor_WAITING_FOR_JOB
	case len(awaited.GetSignals()) > 0:
		return heddlev1.WaitingFor_WAITING_FOR_MESSAGE
	}
	return heddlev1.WaitingFor_WAITING_FOR_TIME
}

// Signals returns those in the column listens.
func Signals(listens []byte) []string {
	return strings.FieldsFunc(string(listens), func(r rune) bool { return r == 0 })
}
